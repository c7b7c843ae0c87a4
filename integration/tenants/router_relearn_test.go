package tenants

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/probe"
)

// upstreamRelearns leaves the upstream router with the ARP entries that it has after a missed failover.
func upstreamRelearns(s *site, l layoutPair) {
	const formerGateway = "02:00:00:00:de:ad"
	b := s.newBalancer("red", l)
	member := s.addMember(b, w1, 11)
	s.setMembers(b, member)
	public := s.addVM("public", b.clients, w2, 12)
	ofVM := s.floatingIPOf(b.tenant, public)
	ofBalancer, _ := s.addFloatingIP("fip", b.router, "", b.vip)
	addresses := []netip.Addr{b.snat, ofVM, ofBalancer}
	bystander := s.addExternalMachine()
	s.settle()

	announced := map[netip.Addr]string{}
	for _, ip := range addresses {
		const transmissions = 3
		frames, err := s.ext.capture.Wait(s.within(timeout), transmissions, probe.IsARP(func(a probe.ARP) bool { return a.SenderIP == ip && a.TargetIP == ip }))
		s.must(err)
		last, _ := probe.ParseARP(frames[len(frames)-1].Packet())
		announced[ip] = last.SenderMAC.String()
		// Linux does not verify such an entry while it sends nothing there.
		s.ip(s.ext, "neigh", "replace", ip.String(), "dev", "eth0", "lladdr", formerGateway, "nud", "stale")
	}
	for _, ip := range addresses {
		harness.Eventually(s.t, 30*time.Second+timeout, "the upstream router's entry", func() error {
			return containsAll(s.output(s.ext, "ip", "neigh", "show", ip.String()), announced[ip])
		})
	}
	isRefresh := probe.IsARP(func(a probe.ARP) bool {
		return a.TargetIP == s.ext.ip && (a.SenderIP == ofVM || a.SenderIP == ofBalancer)
	})
	if frames := bystander.capture.Matching(isRefresh); len(frames) > 0 {
		s.t.Errorf("another host gets the requests too: %s", frames)
	}
	s.expectConnection(s.ext, ofVM, public, s.ext.ip)
	s.expectConnection(s.ext, ofBalancer, member, s.ext.ip)
	s.expectSNAT(member, b.router)
}

// silentFixedAddress adds a floating IP for a machine inside a VM that only listens.
func silentFixedAddress(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	hypervisor := s.addVM("hyper", red.first, w2, 11, allowed(pairPrefix(red.first.address(100))))
	nested := s.addNested(hypervisor, red.first, s.newMAC(), 100)
	s.updatePort(hypervisor, allowedMACs(nested.mac))
	s.settle()
	floating, _ := s.addFloatingIP("fip", red.router, hypervisor.name, nested.ip)
	s.expectConnection(s.ext, floating, nested, s.ext.ip)
	requests, err := hypervisor.capture.Wait(s.within(timeout), 1, probe.IsARP(func(a probe.ARP) bool { return a.TargetIP == nested.ip }))
	s.must(err)
	if to := requests[0].Packet().LinkLayer().LinkFlow().Dst(); to.String() != "ff:ff:ff:ff:ff:ff" {
		s.t.Errorf("the first request goes to %s, which the machine does not receive", to)
	}
}

// manyAddresses has a client of another network use each of a VM's addresses in turn.
func manyAddresses(s *site, l layoutPair) {
	const first = 50
	count := 200
	if testing.Short() {
		count = 40
	}
	red := s.addMixedTenant("red", l)
	vm := s.addVM("vm", red.first, w2, 11, allowed(red.first.prefix()))
	client := s.addVM("client", red.second, w1, 21)
	var batch strings.Builder
	for i := range count {
		fmt.Fprintf(&batch, "address add %s dev eth0\n", hostPrefix(red.first.address(first+i)))
	}
	s.must(vm.Batch(s.ctx, batch.String()))
	s.settle()
	for i := range count {
		s.must(probe.Ping(s.within(timeout), client.NS, red.first.address(first+i)))
	}
	s.settle()
	for i := range count {
		to := red.first.address(first + i)
		s.expectArrival("one datagram to "+to.String(), s.newDatagram(client, endpoint{red.mac, to}), vm)
	}
}
