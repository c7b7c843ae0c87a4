package rest

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
)

const policiesPath = networkingPath + "/firewall-policy"

func TestAPortKeepsAndShowsItsPolicies(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(c *Config) { c.Diagnoser = withoutRules{} })
	create := func(o model.Object) {
		t.Helper()
		revision, err := l.store.Create(t.Context(), o)
		if err == nil {
			err = l.db.WaitRevision(t.Context(), revision)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	shows := func(path string, texts ...string) {
		t.Helper()
		got := string(l.must(200, "GET", ownPath+path, "").body)
		for _, want := range texts {
			if !strings.Contains(got, want) {
				t.Errorf("%s: %s, want %s", path, got, want)
			}
		}
	}
	const mac = "02:00:00:00:00:01"
	create(&model.Port{VMName: "db", NetworkID: "n", MAC: model.MAC{2, 0, 0, 0, 0, 1}, FirewallPolicies: []string{"team"}, ForeignInterfaces: []string{"default"}})
	create(&model.Port{VMName: "web", NetworkID: "n", MAC: model.MAC{2, 0, 0, 0, 0, 2}})
	shows("/describe/port/"+mac, `"firewall policies","value":"team"`)

	create(&model.FirewallPolicy{Name: "team", Action: model.FirewallDeny, NamedByPorts: true, Rules: []model.FirewallRule{{Direction: "ingress"}}})
	shows("/describe/firewall-policy/team", `"VMs","value":"db"`, `"VMs with interfaces outside kvnet","value":"db"`)
	l.must(201, "POST", policiesPath, `{"name":"no-smtp","priority":100,"action":"Deny","networks":[],"ports":["`+mac+`"],
		"rules":[{"direction":"egress","protocol":"tcp","portRangeMin":25,"portRangeMax":25,"except":["10.0.0.0/8"]}]}`)
	shows("/search?q="+mac, `"key":"no-smtp"`)

	l.must(409, "DELETE", policiesPath+"/team", "")
	l.must(409, "PUT", policiesPath+"/team", `{"name":"team","priority":0,"action":"Deny","rules":[{"direction":"egress"}]}`)
	l.must(200, "PUT", networkingPath+"/port/"+mac, `{"vmName":"renamed","networkId":"n","macAddress":"`+mac+`"}`)
	shows("/describe/port/"+mac, `"value":"team, no-smtp"`, `"family":"both","protocol":"TCP","ports":"25","peers":"any except 10.0.0.0/8"`)

	l.must(204, "DELETE", networkingPath+"/port/"+mac, "")
	l.must(204, "DELETE", policiesPath+"/team", "")
}

func TestAPolicyNamesItsVMsByTenantAndThoseWithOtherPorts(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(c *Config) { c.Diagnoser = withoutRules{} })
	l.must(201, "POST", networkingPath+"/security-group", `{"id":"open","name":"open","rules":[
		{"id":"in","securityGroupId":"open","direction":"ingress"},
		{"id":"out","securityGroupId":"open","direction":"egress"}]}`)
	for i, network := range []string{"blue/app", "red/app", "blue/backend", "green/app"} {
		port := fmt.Sprintf(`{"vmName":"vm1","networkId":%q,"macAddress":"02:00:00:00:00:0%d","securityGroups":["open"]}`, network, i+1)
		l.must(201, "POST", networkingPath+"/port", port)
	}
	created := l.must(201, "POST", policiesPath, `{"name":"p","priority":0,"action":"Deny","networks":["blue/app","red/app"],"rules":[{"direction":"egress"}]}`)
	if warnings := strings.Join(created.header.Values("Warning"), "; "); !strings.Contains(warnings, "would pass them: blue/vm1, red/vm1") {
		t.Errorf("got the warnings %q, want one that names both tenants' VMs", warnings)
	}

	got := string(l.must(200, "GET", ownPath+"/describe/firewall-policy/p", "").body)
	for _, want := range []string{`"VMs","value":"blue/vm1, red/vm1"`, `"VMs with ports that it does not select","value":"blue/vm1"`} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestAPolicyNamesOtherPortsWithoutANamespaceAndThoseOfPods(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(c *Config) { c.Diagnoser = withoutRules{} })
	for i, port := range [][2]string{
		{"web", "red/app"}, {"web", "storage"}, {"web", "blue/backend"},
		{"db", "shared"}, {"db", "red/backend"},
		{"pod:cache", "red/app"}, {"pod:cache", "red/backend"},
	} {
		body := fmt.Sprintf(`{"vmName":%q,"networkId":%q,"macAddress":"02:00:00:00:00:0%d"}`, port[0], port[1], i+1)
		l.must(201, "POST", networkingPath+"/port", body)
	}
	l.must(201, "POST", policiesPath, `{"name":"p","priority":0,"action":"Deny","networks":["red/app","shared"],"rules":[{"direction":"egress"}]}`)

	got := string(l.must(200, "GET", ownPath+"/describe/firewall-policy/p", "").body)
	for _, want := range []string{`"VMs with ports that it does not select","value":"red/db, web"`, `"pods with ports that it does not select","value":"red/cache"`} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
