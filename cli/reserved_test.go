package cli

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

const reservingFile = `
nodes: [{hostname: w, managementIp: 192.0.2.1, phyIntfs: [{network: lan, intf: eth1}]}]
networks:
- {name: in, cidr: 10.0.0.0/24, cidr6: "fd00::/64"}
- {name: own, cidr: 10.1.0.0/24, cidr6: "fd01::/64"}
- {name: out, physicalNetwork: lan, cidr: 203.0.113.0/24, ipPool: 203.0.113.2-203.0.113.254, cidr6: "2001:db8::/64"}
- {name: direct, physicalNetwork: lan, cidr: 203.0.113.0/24, ipPool: 203.0.113.2-203.0.113.254}
routers: [{name: r, internal: [in], external: {network: out, ip: 203.0.113.9}, peerRouter: {ip: 203.0.113.1}, enableSnat: true, routeExternal6: true}]
loadbalancers: [{name: a, networkId: in, vip: 10.0.0.100, vip6: auto}, {name: b, networkId: in, vip: 10.0.0.101, vip6: "fd00::a00:7"}]
floating-ips: [{id: f, routerName: r, floatingIp: 203.0.113.20}]
`

func portFile(n int, fields string) string {
	return fmt.Sprintf(`ports: [{vmName: vm%d, macAddress: "02:00:00:00:00:%02x", networkId: %s}]`, n, n, fields)
}

func TestNoPortGetsAnAddressForWhichKvnetResponds(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply(reservingFile), "floating-ip/f created")
	l.expect(l.apply(portFile(1, "in, ipAddress: 10.0.0.5")), "created")
	before := strings.Join(l.spec(), "\n")
	for fields, want := range map[string]string{
		`in, ipAddress: 10.0.0.1`:                                 "ipAddress 10.0.0.1 is in use by router r, as the gateway of network in",
		`in, ipAddress: auto, ipAddress6: "fd00::1"`:              "ipAddress6 fd00::1 is in use by router r",
		`in, ipAddress: "fd00::1"`:                                "fd00::1 is in use by router r",
		`own, ipAddress: "fe80::a01:1"`:                           "fe80::a01:1 is in use by network own",
		`in, ipAddress: 10.0.0.100`:                               "ipAddress 10.0.0.100 is in use by load balancer a",
		`in, ipAddress: 10.0.0.6, ipAddress6: "fd00::a00:64"`:     "ipAddress6 fd00::a00:64 is in use by load balancer a",
		`in, ipAddress: 10.0.0.7`:                                 "ipAddress6 fd00::a00:7 is in use by load balancer b",
		`out, ipAddress: 203.0.113.9`:                             "ipAddress 203.0.113.9 is in use by router r",
		`out, ipAddress: auto, ipAddress6: "2001:db8::cb00:7109"`: "ipAddress6 2001:db8::cb00:7109 is in use by router r",
		`direct, ipAddress: 203.0.113.20`:                         "ipAddress 203.0.113.20 is in use by floating IP f; networks direct and out share their addresses",
	} {
		for _, port := range []int{1, 2} { // an update and a creation
			l.expect(forced(l.apply(portFile(port, fields))), "(?s)error: .*"+regexp.QuoteMeta(want))
		}
	}
	if after := strings.Join(l.spec(), "\n"); after != before {
		t.Errorf("the store has\n%s\nwant\n%s", after, before)
	}
}

func TestNoRouterTakesAPortsAddressAsItsGatewayAddress(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply(reservingFile), "floating-ip/f created")
	const gatewayVM = `own, ipAddress: 10.1.0.1, ipAddress6: "fd01::1"`
	l.expect(l.apply(portFile(1, gatewayVM)), "created") // no router has the network
	l.expect(l.apply(portFile(2, "in, ipAddress: 10.0.0.5")), "created")
	for _, c := range [][2]string{
		{`routers: [{name: late, internal: [own]}]`, "vm1"},
		{`networks: [{name: in, cidr: 10.0.0.0/24, cidr6: "fd00::/64", gatewayIp: 10.0.0.5}]`, "vm2"},
		{`networks: [{name: in, cidr: 10.0.0.0/24, cidr6: "fd00::/64", gatewayIp: 10.0.0.1, gatewayIp6: "fd00::a00:5"}]`, "vm2"},
	} {
		l.expectRefusal(l.apply(c[0]), "of VM "+c[1])
	}
	l.expect(l.apply(portFile(1, gatewayVM+", bandwidth: {egressKbps: 1000}")), "configured")
}

func TestAPortWithTheNextHopOfARouterGetsAWarning(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply(reservingFile), "floating-ip/f created")
	l.expect(l.apply(`routers: [{name: second, internal: [own], external: out, enableSnat: true}]`), "created") // the network's gateway
	const warning = "ipAddress 203.0.113.1 is a router's peerRouter.ip"
	for _, network := range []string{"direct", "out"} {
		if out := l.output(portFile(1, network+", ipAddress: 203.0.113.1")); strings.Count(out, warning) != 1 {
			t.Errorf("network %s: got\n%s\nwant one warning %q", network, out, warning)
		}
	}
	l.output(`routers: [{name: second, internal: [own]}]`)
	l.output(strings.Replace(reservingFile, "ip: 203.0.113.1}", `ip: 203.0.113.1, mac: "02:00:00:00:00:01"}`, 1))
	if out := l.output(portFile(1, "direct, ipAddress: 203.0.113.1")); strings.Contains(out, warning) {
		t.Errorf("the VM is the upstream router on purpose, and gets a warning:\n%s", out)
	}
}

func TestAnAllowedAddressForWhichKvnetRespondsGetsAWarning(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply(reservingFile), "floating-ip/f created")
	allowing := func(list string) string { return portFile(1, "in, ipAddress: 10.0.0.5, allowedAddresses: ["+list+"]") }
	for _, address := range []string{"10.0.0.1", "fd00::1", "fe80::a00:1"} {
		l.expect(l.apply(allowing(strconv.Quote(address))), "allowedAddresses: "+address+" is [a-z ]+ gateway")
	}
	for _, address := range []string{"10.0.0.100", "fd00::a00:64"} {
		l.expect(l.apply(allowing(strconv.Quote(address))), "allowedAddresses: "+address+" is the VIP")
	}
	if out := l.output(allowing("10.0.0.100/30, 10.0.0.9")); strings.Contains(out, "allowedAddresses") {
		t.Errorf("a prefix and a free address get a warning:\n%s", out)
	}
}

// output applies a file that must be accepted, and returns what the user sees.
func (l *liveServer) output(file string) string {
	l.t.Helper()
	out, _, err := l.run(l.admin, "", l.apply(file))
	if err != nil {
		l.t.Fatalf("%s: %v", file, err)
	}
	return out
}
