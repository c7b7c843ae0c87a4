package agent

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

const encryptTunnels = "--encrypt-tunnels"

func needWireGuard(t testing.TB) {
	t.Helper()
	testenv.Need(t, testenv.KernelDatapath)
}

// newEncryptedSite has two workers at the step require, and a tenant.
func newEncryptedSite(t *testing.T) (*site, tenant, *cables) {
	t.Helper()
	s := newWireGuardSite(t, lab.BareConfig{Workers: 2}, encryptTunnels)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	s.waitEncryption(model.EncryptionRequire, 0)
	return s, s.addTenant(1), s.watchCables()
}

func newWireGuardSite(t testing.TB, nodes lab.BareConfig, flags ...string) *site {
	t.Helper()
	needWireGuard(t)
	s := newSite(t, nodes, 1, append([]string{agentListen, tlsOnly}, flags...)...)
	s.useStrictReversePathFilters()
	return s
}

func (s *site) useStrictReversePathFilters() {
	for _, node := range s.Nodes() {
		s.Shell(node, "echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter")
	}
}

// setEncryption restarts the servers, one at a time, with or without the flag.
func (s *site) setEncryption(on bool) {
	s.T.Helper()
	for _, m := range s.Servers {
		m.Args = slices.DeleteFunc(slices.Clone(m.Args), func(arg string) bool { return arg == encryptTunnels })
		if on {
			m.Args = append(m.Args, encryptTunnels)
		}
		s.NoError(m.Stop())
		s.NoError(m.Start(s.Ctx))
	}
}

// waitEncryption waits until the leader's metrics show a step, and a number of nodes that are not at the goal.
func (s *site) waitEncryption(step model.EncryptionStep, pending int) {
	s.T.Helper()
	s.Eventually(fmt.Sprintf("the step %s with %d pending nodes", step, pending), func() (err error) {
		time.Sleep(500 * time.Millisecond) // agents have followed the last step down by then
		for _, m := range s.Servers {
			at, leads, stepErr := m.Metric(s.Ctx, "kvnet_encryption_step")
			late, _, pendingErr := m.Metric(s.Ctx, "kvnet_encryption_pending_nodes")
			if leads && pendingErr == nil && at == float64(step) && late == float64(pending) {
				return nil
			}
			err = errors.Join(err, stepErr, pendingErr, fmt.Errorf("%s: step %v, %v nodes", m.Name, at, late))
		}
		return err
	})
}

func (s *site) setDataIP(node, address string) {
	s.T.Helper()
	body := s.NodeBody()
	for i, n := range body.Nodes {
		if n.Hostname == node {
			body.Nodes = body.Nodes[i : i+1]
			break
		}
	}
	body.Nodes[0].DataIP = address
	s.Must(s.Ctx, http.MethodPut, server.NodePath, body)
}

// cables judges encryption only by what passes between the hosts.
type cables struct {
	s      *site
	fabric *netns.NS
}

// cableRules count the frames on all cables. An ICMP error quotes a packet, and key 0 has only BFD and probes.
// Apart from WireGuard, the network for tunnels carries no unicast but neighbour discovery.
const cableRules = `table bridge cables {
	counter encrypted {}
	counter readable {}
	counter bfd {}
	chain count {
		type filter hook prerouting priority -300
		ip frag-off & 0x1fff != 0 accept
		frag frag-off != 0 accept
		icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept
		icmpv6 type destination-unreachable @th,400,16 8186 accept
		udp dport 8186 counter name encrypted accept
		ip protocol icmp @th,240,16 8186 accept
		udp dport { 4789, 6081 } @th,96,24 0 counter name bfd accept
		udp dport { 4789, 6081 } counter name readable accept
		ip daddr 10.0.0.0/24 counter name readable
		ip6 daddr 2001:db8:f1::/64 counter name readable
	}
}`

func (s *site) watchCables() *cables {
	s.T.Helper()
	c := &cables{s: s}
	c.fabric, _ = s.Bare.Bare.Flat().Underlay(w1)
	c.nft(cableRules)
	return c
}

func (c *cables) nft(commands string) string {
	c.s.T.Helper()
	out, err := c.fabric.Command(c.s.Ctx, "nft", commands).CombinedOutput()
	if err != nil {
		c.s.T.Fatalf("nft %s: %v: %s", commands, err, out)
	}
	return string(out)
}

// take reads and resets a counter.
func (c *cables) take(counter string) (frames int) {
	c.s.T.Helper()
	_, text, _ := strings.Cut(c.nft("reset counter bridge cables "+counter), "packets")
	_, err := fmt.Sscan(text, &frames)
	c.s.NoError(err)
	return frames
}

func (c *cables) reset() { c.nft("reset counters table bridge cables") }

// expectEncrypted judges the frames since its last call.
func (c *cables) expectEncrypted(when string) {
	c.s.T.Helper()
	encrypted := c.take("encrypted")
	readable := c.take("readable") + c.take("bfd")
	c.s.T.Logf("%s: %d encrypted and %d readable frames", when, encrypted, readable)
	if encrypted == 0 || readable > 0 {
		c.s.T.Errorf("%s, the tunnels are not encrypted", when)
	}
}

// wiretap reads a VM's datagram from its node's cable, and replays it into the cable of the receiver's node.
type wiretap struct {
	s                *site
	from, to         *netns.NS
	fromNode, toNode string
	destination      netip.AddrPort
	// recorded is the last frame that could be read.
	recorded []byte
}

// expect checks that the datagram can be both read and forged, or neither. Its first call must be in plaintext.
func (w *wiretap) expect(plaintext bool) {
	s := w.s
	s.T.Helper()
	const (
		secret = "a tenant's secret"
		forged = "a forged datagram" // of the same length
	)
	underlay := s.Bare.Bare.Flat().Underlay
	receiver := s.listenUDP(w.to, w.destination)
	defer receiver.Close()
	// exchange sends the secret, and returns what arrives before it.
	exchange := func() (before []string) {
		w.send(secret)
		s.NoError(receiver.SetReadDeadline(time.Now().Add(timeout)))
		for buffer := make([]byte, 100); ; {
			n, err := receiver.Read(buffer)
			s.NoError(err)
			if string(buffer[:n]) == secret {
				return before
			}
			before = append(before, string(buffer[:n]))
		}
	}

	cable, err := probe.StartCapture(underlay(w.fromNode))
	s.NoError(err)
	exchange()
	_, err = cable.Stop()
	s.NoError(err)
	read := cable.Matching(func(p gopacket.Packet) bool { return bytes.Contains(p.Data(), []byte(secret)) })
	if (len(read) > 0) != plaintext {
		s.T.Fatalf("%d frames to %s are readable; plaintext is expected: %t", len(read), w.destination, plaintext)
	}
	if plaintext {
		w.recorded = read[0].Data
	}

	frame := w.withOuterChecksum(bytes.Replace(w.recorded, []byte(secret), []byte(forged), 1))
	fabric, port := underlay(w.toNode)
	s.NoError(probe.SendFrame(fabric, port, frame))
	ovs.WaitForUpcalls()
	if arrived := slices.Contains(exchange(), forged); arrived != plaintext {
		s.T.Errorf("a forged frame arrives at %s: %t, want %t", w.destination, arrived, plaintext)
	}
}

// withOuterChecksum returns a tunnel's frame with a valid UDP checksum.
func (w *wiretap) withOuterChecksum(frame []byte) []byte {
	p := gopacket.NewPacket(frame, layers.LayerTypeEthernet, gopacket.Default)
	ethernet, ip, udp := p.LinkLayer().(*layers.Ethernet), p.NetworkLayer(), p.TransportLayer().(*layers.UDP)
	w.s.NoError(udp.SetNetworkLayerForChecksum(ip))
	frame, err := probe.Serialize(ethernet, ip.(gopacket.SerializableLayer), udp, gopacket.Payload(udp.Payload))
	w.s.NoError(err)
	return frame
}

// send leaves out the checksum, so that the datagram stays valid with another text.
func (w *wiretap) send(text string) {
	w.s.T.Helper()
	w.s.NoError(w.from.Do(func() error {
		fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		to := &syscall.SockaddrInet4{Addr: w.destination.Addr().As4(), Port: int(w.destination.Port())}
		return errors.Join(syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_NO_CHECK, 1), syscall.Sendto(fd, []byte(text), 0, to), syscall.Close(fd))
	}))
}

func (s *site) wiretap(t tenant) *wiretap {
	return &wiretap{s: s, from: t.vm1.NS, to: t.vm2.NS, fromNode: w1, toNode: w2, destination: netip.AddrPortFrom(vm2IP, 9)}
}
