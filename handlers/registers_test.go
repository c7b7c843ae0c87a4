package handlers

import (
	"testing"

	"kvnet/handlers/internal/reg"
)

// The agent and diagnosis cannot import package reg, so they name these registers and values a second time.
func TestTheExportedRegistersAreThoseOfTheRules(t *testing.T) {
	for name, c := range map[string]struct{ exported, internal reg.Value }{
		"egress":         {reg.Register(RegDirection).Is(DirectionEgress), reg.Egress},
		"ingress":        {reg.Register(RegDirection).Is(DirectionIngress), reg.Ingress},
		"stateless":      {reg.Register(RegDirection).Is(DirectionStateless), reg.Stateless},
		"forged":         {reg.Register(RegDirection).Is(DirectionForged), reg.Forged},
		"denied egress":  {reg.Register(RegDirection).Is(DirectionDeniedEgress), reg.DeniedEgress},
		"denied ingress": {reg.Register(RegDirection).Is(DirectionDeniedIngress), reg.DeniedIngress},
		"multicast":      {reg.Register(RegMulticast).Is(1), reg.Multicast},
		"not migrated":   {reg.Register(RegMigrated).Is(NotMigrated), reg.NotMigrated},
		"zone":           {reg.Register(RegZone).Is(1), reg.Zone.Is(1)},
		"log list":       {reg.Register(RegLog).Is(1), reg.LogList.Is(1)},
		"log verdict":    {reg.Register(RegLogVerdict).Is(1), reg.LogVerdict.Is(1)},
		"old stamp":      {reg.Register(RegLogOldStamp).Is(1), reg.LogOldStamp.Is(1)},
		"new stamp":      {reg.Register(RegLogNewStamp).Is(1), reg.LogNewStamp.Is(1)},
	} {
		if c.exported != c.internal {
			t.Errorf("%s is exported as %v, and the rules have %v", name, c.exported, c.internal)
		}
	}
}
