package securitygroup_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/gopacket/gopacket/layers"

	"kvnet/handlers/internal/handlertest"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/model"
)

// The machines of a network. The first ones are VMs on the worker, one is a VM elsewhere, and
// the last one is no VM.
var (
	vms       = []netip.Addr{netip.MustParseAddr("192.168.10.41"), netip.MustParseAddr("192.168.10.42"), netip.MustParseAddr("192.168.10.43")}
	elsewhere = netip.MustParseAddr("192.168.10.44")
	stranger  = netip.MustParseAddr("192.168.10.45")
	machines  = append(slices.Clone(vms), elsewhere, stranger)
)

// testbed is a worker with the same machines in the network of each bridge. They say nothing but
// what the test sends for them.
type testbed struct {
	*worker
	nics []*nic
	sent uint16 // packets, whose IPv4 identification is their number
}

// nic is the interface of a VM, or of all machines outside of the worker.
type nic struct {
	*probe.Capture
	t       testing.TB
	network int // the index of its bridge
	who     []netip.Addr
	seen    int // frames
}

func newTestbed(w *worker) *testbed {
	c := &testbed{worker: w}
	c.Put(handlertest.Network(model.NetworkVXLAN, "net1", "1000", "192.168.10.0/24"))
	for network, b := range bridges {
		for _, a := range vms {
			c.plugIn(network, b.name, a)
		}
		c.plugIn(network, b.outside, elsewhere, stranger)
	}
	return c
}

func (c *testbed) plugIn(network int, bridge string, who ...netip.Addr) {
	c.T.Helper()
	h := c.plug(bridge, lab.HostConfig{Name: fmt.Sprintf("m%d-%d", network, who[0].As4()[3]), MAC: macOf(network, who[0]).String()})
	capture, err := probe.StartCapture(h.NS, "eth0")
	if err != nil {
		c.T.Fatal(err)
	}
	c.T.Cleanup(func() {
		if _, err := capture.Stop(); err != nil {
			c.T.Error(err)
		}
	})
	c.nics = append(c.nics, &nic{Capture: capture, t: c.T, network: network, who: who})
}

func macOf(network int, a netip.Addr) model.MAC {
	return model.MAC{0xfa, 0x16, 0x3e, 0, 0, byte(0x80*network) + a.As4()[3]}
}

func (c *testbed) at(network int, a netip.Addr) *nic {
	return c.nics[slices.IndexFunc(c.nics, func(s *nic) bool { return s.network == network && slices.Contains(s.who, a) })]
}

// packet is a packet of a connection, and what the oracle says about it.
type packet struct {
	of      connection
	network int
	step    int
	passes  bool
}

// judge sends packets, and compares what becomes of them with what the oracle says.
func (c *testbed) judge(packets []packet) error {
	c.T.Helper()
	first := c.sent + 1
	for _, p := range packets {
		c.sent++
		from := p.of.From
		if fromServer(p.step) {
			from = p.of.To
		}
		c.at(p.network, from).transmit(p.of.frame(p.step, p.network, c.sent))
	}
	arrived := c.arrivals()
	for i, p := range packets {
		if n := arrived[first+uint16(i)]; n > 1 || (n == 1) != p.passes {
			return fmt.Errorf("packet %d of %+v in %s came %d times, want it to pass: %t", p.step+1, p.of, bridges[p.network].network, n, p.passes)
		}
	}
	return nil
}

func (s *nic) transmit(frame []byte, err error) {
	s.t.Helper()
	if err == nil {
		err = s.Send(frame)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// forgetConnections makes the connection tracker empty.
func (c *testbed) forgetConnections() {
	c.T.Helper()
	if _, err := c.node.Appctl(c.T.Context(), "dpctl/flush-conntrack"); err != nil {
		c.T.Fatal(err)
	}
}

// arrivals are the numbers of all packets that have come to whom they are for, since the last
// call. Two frames that everybody gets follow the packets. Open vSwitch may handle the first
// of them together with packets that were sent earlier, but not the second.
func (c *testbed) arrivals() map[uint16]int {
	c.T.Helper()
	out := map[uint16]int{}
	for range 2 {
		ovs.WaitForUpcalls()
		for _, s := range c.nics {
			s.transmit(announcement(macOf(s.network, s.who[0]), s.who[0]))
		}
		for _, s := range c.nics {
			c.collect(s, out)
		}
	}
	return out
}

// collect reads what comes to an interface until it has an announcement of each other one.
func (c *testbed) collect(s *nic, out map[uint16]int) {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), ovs.Patience(20*time.Second))
	defer cancel()
	for missing := len(vms); missing > 0; {
		frames, err := s.After(ctx, s.seen)
		if err != nil {
			c.T.Fatalf("wait for announcements to %v on %s: %v", s.who, bridges[s.network].name, err)
		}
		s.seen += len(frames)
		for _, f := range frames {
			switch binary.BigEndian.Uint16(f.Data[12:]) {
			case uint16(layers.EthernetTypeARP):
				missing--
			case uint16(layers.EthernetTypeIPv4):
				to := model.MAC(f.Data[:6])
				if slices.ContainsFunc(s.who, func(a netip.Addr) bool { return macOf(s.network, a) == to }) {
					out[binary.BigEndian.Uint16(f.Data[18:])]++
				}
			}
		}
	}
}
