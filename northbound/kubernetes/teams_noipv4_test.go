package kubernetes

import (
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// outsideYAML is the ProviderNetwork outside with more fields.
func outsideYAML(fields string) string {
	return teamYAML(team.KindProviderNetwork, "outside", "{physicalNetwork: outside, cidr: 203.0.113.0/24, external: true, namespaceSelector: {}, "+
		"cidr6: '2001:db8::/64', routedPrefixes: ['2001:db8:100::/48'], dnsServers: [192.0.2.53, '2001:db8::53'], "+fields+"}")
}

func shopRouterYAML(fields string) string {
	return teamYAML(team.KindRouter, "shop", "{networks: [shop], external: outside, "+fields+"}")
}

// newLabWithoutIPv4 has a VM behind a Router whose ProviderNetwork has ipv4Mode None.
func newLabWithoutIPv4(t *testing.T) *teamLab {
	l := newTeamLab(t)
	l.apply("", outsideYAML("ipv4Mode: None"))
	l.apply("blue", teamYAML(team.KindNetwork, "shop", "{cidr: 10.30.0.0/24, cidr6From: outside}"), shopRouterYAML("routeExternal6: true"),
		instanceYAML("vm", "shop", "02:00:00:00:00:01", true, "labels: {app: shop}"))
	return l
}

func TestARouterHasNoSNATInAProviderNetworkWithoutIPv4(t *testing.T) {
	l := newLabWithoutIPv4(t)
	expectOnlyIPv6 := func(when string) {
		t.Helper()
		if r := l.db.Snapshot().Router("blue/shop"); r.EnableSNAT || r.RouteExternal || r.Peer != nil || !r.SNATIP().IsValid() {
			t.Errorf("%s: %+v, want only an address", when, r)
		}
	}
	expectOnlyIPv6("at first")
	l.wantStatus(team.KindRouter, "blue/shop", `"nextHop":null`, `"nextHop6":"2001:db8::1"`)
	wantEqual(t, "DNS servers", l.db.Snapshot().Network("blue/shop").DNSes, "[2001:db8::53]")
	wantEqual(t, "writes of a new leader", l.restart(), "0")

	l.apply("blue", shopRouterYAML("routeExternal: true, routeExternal6: true"))
	l.wantStatus(team.KindRouter, "blue/shop", `"reason":"Invalid"`, "has ipv4Mode None")
	expectOnlyIPv6("with routeExternal")
	l.apply("blue", shopRouterYAML(""))
	l.wantStatus(team.KindRouter, "blue/shop", `"reason":"NeedsRouteExternal6"`)
	l.apply("", outsideYAML("ipv4Mode: None, gateway: 10.0.0.1"))
	expectOnlyIPv6("while the ProviderNetwork is invalid")

	l.apply("", outsideYAML(""))
	l.wantStatus(team.KindProviderNetwork, "outside", "pool is required")
	expectOnlyIPv6("without a pool")
	l.apply("", outsideYAML("pool: {start: 203.0.113.100, end: 203.0.113.199}"))
	if r := l.db.Snapshot().Router("blue/shop"); !r.EnableSNAT || r.Peer == nil {
		t.Errorf("with IPv4: %+v, want SNAT", r)
	}
}

func TestOnlyAnExternalLANWithIPv6CanLackIPv4(t *testing.T) {
	for from, to := range map[string]string{"external: true": "external: false", "cidr6: '2001:db8::/64'": "mtu: 1500", "physicalNetwork: outside": "physicalNetwork: kvnet-egress"} {
		l := newTeamLab(t)
		l.apply("", strings.Replace(outsideYAML("ipv4Mode: None"), from, to, 1))
		l.wantStatus(team.KindProviderNetwork, "outside", `"reason":"Invalid"`, "ipv4Mode None")
	}
}

func TestAProviderNetworkWithoutIPv4HasNoFloatingIPs(t *testing.T) {
	l := newLabWithoutIPv4(t)
	const ports = "selector: {app: shop}, ports: [{port: 80}], "
	l.apply("blue", teamYAML(team.KindFloatingIP, "vm", "{vm: vm}"),
		serviceYAML("dual", "", ports+"ipFamilyPolicy: PreferDualStack"), serviceYAML("only4", "", ports+"ipFamilies: [IPv4]"),
		serviceYAML("inside", "kvnet.io/internal: 'true'", ports+"ipFamilies: [IPv4]"))
	l.wantStatus(team.KindFloatingIP, "blue/vm", `"reason":"Invalid"`, "has ipv4Mode None")
	l.wantStatus(team.KindService, "blue/only4", `"reason":"Invalid"`, "PreferDualStack")
	published := func(name string) (families []model.Family) {
		o := source.TeamObject(l.latest().At(source.TeamKinds[team.KindService], "blue/"+name))
		for _, i := range team.Status(l.routed(), o, l.teams.outcomeOf(o).exposure, nil).(team.ServiceStatus).LoadBalancer.Ingress {
			families = append(families, model.FamilyOf(i.IP))
		}
		return families
	}
	for name, want := range map[string]string{"dual": "[IPv6]", "only4": "[]", "inside": "[IPv4]"} {
		wantEqual(t, name, published(name), want)
	}
	l.apply("blue", serviceYAML("dual", "kvnet.io/health-check: perhaps", ports+"ipFamilyPolicy: PreferDualStack"))
	wantEqual(t, "while it is invalid", published("dual"), "[IPv6]")
	for f := range l.db.Snapshot().FloatingIPs() {
		if strings.HasPrefix(f.RouterName, "blue/shop") || f.ID == "blue/vm" {
			t.Errorf("%+v is stored", f)
		}
	}

	const pool = "pool: {start: 203.0.113.100, end: 203.0.113.199}"
	l.apply("", outsideYAML(pool))
	address := l.db.Snapshot().FloatingIP("blue/vm").FloatingIP
	l.apply("", outsideYAML(pool+", ipv4Mode: None"))
	if f := l.db.Snapshot().FloatingIP("blue/vm"); f == nil || f.FloatingIP != address || f.RouterName != "" {
		t.Errorf("without IPv4 the FloatingIP is %+v, want %s without a target", f, address)
	}
	wantEqual(t, "a Service that had a floating IP", published("only4"), "[]")
}
