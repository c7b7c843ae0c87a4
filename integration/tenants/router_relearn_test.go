package tenants

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
)

// upstreamRelearns leaves the upstream router with the ARP entries that it has after a missed failover.
func upstreamRelearns(s *site, l layoutPair) {
	const formerGateway = "02:00:00:00:de:ad"
	b := s.newBalancer("red", l)
	member := s.addMember(b, w1, 11)
	s.setMembers(b, member)
	public := s.AddVM("public", b.clients, w2, 12)
	ofVM := s.floatingIPOf(b.Tenant, public)
	ofBalancer, _ := s.AddFloatingIP("fip", b.Router, "", b.vip)
	addresses := []netip.Addr{b.SNAT, ofVM, ofBalancer}
	bystander := s.addExternalMachine()
	s.Settle()

	announced := map[netip.Addr]string{}
	for _, ip := range addresses {
		const transmissions = 3
		frames, err := s.Upstream.Capture.Wait(s.Within(timeout), transmissions, probe.IsARP(func(a probe.ARP) bool { return a.SenderIP == ip && a.TargetIP == ip }))
		s.NoError(err)
		last, _ := probe.ParseARP(frames[len(frames)-1].Packet())
		announced[ip] = last.SenderMAC.String()
		// Linux does not verify such an entry while it sends nothing there.
		s.RunIP(s.Upstream, "neigh", "replace", ip.String(), "dev", "eth0", "lladdr", formerGateway, "nud", "stale")
	}
	for _, ip := range addresses {
		harness.Eventually(s.T, 30*time.Second+timeout, "the upstream router's entry", func() error {
			return testsite.Contains(s.Output(s.Upstream, "ip", "neigh", "show", ip.String()), announced[ip])
		})
	}
	isRefresh := probe.IsARP(func(a probe.ARP) bool {
		return a.TargetIP == s.Upstream.Addr && (a.SenderIP == ofVM || a.SenderIP == ofBalancer)
	})
	if frames := bystander.Capture.Matching(isRefresh); len(frames) > 0 {
		s.T.Errorf("another host gets the requests too: %s", frames)
	}
	s.ExpectConnection(s.Upstream, ofVM, public, s.Upstream.Addr)
	s.ExpectConnection(s.Upstream, ofBalancer, member, s.Upstream.Addr)
	s.ExpectSNAT(member, b.Router)
}

// silentFixedAddress adds a floating IP for a machine inside a VM that only listens.
func silentFixedAddress(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	hypervisor := s.AddVM("hyper", red.First, w2, 11, testsite.Allowed(pairPrefix(red.First.Address(100))))
	nested := s.addNested(hypervisor, red.First, s.NewMAC(), 100)
	s.UpdatePort(hypervisor, allowedMACs(nested.MAC))
	s.Settle()
	floating, _ := s.AddFloatingIP("fip", red.Router, hypervisor.Name, nested.Addr)
	s.ExpectConnection(s.Upstream, floating, nested, s.Upstream.Addr)
	requests, err := hypervisor.Capture.Wait(s.Within(timeout), 1, probe.IsARP(func(a probe.ARP) bool { return a.TargetIP == nested.Addr }))
	s.NoError(err)
	if to := requests[0].Packet().LinkLayer().LinkFlow().Dst(); to.String() != "ff:ff:ff:ff:ff:ff" {
		s.T.Errorf("the first request goes to %s, which the machine does not receive", to)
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
	vm := s.AddVM("vm", red.First, w2, 11, testsite.Allowed(red.First.Prefix()))
	client := s.AddVM("client", red.Second, w1, 21)
	var batch strings.Builder
	for i := range count {
		fmt.Fprintf(&batch, "address add %s dev eth0\n", testsite.HostPrefix(red.First.Address(first+i)))
	}
	s.NoError(vm.Batch(s.Ctx, batch.String()))
	s.Settle()
	for i := range count {
		s.NoError(probe.Ping(s.Within(timeout), client.NS, red.First.Address(first+i)))
	}
	s.Settle()
	for i := range count {
		to := red.First.Address(first + i)
		s.expectArrival("one datagram to "+to.String(), s.NewDatagram(client, endpoint{MAC: red.MAC, IP: to}), vm)
	}
}
