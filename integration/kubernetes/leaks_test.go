package kubernetes

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

// sendToken sends a datagram with a new text, and returns the test for it.
func sendToken(t testing.TB, from *netns.NS, to netip.Addr) (isToken func(gopacket.Packet) bool) {
	t.Helper()
	token := []byte(rand.Text())
	requireNil(t, from.Do(func() error {
		conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 9)))
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = conn.Write(token)
		return err
	}))
	return func(p gopacket.Packet) bool { return bytes.Contains(p.Data(), token) }
}

// expectDelivery sends datagrams until one arrives.
func expectDelivery(t testing.TB, from *netns.NS, to netip.Addr, at *probe.Capture) {
	t.Helper()
	harness.Eventually(t, limit, fmt.Sprint("a datagram for ", to), func() error {
		_, err := at.Wait(harness.Context(t, time.Second), 1, sendToken(t, from, to))
		return err
	})
}

func TestATeamsMistakeLeaksNothing(t *testing.T) {
	testenv.Prefer(t, testenv.APIServer, testenv.KernelDatapath)
	l := newPeeringLab(t)
	l.expectARemovedNetworkToLeaveThePeer()
	l.expectABlankRuleToAdmitNobody()
	l.expectPeersTrafficToStayInside()
}

func (l peeringLab) expectPeersTrafficToStayInside() {
	blue, upstream := l.blue, l.Host(lab.External)
	l.must(l.t, l.ctx, `kubectl apply -f ../../deploy/examples/provider-network.yaml
		kubectl patch providernetwork outside --type=merge -p '{"spec":{"cidr6":"2001:db8::/64","routedPrefixes":["fd00:10::/48"]}}'
		ip netns exec `+upstream.NS.Name+` sh -ec 'sysctl -w net.ipv6.conf.eth0.disable_ipv6=0; ip address add 2001:db8::1/64 dev eth0 nodad'`)
	outside := captureArrivals(l.t, upstream.NS)
	write := func(peerings string) {
		blue.asUser("apply -f -", teamManifest("Router", "edge", "{networks: [app], external: outside, routeExternal6: true, peerings: ["+peerings+"]}"))
	}
	toRed := func(more string) string {
		return "{namespace: red, router: edge, key: 4f9c27d1, cidrs: [10.50.0.0/16, 'fd00:50::/48', " + more + "]}"
	}
	write("")
	for _, ip := range l.red.addresses { // Without an entry, the default route takes them.
		expectDelivery(l.t, blue.vm, ip, outside)
	}

	l.red.consent()
	markers := dualStack{model.IPv4: netip.MustParseAddr("198.51.100.9"), model.IPv6: netip.MustParseAddr("2001:db8:9::9")}
	expectDrop := func(how string, mistake func()) {
		write(toRed(""))
		l.expectEnd(how, mistake)
		for family, ip := range l.red.addresses {
			isToken := sendToken(l.t, blue.vm, ip)
			expectDelivery(l.t, blue.vm, markers[family], outside)
			if frames := outside.Matching(isToken); len(frames) > 0 {
				l.t.Errorf("after %s, the upstream router gets %s", how, frames[0])
			}
		}
	}
	expectDrop("overlapping cidrs", func() { write(toRed("10.50.1.0/24")) })
	blue.asUser(`patch krouter edge --type merge -p '{"metadata":{"finalizers":["example.com/hold"]}}'`, "")
	expectDrop("a deletion that a finalizer holds", func() { blue.asUser("delete krouter edge --wait=false", "") })
	blue.asUser(`patch krouter edge --type merge -p '{"metadata":{"finalizers":null}}'`, "")
	// No controller empties the namespace here, so its VMs go on running.
	expectDrop("the deletion of the namespace", func() { blue.kubectl("delete namespace blue --wait=false") })
}

func (l peeringLab) expectARemovedNetworkToLeaveThePeer() {
	l.blue.consent()
	l.red.consent()
	l.expectEnd("an invalid edit of the networks", func() {
		l.red.asUser("apply -f -", teamManifest("Router", "edge", `{networks: [], peerings: [
			{namespace: blue, router: edge, key: 4f9c27d1, cidrs: [10.10.0.0/16, 'fd00:10::/48']},
			{namespace: green, router: edge, key: 77e01b3a, cidrs: [10.10.1.0/24]}]}`))
	})
	l.red.shows(`"reason":"Invalid"`, `"state":"Active"`)
}

func (l peeringLab) expectABlankRuleToAdmitNobody() {
	l.blue.consent()
	l.red.consent()
	for i, c := range []struct{ write, rule string }{
		{"apply", "protocol: UDP, port: PORT, cidr: "},
		{"apply --server-side --force-conflicts", "protocol: UDP, port: PORT, cidr: "},
		{"apply", "protocol: UDP, port: PORT, cluster: false"},
		{"apply", "protocol: UDP, port: "},
		{"apply", "protocol: "},
	} {
		// The rule for the second port shows that the switch has the group.
		port := uint16(5000 + 2*i)
		l.red.asUser(c.write+" -f -", teamManifest("SecurityGroup", "peer", fmt.Sprintf(`{vmSelector: {}, ipFamilies: [IPv4, IPv6],
			ingress: [{network: app}, {%s}, {protocol: UDP, port: %d}]}`, strings.ReplaceAll(c.rule, "PORT", fmt.Sprint(port)), port+1)))
		for family := range l.blue.addresses {
			l.red.openUDP(family, port+1) // A closed port would answer with an error.
			l.expectArrival([]peerSocket{l.blue.openUDP(family, port+1)})
			if passed := passing([]peerSocket{l.blue.openUDP(family, port)}); len(passed) > 0 {
				l.t.Errorf("after %s of %q these pass: %v", c.write, c.rule, passed)
			}
		}
	}
	l.red.asUser("apply -f -", teamManifest("SecurityGroup", "peer", "{vmSelector: {}, ipFamilies: [IPv4, IPv6], ingress: [{}]}"))
}

func TestATeamCannotTakeTheMACOfTheLANsRouter(t *testing.T) {
	testenv.Prefer(t, testenv.APIServer, testenv.KernelDatapath)
	const routerMAC, grantedMAC = "00:1b:21:00:00:01", "00:1b:21:00:01:01"
	ctx := harness.Context(t, 10*time.Minute)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true})
	router, err := k.AddLANHost(ctx, lab.HostConfig{Name: "router", MAC: routerMAC, Address: "198.51.100.1/24"})
	requireNil(t, err)
	addIPv6 := func(ns *netns.NS, address string) {
		k.must(t, ctx, fmt.Sprintf("ip netns exec %s sh -ec 'sysctl -w net.ipv6.conf.eth0.disable_ipv6=0; ip address add %s/64 dev eth0 nodad'", ns.Name, address))
	}
	addIPv6(router.NS, "2001:db8:1::1")
	k.must(t, ctx, `kubectl annotate node w1 w2 'sonaproject.github.io/physnet-config=[{"network":"flt","interface":"`+lab.IntfFlat+`"}]'`)
	blue, red := k.newTenant(ctx, t, "blue"), k.newTenant(ctx, t, "red")
	blue.apply(teamManifest("ProviderNetwork", "lan", `{physicalNetwork: flt, cidr: 198.51.100.0/24, cidr6: '2001:db8:1::/64', namespaceSelector: {},
		pool: {start: 198.51.100.100, end: 198.51.100.199}, grantedMacs: [{start: '`+grantedMAC+`', end: '`+grantedMAC+`'}]}`))
	red.apply(teamManifest("SecurityGroup", "all", "{vmSelector: {}, ipFamilies: [IPv4, IPv6], ingress: [{}]}"))

	victim := blue.create("vm", "lan", grantedMAC, "Always")
	boot(ctx, t, victim, "w1")
	blue.eventually("the IPv6 address", func() error {
		ip, err := k.Address(ctx, "-n blue kport/vm.net", ".status.addresses[1]")
		if err == nil {
			addIPv6(victim.NS(), ip.String())
		}
		return err
	})
	thief := red.create("vm", "lan", routerMAC, "Always")
	finish(ctx, t, thief.Start("w1"))
	atRouter, atThief := captureArrivals(t, router.NS), captureArrivals(t, thief.NS())
	if lease, err := probe.Lease(harness.Context(t, 3*time.Second), thief.NS(), "eth0"); err == nil { // it is a broadcast too
		t.Errorf("the VM with the router's MAC gets the lease %v", lease)
	}
	for _, text := range []string{"198.51.100.1", "2001:db8:1::1"} {
		expectDelivery(t, victim.NS(), netip.MustParseAddr(text), atRouter)
	}
	if frames := atThief.Matching(func(p gopacket.Packet) bool { return p.LinkLayer().LinkFlow().Src().String() == grantedMAC }); len(frames) > 0 {
		t.Errorf("the VM with the router's MAC gets %s", frames[0])
	}
	red.has("the event", func() (string, error) { return k.Sh(ctx, "kubectl -n red get events") }, "not within the grantedMacs of ProviderNetwork lan")
}
