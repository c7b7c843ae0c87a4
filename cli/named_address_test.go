package cli

import (
	"fmt"
	"testing"
)

func TestAnAddressThatAnObjectNamesIsGivenOnlyOnRequest(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.output(`networks: [{name: shared, cidr: 10.0.0.0/24, cidr6: "fd00::/64", ipPool: 10.0.0.5-10.0.0.5}]`)
	const port = `{vmName: red/vm, macAddress: "02:00:00:00:00:01", networkId: shared, ipAddress: %s}`
	for _, file := range []string{
		"loadbalancers: [{name: blue/shop, networkId: shared, vip: 10.0.0.9, members: [10.0.0.5]}]",
		`loadbalancers: [{name: blue/shop, networkId: shared, vip: 10.0.0.9, vip6: "fd00::9", members: ["fd00::a00:5"]}]`,
		"routers: [{name: blue/edge, internal: [shared], routes: [{destination: 192.168.0.0/24, nexthop: 10.0.0.5}]}]",
		`routers: [{name: blue/edge, internal: [shared], routes: [{destination: "fd01::/64", nexthop: "fd00::a00:5"}]}]`,
		"routers: [{name: blue/edge, internal: [shared]}]\nfloating-ips: [{id: blue/f, routerName: blue/edge, networkName: out, floatingIp: 192.0.2.9, fixedIp: 10.0.0.5}]",
		"networks: [{name: blue/app, cidr: 10.1.0.0/24, dnses: [10.0.0.5]}]\nrouters: [{name: blue/edge, internal: [shared, blue/app]}]",
	} {
		l.output(file)
		l.expectRefusal(l.apply(fmt.Sprintf(port, "auto")), "are taken")
		l.expectRefusal(l.apply("loadbalancers: [{name: red/shop, networkId: shared}]"), "are in use")
		l.expect(l.apply(fmt.Sprintf(port, "10.0.0.5")), "created")
		l.expect(l.withFile(file+"\n---\n"+fmt.Sprintf(port, "auto"), Session.DeleteAll), "deleted\n$")
	}
	l.expect(l.apply(fmt.Sprintf(port, "auto")), "created")
}
