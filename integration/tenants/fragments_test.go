package tenants

import (
	"bytes"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

// Where kvnet check warns of a leak, this test must see it. That shows that it would see one elsewhere.
func TestFragmentsStayWithTheirTenantUnlessCheckWarns(t *testing.T) {
	testenv.Repeat(t, testenv.ImageUserspace, testenv.Short)
	t.Parallel()
	s := newSite(t)
	leaks := s.leaksFragments()
	s.Settle()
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

// Labs ask for the userspace datapath, which accepts its bugs. Here kvnet chooses the datapath, as it does by default.
func TestFragmentsStayWithTheirTenantByDefault(t *testing.T) {
	testenv.Repeat(t, testenv.ImageUserspace, testenv.Short)
	t.Parallel()
	s := newSite(t, "--datapath-type=")
	buggy := s.leaksFragments()
	s.Settle()
	if buggy {
		s.expectFindings([]string{"fragments"}, []string{"warning", "are dropped", "3.5.5", "--datapath-type=netdev"})
		s.expectFindings([]string{"ftp-helper"}, []string{"warning", "corrupt the memory", "--datapath-type=netdev"})
	} else {
		s.expectFindings([]string{"fragments"})
	}
	s.run("IPv4", true, func(s *site) { s.expectLeak(false, sendLargeDatagrams) })
	s.run("IPv6", true, func(s *site) { s.overIPv6().expectLeak(false, sendLargeDatagrams) })
	if !buggy {
		return
	}
	for _, node := range []string{w1, w2} {
		out, err := s.Node(node).Shell(s.Ctx, "ovs-appctl dpctl/ipf-get-status; ovs-appctl bridge/dump-flows br-int")
		s.NoError(err)
		if strings.Count(out, "frags accepted: 0\n") != 2 || strings.Contains(out, "alg=ftp") || !strings.Contains(out, "alg=tftp") {
			t.Errorf("conntrack on %s must get no fragment, and have only the TFTP helper:\n%s", node, out)
		}
	}
}

func (s *site) leaksFragments() bool {
	s.T.Helper()
	leaks, err := s.Node(w1).LeaksFragments(s.Ctx)
	s.NoError(err)
	return leaks
}

// vmPair is two VMs of a tenant on different workers.
type vmPair struct{ client, server *host }

func (p vmPair) service() netip.AddrPort { return netip.AddrPortFrom(p.server.Addr, testsite.UDPPort) }

func (s *site) addVMPair(tenant, from, to string) vmPair {
	s.T.Helper()
	n := s.AddNetwork(tenant, vxlanOnBrInt, testsite.FirstSubnet)
	return vmPair{s.AddVM(tenant, n, from, 11), s.AddVM(tenant, n, to, 12)}
}

// expectLeak checks whether the fragments of one tenant reach another with the same addresses. send fills them with the token,
// and calls otherTraffic while the switches may hold some.
func (s *site) expectLeak(want bool, send func(s *site, p vmPair, token []byte, otherTraffic func())) {
	s.T.Helper()
	red := s.addVMPair("red", w1, w2)
	// A stray fragment keeps its MAC. So it is delivered only if it joins a packet whose receiver is chosen already.
	blue := s.addVMPair("blue", w2, w1)
	harness.ServeUDP(s.T, blue.server.NS, blue.service())
	s.Settle()
	s.ExpectReach(red.client, red.server)
	s.ExpectReach(blue.client, blue.server)

	token := s.NewToken()
	send(s, red, token, func() { s.NoError(probe.AskUDP(s.Within(timeout), blue.client.NS, 0, blue.service())) })
	s.SendMarkers()
	leaked := len(blue.client.Received(token)) + len(blue.server.Received(token))
	s.T.Logf("the other tenant has received %d fragments", leaked)
	if got := leaked > 0; got != want {
		s.T.Errorf("fragments leak: %t, want %t", got, want)
	}
}

// sendLargeDatagrams sends more fragments at once than the 32 packets that the userspace datapath has in a batch.
func sendLargeDatagrams(s *site, p vmPair, token []byte, otherTraffic func()) {
	harness.ServeUDP(s.T, p.server.NS, p.service())
	// The flow gets a response first. A stray fragment of a new flow would be committed, and conntrack would keep it.
	const sourcePort = 4000
	s.NoError(probe.AskUDP(s.Within(timeout), p.client.NS, sourcePort, p.service()))
	var conn net.Conn
	s.NoError(p.client.NS.Do(func() (err error) {
		// A child process of another test holds the closed socket until it has started its program.
		dialer := net.Dialer{LocalAddr: &net.UDPAddr{Port: sourcePort}, Control: probe.ReuseAddress}
		conn, err = dialer.DialContext(s.Ctx, "udp", p.service().String())
		return err
	}))
	defer conn.Close()
	for range 20 {
		_, err := conn.Write(bytes.Repeat(token, 60000/len(token)))
		s.NoError(err)
		otherTraffic()
	}
	s.SendMarkers()
	if !s.leaksFragments() && len(p.server.Received(token)) == 0 {
		s.T.Error("no fragment has reached its own receiver")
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
		s.NoError(p.sendFirstFragment(id, bytes.Repeat(token, length)[:length]))
	}
	// The userspace datapath purges expired fragments if no packet follows soon, so this must not back off.
	for deadline := s.Within(3 * time.Minute); s.expiredFragments(w1) < before+count; time.Sleep(time.Second) {
		if deadline.Err() != nil {
			s.T.Fatal("the fragments do not expire")
		}
		otherTraffic()
	}
}

func (p vmPair) sendFirstFragment(id uint16, data gopacket.Payload) error {
	if p.client.Addr.Is6() {
		ethernet, ip := testsite.Headers6(p.client.Endpoint(), p.server.Endpoint(), layers.IPProtocolIPv6Fragment)
		return p.client.SendLayers(ethernet, ip, &layers.IPv6Fragment{NextHeader: layers.IPProtocolUDP, MoreFragments: true, Identification: uint32(id)}, data)
	}
	ethernet, ip := testsite.Headers(p.client.Endpoint(), p.server.Endpoint(), layers.IPProtocolUDP)
	ip.Id = id
	ip.Flags = layers.IPv4MoreFragments
	return p.client.SendLayers(ethernet, ip, data)
}

var expiryCounter = regexp.MustCompile(`(?:frags expired:|frags purged:|ReasmTimeout) +(\d+)`)

// expiredFragments returns how many fragments the datapath of a node has given up.
func (s *site) expiredFragments(node string) (sum int) {
	s.T.Helper()
	command := "ovs-appctl dpctl/ipf-get-status"
	if ovs.InKernel() {
		command = "nstat --ignore --noupdate"
	}
	out, err := s.Node(node).Shell(s.Ctx, command)
	s.NoError(err)
	for _, match := range expiryCounter.FindAllStringSubmatch(out, -1) {
		n, err := strconv.Atoi(match[1])
		s.NoError(err)
		sum += n
	}
	return sum
}
