package cli

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/api/fields"
	"kvnet/northbound/client"
)

// These are valid as files and in REST. Each takes one more field.
const (
	portWith   = `{"vmName":"a","networkId":"n","macAddress":"02:00:00:00:00:01",%s}`
	routerWith = `{"name":"x","mac":"02:00:00:00:01:01",%s}`
	nodeWith   = `{"nodes":[{"hostname":"x","type":"GATEWAY","managementIp":"192.0.2.1",%s}]}`
)

// A new restricting field of these types is covered without a new row.
func TestRESTWarnsOfABlankRestrictionWhereAFileDoes(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	rule := func(others string) string {
		return `{"id":"x","name":"x","rules":[{"id":"r","securityGroupId":"x",` + others + `,%s}]}`
	}
	const mac = "02:00:00:00:00:01"
	for _, c := range []struct {
		part                any
		path, key, template string
	}{
		{api.Port{}, client.Ports.Path, mac, portWith},
		{api.Bandwidth{}, client.Ports.Path, mac, fmt.Sprintf(portWith, `"bandwidth":{%s}`)},
		{api.LoadBalancer{}, client.LoadBalancers.Path, "x", `{"name":"x","networkId":"n","vip":"10.0.0.4",%s}`},
		{api.Network{}, client.Networks.Path, "x", `{"networkId":"x","name":"x","type":"FLAT","mtu":1500,"cidr":"10.0.0.0/24","gatewayIp":"10.0.0.1",` +
			`"defaultRoute":true,"ipPool":{"start":"10.0.0.2","end":"10.0.0.9"},%s}`},
		{api.SecurityGroupRule{}, client.SecurityGroups.Path, "x", rule(`"direction":"ingress"`)},
		{api.SecurityGroupRule{}, client.SecurityGroups.Path, "x", rule(`"direction":"egress","protocol":"TCP"`)},
		{api.SecurityGroupRule{}, client.SecurityGroups.Path, "x", rule(`"direction":"ingress","protocol":"TCP","portRangeMin":22,"remoteGroupId":"x"`)},
		{api.SecurityGroupRule{}, client.SecurityGroups.Path, "x", rule(`"direction":"ingress","protocol":"ICMP","portRangeMin":3,"remoteIpPrefix":"10.0.0.0/8"`)},
		{api.FirewallPolicy{}, client.FirewallPolicies.Path, "x", `{"name":"x","priority":1,"action":"Deny","rules":[{"direction":"egress"}],%s}`},
		{api.FirewallRule{}, client.FirewallPolicies.Path, "x", `{"name":"x","priority":1,"action":"Deny","rules":[{"direction":"egress",%s}]}`},
	} {
		for _, f := range fields.Of(reflect.TypeOf(c.part)) {
			if !f.Restricts || strings.Contains(c.template, f.Name) {
				continue
			}
			for _, blank := range []string{"null", `""`, "[ ]"} {
				body := fmt.Sprintf(c.template, fmt.Sprintf("%q:%s", f.Name, blank))
				warnings, err := l.admin.Write(t.Context(), http.MethodPost, c.path, []byte(body))
				mustAccept := blank == "null" && c.path != client.FirewallPolicies.Path
				if client.Refused(err, http.StatusBadRequest) && !mustAccept {
					continue
				}
				l.check(err)
				_, err = l.admin.Write(t.Context(), http.MethodDelete, c.path+"/"+c.key, nil)
				l.check(err)
				_, ofFile, err := planned(body)
				want := min(1, strings.Count(fmt.Sprint(ofFile, err), f.Name+" is "))
				if strings.Count(fmt.Sprint(warnings), f.Name+" is ") != want {
					t.Errorf("%s\nREST warns %q\na file gets %s %v", body, warnings, ofFile, err)
				}
			}
		}
	}
}

func TestRESTWarnsOfAChangedReadOnlyFieldAsAFileDoes(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	for _, o := range []model.Object{
		&model.Port{VMName: "a", NetworkID: "n", MAC: model.MAC{2, 0, 0, 0, 0, 1}, FirewallPolicies: []string{"team"}},
		&model.Router{Name: "x", MAC: model.MAC{2, 0, 0, 0, 1, 1}},
	} {
		revision, err := l.store.Create(t.Context(), o)
		l.check(err)
		l.check(l.db.WaitRevision(t.Context(), revision))
	}
	port := client.Ports.Path + "/02:00:00:00:00:01"
	router := client.Routers.Path + "/x"
	for _, c := range []struct {
		method, path, template, field string
		warnings                      int
	}{
		{http.MethodPost, client.Ports.Path, "\ufeff" + changed(portWith, ":01", ":02"), `"firewallPolicies":["quarantine"]`, 1},
		{http.MethodPut, port, portWith, `"firewallPolicies":["quarantine"]`, 1},
		{http.MethodPut, port, portWith, `"firewallPolicies":"quarantine"`, 1},
		{http.MethodPut, port, portWith, `"firewallPolicies":[]`, 1},
		{http.MethodPut, port, portWith, `"firewallPolicies":["team"]`, 0},
		{http.MethodPut, port, portWith, `"firewallPolicies":null`, 0},
		{http.MethodPut, port, portWith, `"vmNamespace":"blue"`, 1},
		{http.MethodPut, router, routerWith, `"upstreamRoutes":[{"destination":"10.0.0.0/8","nexthop":"192.0.2.1"}]`, 1},
		{http.MethodPut, router, routerWith, `"upstreamRoutes":[]`, 0},
		{http.MethodPost, client.Nodes.Path, nodeWith, `"drained":true`, 1},
		{http.MethodPut, client.Nodes.Path, nodeWith, `"drained":true`, 1},
		{http.MethodPut, client.Nodes.Path, nodeWith, `"drained":false,"state":"COMPLETE"`, 0},
	} {
		body := fmt.Sprintf(c.template, c.field)
		warnings, err := l.admin.Write(t.Context(), c.method, c.path, []byte(body))
		l.check(err)
		ofFile, _, err := l.run(l.admin, "", l.apply(body))
		l.check(err)
		for source, got := range map[string]string{"REST": fmt.Sprint(warnings), "a file": ofFile} {
			if strings.Count(got, "is read-only and is ignored") != c.warnings {
				t.Errorf("%s in %s: want %d warnings, got %s", c.field, source, c.warnings, got)
			}
		}
	}
}
