package kubernetes

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// offerIPv6 gives the example's ProviderNetwork IPv6, for the namespaces that a selector selects.
func (l *teamLab) offerIPv6(routed, selector string) {
	provider := strings.Replace(example(l.t, "provider-network.yaml"), "namespaceSelector: {}", "namespaceSelector: "+selector, 1)
	l.apply("", provider+"  cidr6: '2001:db8::/64'\n  routedPrefixes: ['"+routed+"']\n")
}

func (l *teamLab) ipv6Rules(group string) (out []string) {
	for _, r := range l.db.Snapshot().SecurityGroup(group).Rules {
		if list, why := r.List(); why == "" && r.Family() == model.IPv6 {
			out = append(out, list.String())
		}
	}
	return out
}

func TestANetworkTakesAPrefixFromAProvider(t *testing.T) {
	l := newTeamLab(t)
	const first, grant, onlyBlue = "2001:db8:100::/64", "2001:db8:100::/64", "{matchLabels: {team: blue}}"
	network := func(spec string) string { return teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, "+spec+"}") }
	expect := func(what, id, want string) {
		t.Helper()
		wantEqual(t, what, l.db.Snapshot().Network(id).CIDR6, want)
	}
	l.apply("blue", network("cidr6From: outside"))
	l.wantStatus(team.KindNetwork, "blue/app", "PoolExhausted", "no free IPv6 /64")
	wantEqual(t, "IPv6 rules without a prefix", l.ipv6Rules("blue/app:egress"), "[]")

	l.offerIPv6(grant, onlyBlue)
	l.wantStatus(team.KindNetwork, "blue/app", `"reason":"Ready"`, `"cidr6":"`+first, `"gatewayIp6":"2001:db8:100::1"`)
	wantEqual(t, "default ingress", l.ipv6Rules("blue/app:ingress"), "[ingress/"+first+" ingress/fe80::/64]")
	wantEqual(t, "default egress", l.ipv6Rules("blue/app:egress"), "[egress]")
	wantEqual(t, "writes of a new leader", l.restart(), "0")

	l.apply("red", network("cidr6: '"+first+"'"))
	l.wantStatus(team.KindNetwork, "red/app", "allocated to a Network of another namespace", `"cidr6":null`)
	l.apply("red", network("cidr6From: outside"))
	l.wantStatus(team.KindNetwork, "red/app", "does not select namespace red", `"cidr6":null`)
	l.offerIPv6(grant, "{matchLabels: {team: red}}")
	l.wantStatus(team.KindNetwork, "red/app", "PoolExhausted")
	expect("after the namespace has lost the provider", "blue/app", first)

	l.apply("blue", network("cidr6: auto"))
	expect("auto", "blue/app", model.UniqueLocalPrefix("blue/app").String())
	expect("after the prefix is released", "red/app", first)

	l.apply("blue", network("cidr6: 'fd00::/48'"))
	l.wantStatus(team.KindNetwork, "blue/app", "must have the length 64")
	l.apply("blue", network("cidr6: auto, ipv6Mode: External"))
	l.wantStatus(team.KindNetwork, "blue/app", "ipv6Mode External needs evpn")
}

func TestASecurityGroupAdmitsIPv6OnlyOnRequest(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "dual", "{cidr: 10.10.0.0/24, cidr6: 'fd00::/64'}"), teamYAML(team.KindNetwork, "single", "{cidr: 10.20.0.0/24}"))
	const rules = "vmSelector: {}, ingress: [{cidr: 10.0.0.0/8}, {cidr: 'fd09::/48'}, {network: dual}, {network: single}, {securityGroup: g}], egress: [{}]"
	const all = "[ingress/fd09::/48 ingress/fd00::/64 ingress/group/blue/g egress]"
	for families, want := range map[string]string{"": "[ingress/fd09::/48] 5", "IPv4, IPv6": all + " 5", "IPv6": all + " 1"} {
		l.apply("blue", teamYAML(team.KindSecurityGroup, "g", "{ipFamilies: ["+families+"], "+rules+"}"))
		ipv6 := l.ipv6Rules("blue/g")
		wantEqual(t, "IPv6 rules and others of "+families, fmt.Sprint(ipv6, len(l.db.Snapshot().SecurityGroup("blue/g").Rules)-len(ipv6)), want)
	}
}

func TestAServiceGetsTheFamiliesThatItAsksFor(t *testing.T) {
	l := newTeamLab(t)
	const ports = "selector: {app: shop}, ports: [{port: 80, targetPort: 8080}], "
	l.offerIPv6("2001:db8:100::/48", "{}")
	l.apply("blue", teamYAML(team.KindNetwork, "shop", "{cidr: 10.30.0.0/24}"), teamYAML(team.KindRouter, "shop", "{networks: [shop], external: outside}"),
		instanceYAML("vm", "shop", "02:00:00:00:00:01", true, "labels: {app: shop}"), serviceYAML("stored", "", ports+"ipFamilies: [IPv6]"))
	l.wantStatus(team.KindService, "blue/stored", "203.0.113.")
	l.refused(l.events(), "gets only an IPv4 address")

	l.apply("blue", example(t, "team-ipv6.yaml"), serviceYAML("only6", "", ports+"ipFamilies: [IPv6], loadBalancerSourceRanges: ['2001:db8:f::/48']"),
		serviceYAML("only4", "", ports+"ipFamilies: [IPv4]"), serviceYAML("inside", "kvnet.io/internal: 'true'", ports+"ipFamilyPolicy: PreferDualStack"))
	published := func(name string) (families []model.Family) {
		o := source.TeamObject(l.latest().At(source.TeamKinds[team.KindService], "blue/"+name))
		for _, i := range team.Status(l.routed(), o, l.teams.outcomeOf(o).exposure, nil).(team.ServiceStatus).LoadBalancer.Ingress {
			families = append(families, model.FamilyOf(i.IP))
		}
		return families
	}
	for name, want := range map[string]string{"shop": "[IPv4 IPv6]", "stored": "[IPv4 IPv6]", "only6": "[IPv6]", "only4": "[IPv4]", "inside": "[IPv4 IPv6]"} {
		wantEqual(t, name, published(name), want)
	}
	l.wantStatus(team.KindService, "blue/only6", `"ingress":null`, "no external IPv6 address") // no leader has routed the prefix
	l.wantStatus(team.KindRouter, "blue/shop", `"externalAddress6":"2001:db8::cb00:71`, `"nextHop6":"2001:db8::1"`)
	db := l.db.Snapshot().View
	wantEqual(t, "source ranges", db.LoadBalancer("blue/only6").SourceRanges, "[2001:db8:f::/48]")
	p := l.port("blue", "vm")
	l.refused(string(l.latest().At(source.PortViews, "blue/vm.net").RawStatus), model.WithIPv4(db.Network("blue/shop").CIDR6, p.IP).String())

	l.apply("blue", teamYAML(team.KindSecurityGroup, "shop", "{vmSelector: {}, ingress: [{}]}"))
	l.refused(l.events(), "TCP 8080, over IPv6")
	l.apply("blue", teamYAML(team.KindRouter, "shop", "{networks: [shop], external: outside, routes: [{destination: 'fd09::/48', nextHop: '2001:db8:100::9', routeExternal: true}]}"))
	wantEqual(t, "routes", l.db.Snapshot().Router("blue/shop").Routes, "[{fd09::/48 2001:db8:100::9 true}]")
	wantEqual(t, "without routeExternal6", published("shop"), "[IPv4]")
}

// routed returns the stored objects, with the status that the leader gives to the router of team-ipv6.yaml.
func (l *teamLab) routed() state.View {
	db := l.db.Snapshot()
	objects := []model.Object{&model.RouterStatus{Name: "blue/shop", Life: db.Router("blue/shop").Created, Routed: []netip.Prefix{db.Network("blue/shop").CIDR6}}}
	for _, kind := range model.WantedKinds {
		for o := range db.Objects(kind) {
			objects = append(objects, o)
		}
	}
	out := state.New()
	if err := out.Replace(db.Revision(), objects); err != nil {
		l.t.Fatal(err)
	}
	return out.Snapshot().View
}

func TestATeamGetsNoIPv6AddressOfAnother(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", teamYAML(team.KindProviderNetwork, "lan",
		"{physicalNetwork: lan, cidr: 10.6.0.0/24, pool: {start: 10.6.0.2, end: 10.6.0.254}, cidr6: 'fd06::/64', gatewayIp6: 'fe80::ff:fe00:99', ipv6Mode: External, namespaceSelector: {}}"),
		teamYAML(team.KindProviderNetwork, "leased", "{physicalNetwork: other, cidr: 10.7.0.0/24, pool: {start: 10.7.0.2, end: 10.7.0.254}, cidr6: 'fd07::/64', gatewayIp6: 'fd07::a07:9', namespaceSelector: {}}"))
	l.apply("red", teamYAML(team.KindNetwork, "own", "{cidr: 10.8.0.0/24, cidr6: 'fd08::/64'}"))
	ask := func(network, fields string) string {
		return fmt.Sprintf(`annotations: {%s: '[{"network":%q,%s}]'}`, source.AddressesAnnotation, network, fields)
	}
	for _, c := range []struct{ vm, network, mac, meta, want string }{
		{"by-mac", "lan", "02:00:00:00:00:99", webLabel, "fe80::ff:fe00:99 is reserved"},
		{"by-ipv4", "leased", "02:00:00:00:00:01", ask("leased", `"ipAddress":"10.7.0.9"`), "fd07::a07:9 is reserved"},
		{"by-ipv6", "own", "02:00:00:00:00:02", ask("own", `"ipAddress":"fd08::9"`), "is not an IPv4 address"},
	} {
		l.apply("red", instanceYAML(c.vm, c.network, c.mac, true, c.meta))
		if l.refused(l.events(), c.want); l.port("red", c.vm) != nil {
			t.Errorf("%s has a port", c.vm)
		}
	}
	l.apply("red", instanceYAML("vm", "lan", "02:00:00:00:00:03", true, ask("lan", `"allowedAddresses":["fe80::/64","fd06::ff:fe00:4","::/0"]`)))
	wantEqual(t, "allowed addresses of a guest", l.port("red", "vm").AllowedAddresses, "[]")
}
