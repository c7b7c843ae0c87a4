package testsite

import (
	"bytes"
	"net"
	"net/netip"
	"slices"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// The ports of test traffic.
const (
	TCPPort = 22 // every host serves it
	UDPPort = 5000
)

// Host is a VM or another machine. A host that only stands for an interface has just a name and a capture.
type Host struct {
	*lab.Host
	Name    string
	Capture *probe.Capture
	MAC     net.HardwareAddr
	Addr    netip.Addr
	Service *probe.Service
	V4      *Host // the same host with its IPv4 address, if Addr is of IPv6

	// Only VMs have these.
	Worker   string
	Port     testbed.Object
	Warnings []string
}

// NewHost captures what a machine receives, and serves TCPPort on it.
func (s *Site) NewHost(machine *lab.Host, mac, ip string) *Host {
	s.T.Helper()
	h := s.Watch(machine.Name, machine.NS, "eth0")
	h.Host, h.Addr = machine, netip.MustParseAddr(ip)
	var err error
	h.MAC, err = net.ParseMAC(mac)
	s.NoError(err)
	h.Service = harness.ServeTCP(s.T, h.NS, netip.AddrPortFrom(netip.IPv4Unspecified(), TCPPort))
	s.Services = append(s.Services, h.Service)
	return h
}

// Watch captures what an interface receives until the test ends.
func (s *Site) Watch(name string, ns *netns.NS, intf string) *Host {
	s.T.Helper()
	c, err := probe.StartCapture(ns, intf)
	s.NoError(err)
	s.T.Cleanup(func() { _, _ = c.Stop() }) // it reports an interface that a test took down
	return &Host{Name: name, Capture: c}
}

// WatchUplink captures what a node sends to a segment.
func (s *Site) WatchUplink(node, segment string) *Host {
	s.T.Helper()
	ns, intf := s.SegmentPort(node, segment)
	return s.Watch("uplink "+intf, ns, intf)
}

// Received returns the frames that contain a token, except for ICMP errors that quote it.
func (h *Host) Received(token []byte) []probe.Frame {
	return slices.DeleteFunc(h.Capture.Frames(), func(f probe.Frame) bool {
		if !bytes.Contains(f.Data, token) {
			return true
		}
		packet := f.Packet()
		icmp6, _ := packet.Layer(layers.LayerTypeICMPv6).(*layers.ICMPv6)
		return packet.Layer(layers.LayerTypeICMPv4) != nil || icmp6 != nil && icmp6.TypeCode.Type() < layers.ICMPv6TypeEchoRequest
	})
}

// RunIP runs ip(8) in a host.
func (s *Site) RunIP(h *Host, args ...string) {
	s.T.Helper()
	s.NoError(h.IP(s.Ctx, args...))
}

// Output runs a command in a host.
func (s *Site) Output(h *Host, name string, args ...string) string {
	s.T.Helper()
	out, err := h.Command(s.Ctx, name, args...).CombinedOutput()
	if err != nil {
		s.T.Fatalf("%s %v in %s: %v: %s", name, args, h.Name, err, out)
	}
	return string(out)
}

// HostPrefix returns the prefix that contains only ip.
func HostPrefix(ip netip.Addr) string { return netip.PrefixFrom(ip, ip.BitLen()).String() }

// AddAddress gives a host another address, which it does not choose as a source.
func (s *Site) AddAddress(h *Host, ip netip.Addr) {
	s.T.Helper()
	args := []string{"addr", "add", HostPrefix(ip), "dev", "eth0"}
	if ip.Is6() {
		args = append(args, "nodad", "preferred_lft", "0")
	}
	s.RunIP(h, args...)
}

// AddBehind gives a host addresses that stand for the networks behind it.
func (s *Site) AddBehind(h *Host, addresses ...netip.Addr) {
	s.T.Helper()
	for _, a := range addresses {
		s.RunIP(h, "addr", "add", HostPrefix(a), "dev", "lo")
	}
}
