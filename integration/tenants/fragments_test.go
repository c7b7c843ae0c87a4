package tenants

import (
	"bytes"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
)

// Where kvnet check warns of a leak, this test must see it. That shows that it would see one elsewhere.
func TestFragmentsStayWithTheirTenantUnlessCheckWarns(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	leaks := s.leaksFragments()
	s.settle()
	if leaks {
		s.expectFindings([]string{"fragments"}, []string{"warning", "another tenant"})
	} else {
		s.expectFindings([]string{"fragments"})
	}
	runCases := func(s *site) {
		s.run("large datagrams", true, func(s *site) { s.expectLeak(leaks, sendLargeDatagrams) })
		s.run("expired fragments", !leaks, func(s *site) { s.expectLeak(leaks, letFragmentsExpire) })
	}
	s.run("IPv4", true, runCases)
	s.run("IPv6", !leaks, func(s *site) { runCases(s.overIPv6()) })
}

func (s *site) leaksFragments() bool {
	s.t.Helper()
	leaks, err := s.Node(w1).LeaksFragments(s.ctx)
	s.must(err)
	return leaks
}

// vmPair is two VMs of a tenant on different workers.
type vmPair struct{ client, server *host }

func (p vmPair) service() netip.AddrPort { return netip.AddrPortFrom(p.server.ip, udpPort) }

func (s *site) addVMPair(tenant, from, to string) vmPair {
	s.t.Helper()
	n := s.addNetwork(tenant, vxlanOnBrInt, firstSubnet)
	return vmPair{s.addVM(tenant, n, from, 11), s.addVM(tenant, n, to, 12)}
}

// expectLeak checks whether the fragments of one tenant reach another with the same addresses. send fills them with the token,
// and calls otherTraffic while the switches may hold some.
func (s *site) expectLeak(want bool, send func(s *site, p vmPair, token []byte, otherTraffic func())) {
	s.t.Helper()
	red := s.addVMPair("red", w1, w2)
	// A stray fragment keeps its MAC. So it is delivered only if it joins a packet whose receiver is chosen already.
	blue := s.addVMPair("blue", w2, w1)
	harness.ServeUDP(s.t, blue.server.NS, blue.service())
	s.settle()
	s.expectReach(red.client, red.server)
	s.expectReach(blue.client, blue.server)

	token := s.newToken()
	send(s, red, token, func() { s.must(probe.AskUDP(s.within(timeout), blue.client.NS, 0, blue.service())) })
	s.sendMarkers()
	leaked := len(blue.client.received(token)) + len(blue.server.received(token))
	s.t.Logf("the other tenant has received %d fragments", leaked)
	if got := leaked > 0; got != want {
		s.t.Errorf("fragments leak: %t, want %t", got, want)
	}
}

// sendLargeDatagrams sends more fragments at once than the 32 packets that the userspace datapath has in a batch.
func sendLargeDatagrams(s *site, p vmPair, token []byte, otherTraffic func()) {
	harness.ServeUDP(s.t, p.server.NS, p.service())
	// The flow gets a response first. A stray fragment of a new flow would be committed, and conntrack would keep it.
	const sourcePort = 4000
	s.must(probe.AskUDP(s.within(timeout), p.client.NS, sourcePort, p.service()))
	var conn net.Conn
	s.must(p.client.NS.Do(func() (err error) {
		conn, err = net.DialUDP("udp", &net.UDPAddr{Port: sourcePort}, net.UDPAddrFromAddrPort(p.service()))
		return err
	}))
	defer conn.Close()
	for range 20 {
		_, err := conn.Write(bytes.Repeat(token, 60000/len(token)))
		s.must(err)
		otherTraffic()
	}
	s.sendMarkers()
	if !s.leaksFragments() && len(p.server.received(token)) == 0 {
		s.t.Error("no fragment has reached its own receiver")
	}
}

// letFragmentsExpire sends datagrams whose later fragments are lost, and waits until the switch has given them up.
func letFragmentsExpire(s *site, p vmPair, token []byte, otherTraffic func()) {
	const (
		count  = 16
		length = 1280 // the userspace datapath does not keep short fragments
	)
	before := s.expiredFragments(w1)
	for id := range uint16(count) {
		s.must(p.sendFirstFragment(id, bytes.Repeat(token, length)[:length]))
	}
	// The userspace datapath purges expired fragments if no packet follows soon, so this must not back off.
	for deadline := s.within(3 * time.Minute); s.expiredFragments(w1) < before+count; time.Sleep(time.Second) {
		if deadline.Err() != nil {
			s.t.Fatal("the fragments do not expire")
		}
		otherTraffic()
	}
}

func (p vmPair) sendFirstFragment(id uint16, data gopacket.Payload) error {
	if p.client.ip.Is6() {
		ethernet, ip := headers6(p.client.endpoint(), p.server.endpoint(), layers.IPProtocolIPv6Fragment)
		return p.client.sendLayers(ethernet, ip, &layers.IPv6Fragment{NextHeader: layers.IPProtocolUDP, MoreFragments: true, Identification: uint32(id)}, data)
	}
	ethernet, ip := headers(p.client.endpoint(), p.server.endpoint(), layers.IPProtocolUDP)
	ip.Id = id
	ip.Flags = layers.IPv4MoreFragments
	return p.client.sendLayers(ethernet, ip, data)
}

var expiryCounter = regexp.MustCompile(`(?:frags expired:|frags purged:|ReasmTimeout) +(\d+)`)

// expiredFragments returns how many fragments the datapath of a node has given up.
func (s *site) expiredFragments(node string) (sum int) {
	s.t.Helper()
	command := "ovs-appctl dpctl/ipf-get-status"
	if ovs.InKernel() {
		command = "nstat --ignore --noupdate"
	}
	out, err := s.Node(node).Shell(s.ctx, command)
	s.must(err)
	for _, match := range expiryCounter.FindAllStringSubmatch(out, -1) {
		n, err := strconv.Atoi(match[1])
		s.must(err)
		sum += n
	}
	return sum
}
