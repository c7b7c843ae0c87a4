package isolation

import (
	"slices"
	"testing"

	"kvnet/model"
)

func TestForgedPacketsDoNotArriveOverIPv6Tunnels(t *testing.T) {
	f := newFabric(newCluster(t, layout{gateway: "gw", sharedRules: true, tunnels: model.IPv6}))
	for _, s := range slices.Concat(switching, routers) {
		for _, family := range model.Families {
			if s.with != nil || s.only != "" && s.only != family.String() {
				continue
			}
			for _, failure := range (variant{s, f, family}).play().failures {
				t.Errorf("%s, %s: %s", s.name, family, failure)
			}
		}
	}
}
