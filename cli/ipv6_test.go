package cli

import (
	"regexp"
	"strings"
	"testing"

	"kvnet/model"
)

const dualStackFile = `
networks:
- {name: in, cidr: 10.0.0.0/24, cidr6: "fd00::/64", dnses: ["fd00::53"]}
- {name: ula, cidr: 10.1.0.0/24, cidr6: auto, ipv6Mode: slaac}
- {name: out, type: FLAT, cidr: 203.0.113.0/24, ipPool: 203.0.113.2-203.0.113.254, cidr6: "2001:db8::/64"}
routers:
- {name: r, internal: [in, ula], routeExternal6: true, external: {network: out, ip: 203.0.113.9}, peerRouter: {ip: 203.0.113.1, ip6: "fe80::1"},
   routes: [{destination: "fd09::/48", nexthop: "fd00::6", routeExternal: true}]}
ports:
- {vmName: a, networkId: in, macAddress: "02:00:00:00:00:01", ipAddress: 10.0.0.5}
- {vmName: b, networkId: in, macAddress: "02:00:00:00:00:02", ipAddress: 10.0.0.6, ipAddress6: "FD00::6"}
loadbalancers:
- {name: web, networkId: in, vip: 10.0.0.100, vip6: auto, members: [10.0.0.5], healthCheck: {type: PING}}
`

func (l *liveServer) get(k *Kind, f Format, names ...string) command {
	return func(s Session) error {
		s.Format = f
		return s.Get(l.t.Context(), k, names)
	}
}

func TestDerivedIPv6AddressesAreShownAndNeverPinned(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply(dualStackFile), "loadbalancer/web created\n$")
	l.expect(l.apply(dualStackFile), `^(\S+ unchanged\n)+$`)
	l.expect(l.diff(dualStackFile), "^$")
	l.expect(l.get(networks, Table, "in"), `10.0.0.0/24,fd00::/64 +10.0.0.1,fd00::1`)
	l.expect(l.get(ports, Table, "fd00::a00:5"), `\na .* 10.0.0.5,fd00::a00:5`)
	l.expect(l.get(routers, Table), `203.0.113.9,2001:db8::cb00:7109`)
	l.expect(l.get(loadBalancers, Table), `10.0.0.100,fd00::a00:64 .* 10.0.0.5\(\w+\),fd00::a00:5\(`)
	l.expect(l.get(addresses, Table, "in"), `(?s)fd00::1 +false +gateway.*fd00::6 +false +port/b.*fd00::a00:5 +false +port/a.*fd00::a00:64 +false +loadbalancer/web`)

	for _, c := range []struct {
		kind                 *Kind
		name, from, to, want string
	}{
		{ports, "a", "10.0.0.5", "10.0.0.7", "fd00::a00:7"},
		{ports, "b", "10.0.0.6", "10.0.0.8", "fd00::6"},
		{loadBalancers, "web", "10.0.0.100", "10.0.0.101", "fd00::a00:65"},
		{routers, "r", "203.0.113.9", "203.0.113.10", "2001:db8::cb00:710a"},
		{ports, "a", "ipAddress6: fd00::a00:7", "ipAddress6: fd00::7", "fd00::7"},
	} {
		shown, _, err := l.run(l.admin, "", l.get(c.kind, YAML, c.name))
		if err != nil || !strings.Contains(shown, c.from) {
			t.Fatalf("%v\n%s", err, shown)
		}
		l.expect(l.apply(shown), `^\S+ unchanged\n$`)
		edited := strings.Replace(shown, c.from, c.to, 1)
		l.expect(l.apply(edited), "configured")
		l.expect(l.apply(edited), `^\S+ unchanged\n$`)
		l.expect(l.get(c.kind, Table, c.name), ","+c.want+`\s`)
	}

	l.expect(l.apply(`{name: in, cidr: 10.0.0.0/24, cidr6: "fd01::/64"}`), "configured")
	l.expect(l.get(ports, Table), "10.0.0.7,fd01::a00:7")
	l.expect(l.get(loadBalancers, Table), "10.0.0.101,fd01::a00:65")
	l.expect(l.apply(`{name: in, cidr: 10.0.0.0/24, cidr6: auto, mtu: 1400}`), "configured")
	l.expect(l.get(networks, Table), "(?s)fd01::/64.*"+model.UniqueLocalPrefix("ula").String())
}

func TestIPv6ValuesWithoutEffectGetAWarning(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply(dualStackFile), "created")
	l.expect(l.apply(`
networks: [{name: v4, cidr: 10.4.0.0/24}, {name: twin, cidr: 10.5.0.0/24, cidr6: "fd00::/64"}, {name: triplet, cidr: 10.7.0.0/24, cidr6: "fd00::/64"},
  {name: lan, type: VLAN, segmentId: 5, cidr: 10.6.0.0/24, ipPool: 10.6.0.2-10.6.0.254, cidr6: "fd06::/64", ipv6Mode: External}]
security-groups: [{name: g, rules: [{direction: egress}]}]`), "created")
	const port = `{vmName: c, macAddress: "02:00:00:00:00:03", ipAddress: auto, `
	for _, c := range [][2]string{
		{port + `networkId: v4, ipAddress6: "fd00::9"}`, "ipAddress6 has no effect: network v4 has no cidr6"},
		{port + `networkId: v4, allowedAddresses: ["fd00::9/128"]}`, "allowedAddresses[0] has no effect"},
		{port + `networkId: in, ipAddress6: "fd01::9"}`, "fd01::9 is outside of network in"},
		{port + `networkId: in, ipAddress6: "fd00::a00:5"}`, "is in use by port 02:00:00:00:00:01"},
		{port + `networkId: in, ipAddress6: "fd00::6"}`, "is in use by port 02:00:00:00:00:02"},
		{port + `networkId: in, ipAddress6: "fd00::1"}`, "ipAddress6 fd00::1 is in use by router r"},
		{port + `networkId: lan, ipAddress6: "fd06::9"}`, "must be configured in the guest"},
		{`{name: l, networkId: v4, vip: auto, vip6: auto}`, "vip6 has no effect: network v4 has no cidr6"},
		{`{name: l, networkId: lan, vip: auto, vip6: auto}`, "has ipv6Mode External"},
		{`{name: l, networkId: in, members: ["fd00::6"]}`, "fd00::6 has no effect without vip6"},
		{`{name: l, networkId: in, vip: auto, vip6: auto, sourceRanges: [10.0.0.0/8]}`, "no IPv6 client may connect"},
		{`{name: r2, internal: [twin, triplet]}`, "both have fd00::/64"},
		{`{name: r2, internal: [twin], external: {network: out, ip6: "2001:db8::5"}}`, "external.ip6 has no effect without routeExternal6"},
		{`{name: r2, internal: [v4], routes: [{destination: "fd09::/48", nexthop: "fd00::6"}]}`, "routes[0].nexthop"},
		{`{id: f, routerName: r, floatingIp: "2001:db8::7"}`, "IPv6 has no NAT"},
		{`{name: x, cidr: 10.9.0.0/24, cidr6: "fd00::"}`, "neither auto nor an IPv6 prefix"},
		{`{name: x, cidr: 10.9.0.0/24, cidr6: auto, gatewayIp6: "fd00::1"}`, "needs a prefix in cidr6"},
	} {
		l.expect(forced(l.apply(c[0])), regexp.QuoteMeta(c[1]))
	}
}
