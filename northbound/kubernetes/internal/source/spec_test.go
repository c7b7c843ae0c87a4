package source_test

import (
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

func TestONOSKindsHaveTheJSONOfREST(t *testing.T) {
	list := recorded(t, "onos.yaml")
	for i, want := range []string{
		`{"name":"router-1","description":"way out of tenant-a","enableSnat":true,"mac":"fe:00:00:00:00:01","internal":["tenant-a"],` +
			`"external":{"ip":"172.16.0.100","network":"external"},"peerRouter":{"ip":"172.16.0.1","mac":"","write":1}}`,
		`{"id":"fip-vm1","routerName":"router-1","networkName":"external","floatingIp":"172.16.0.131","vmName":"vm1","fixedIp":"10.10.0.31"}`,
		`{"name":"web","description":"web servers","vip":"10.10.0.200","networkId":"tenant-a","members":["10.10.0.31","10.10.0.32"],` +
			`"rules":[{"protocol":"TCP","portRangeMin":80,"portRangeMax":80}]}`,
		`{"id":"sg-web","name":"web","description":"web servers"}`,
	} {
		if got := stored(t, list[i]); got != want {
			t.Errorf("%s:\n%s\nwant\n%s", list[i], got, want)
		}
	}
	if r := list[4].Wanted.(source.Rule); r.ID != "sgr-web-80" || r.Key() != "sg-web" || *r.PortRangeMin != 80 {
		t.Errorf("rule %+v", r)
	}
}

func TestASpecThatCannotBeHadIsRefusedWithFieldAndReason(t *testing.T) {
	for text, want := range map[string]string{
		"kind: VirtualRouter\nmetadata: {name: r}":                                                                        "spec is missing",
		"kind: VirtualRouter\nmetadata: {name: r}\nspec: {mac: 'fe:00:00:00:00:01'}":                                      "spec: name is required",
		"kind: VirtualRouter\nmetadata: {name: r}\nspec: []":                                                              "spec: the body is an array",
		"kind: FloatingIP\nmetadata: {name: f}\nspec: {id: f, routerName: r, networkName: n, floatingIp: x}":              "spec: floatingIp is not an IP address",
		"kind: LoadBalancer\nmetadata: {name: l}\nspec: {name: l, networkId: n, vip: 10.0.0.1, members: [m]}":             "spec: members[0] is not an IP address",
		"kind: SecurityGroup\nmetadata: {name: g}\nspec: {id: g}":                                                         "spec: name is required",
		"kind: SecurityGroupRule\nmetadata: {name: r}\nspec: {id: r, direction: ingress}":                                 "spec: securityGroupId is required",
		"kind: SecurityGroupRule\nmetadata: {name: r}\nspec: {id: r, securityGroupId: g, direction: i, portRangeMin: -1}": "spec: portRangeMin -1 is not a port",
	} {
		o := one(t, text)
		if o.Wanted != nil || o.Err == nil || !strings.Contains(o.Err.Error(), want) {
			t.Errorf("%s:\nerror %v, want %q", text, o.Err, want)
		}
	}
}

func TestARouterThatIsReadAgainKeepsWhatTheLeaderHasDecided(t *testing.T) {
	w := one(t, `
kind: VirtualRouter
metadata: {name: r}
spec: {name: r, mac: "fe:00:00:00:00:01", gateway: gw1, peerRouter: {ip: 172.16.0.1, mac: "fe:00:00:00:00:09"}}
`).Wanted
	first := w.Apply(nil)
	if again := w.Apply(first); !source.Same(first, again) {
		t.Errorf("%s\nis now\n%s", asJSON(t, first), asJSON(t, again))
	}
	other := *first.(*model.Router)
	other.Gateway = "gw2"
	if r := w.Apply(&other).(*model.Router); r.Gateway != "gw1" || r.GatewayWrite != other.GatewayWrite+1 {
		t.Errorf("%+v: want the gateway of the spec as a new wish", r)
	}
}

func TestSecurityRuleSpecMayHaveADescription(t *testing.T) {
	const spec = `{"id":"r","securityGroupId":"g","direction":"ingress","description":"ssh"}`
	if err := one(t, "{kind: SecurityGroupRule, metadata: {name: r}, spec: "+spec+"}").Err; err != nil {
		t.Errorf("SecurityGroupRule: %v", err)
	}
	if err := one(t, "{kind: SecurityGroup, metadata: {name: g}, spec: {id: g, name: g, rules: ["+spec+"]}}").Err; err != nil {
		t.Errorf("SecurityGroup: %v", err)
	}
}
