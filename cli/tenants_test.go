package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestAFileDoesNotSilentlyTakeOverWhatAnotherTenantNamedAlike(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply(`networks: [{name: out, type: FLAT, cidr: 192.0.2.0/24, ipPool: 192.0.2.2-192.0.2.254}, {name: red, cidr: 10.0.0.0/24}, {name: blue, cidr: 10.0.0.0/24}]
routers: [{name: red, internal: [red], external: out}, {name: blue, internal: [blue], external: out}]`), "created")
	for _, file := range []string{
		"floating-ips: [{vmName: web, routerName: %s, fixedIp: 10.0.0.5}]",
		"loadbalancers: [{name: web, networkId: %s, members: [10.0.0.5], rules: [{protocol: ICMP}]}]",
	} {
		red, blue := fmt.Sprintf(file, "red"), fmt.Sprintf(file, "blue")
		l.expect(l.apply(red), "/web created")
		l.expect(l.withFile(blue, Session.DeleteAll), `^error: .* belongs to \w+ "red".*nothing was changed`)
		l.expect(l.apply(blue), `^error: .* belongs to router "red".*nothing was changed`)
		l.expect(forced(l.apply(blue)), "/web configured")
		l.expect(l.withFile(blue, Session.DeleteAll), "/web deleted")
	}
}

func TestAFloatingIPDoesNotWarnOfARouterThatIsWrittenAfterIt(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	out, _, err := l.run(l.admin, "", l.apply(`networks: [{name: out, type: FLAT, cidr: 192.0.2.0/24, ipPool: 192.0.2.2-192.0.2.254}, {name: red, cidr: 10.0.0.0/24}]
routers: [{name: red, internal: [red], external: out}]
floating-ips: [{id: f, routerName: red, floatingIp: 192.0.2.9}]`))
	if err != nil || strings.Contains(out, "no router") {
		t.Errorf("%s%v", out, err)
	}
}

func TestAddressesThatANetworkCannotGiveGetALastingWarningOrARefusal(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply(`networks: [{name: a, physicalNetwork: lan, cidr: 10.0.0.0/24, ipPool: 10.0.0.2-10.0.0.254}, {name: b, physicalNetwork: lan, cidr: 10.0.0.0/24, ipPool: 10.0.0.2-10.0.0.254, gatewayIp: 10.0.0.9}]
routers: [{name: r, internal: [b]}]
loadbalancers: [{name: l, networkId: b, vip: 10.1.0.5, rules: [{protocol: ICMP}]}]`),
		`vip 10.1.0.5 is outside of network b`)
	l.expectRefusal(l.apply(`ports: [{vmName: vm, networkId: a, macAddress: "02:00:00:00:00:01", ipAddress: 10.0.0.9}]`), "as the gateway of network b")
}

func TestAHalfEditedCopyTakesNoNetworkOrGroup(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	for _, file := range []string{"networks: [{networkId: red/a, name: %s/a, cidr: 10.0.0.0/24}]", "security-groups: [{id: red/a, name: %s/a}]"} {
		red, blue := fmt.Sprintf(file, "red"), fmt.Sprintf(file, "blue")
		l.expect(l.apply(red), "red/a created")
		l.expect(l.withFile(blue, Session.DeleteAll), `^error: .* belongs to namespace "red".*nothing was changed`)
		l.expect(l.apply(blue), `^error: .* belongs to namespace "red".*nothing was changed`)
		l.expect(forced(l.apply(blue)), "red/a configured")
	}
}

func TestAFileCreatesNoNetworkWithATakenSegment(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	const file = "networks: [{name: %s/a, cidr: 10.0.0.0/24, segmentId: 201}]"
	l.output(fmt.Sprintf(file, "blue"))
	l.expectRefusal(l.apply(fmt.Sprintf(file, "red")), "segmentId 201 is in use")
}
