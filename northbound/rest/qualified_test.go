package rest

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
)

// withoutRules is a Diagnoser for objects that have no rules.
type withoutRules struct{ Diagnoser }

func (withoutRules) RulesOf(model.Kind, string) (api.FlowsReport, error) {
	return api.FlowsReport{}, nil
}

func TestAPortFromKubernetesIsShownWithItsNamespace(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(c *Config) { c.Diagnoser = withoutRules{} })
	l.must(201, "POST", networksPath, networkBody("blue/app"))
	port := &model.Port{VMName: "db", NetworkID: "blue/app", MAC: model.MAC{2, 0, 0, 0, 0, 1}, IP: netip.MustParseAddr("10.0.0.5")}
	port.Origin = model.Origin{Kind: "VirtualMachine", UID: "c0ffee", Namespace: "blue", Name: "db"}
	revision, err := l.store.Create(t.Context(), port)
	if err == nil {
		err = l.db.WaitRevision(t.Context(), revision)
	}
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		networkingPath + "/port":                    `"vmName":"db","vmNamespace":"blue"`,
		ownPath + "/describe/port/" + port.Key():    `"origin":"Kubernetes, VirtualMachine blue/db"`,
		ownPath + "/describe/network/blue%2Fapp":    `"value":"blue/db"`,
		networksPath + "/blue%2Fapp" + "/addresses": `"ipAddress":"10.0.0.5"`,
	} {
		if got := string(l.must(200, "GET", path, "").body); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
	body := `{"vmName":"x","vmNamespace":"blue","networkId":"blue/app","macAddress":"02:00:00:00:00:02"}`
	if got := string(l.must(201, "POST", networkingPath+"/port", body).body); strings.Contains(got, "vmNamespace") {
		t.Errorf("a client has set the namespace: %s", got)
	}
}
