package tenants

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
)

const (
	tcpPort = 22 // every host serves it
	udpPort = 5000
)

var (
	broadcastMAC = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	broadcastIP  = netip.MustParseAddr("255.255.255.255")
	multicastMAC = net.HardwareAddr{0x01, 0x00, 0x5e, 0x01, 0x01, 0x01}
	multicastIP  = netip.MustParseAddr("239.1.1.1")
)

// host is a VM or another machine. A host that only stands for an interface has just a name and a capture.
type host struct {
	*lab.Host
	name    string
	capture *probe.Capture
	mac     net.HardwareAddr
	ip      netip.Addr
	service *probe.Service
	v4      *host // the same host with its IPv4 address, if ip is of IPv6

	// Only VMs have these.
	worker   string
	port     object
	warnings []string
}

type hosts = []*host

func (s *site) newHost(machine *lab.Host, mac, ip string) *host {
	s.t.Helper()
	h := s.watch(machine.Name, machine.NS, "eth0")
	h.Host, h.ip = machine, netip.MustParseAddr(ip)
	var err error
	h.mac, err = net.ParseMAC(mac)
	s.must(err)
	h.service = harness.ServeTCP(s.t, h.NS, netip.AddrPortFrom(netip.IPv4Unspecified(), tcpPort))
	s.services = append(s.services, h.service)
	return h
}

// watch captures what an interface receives until the test ends.
func (s *site) watch(name string, ns *netns.NS, intf string) *host {
	s.t.Helper()
	c, err := probe.StartCapture(ns, intf)
	s.must(err)
	s.t.Cleanup(func() { _, _ = c.Stop() }) // it reports an interface that a test took down
	return &host{name: name, capture: c}
}

// watchUplink captures what a node sends to a segment.
func (s *site) watchUplink(node, segment string) *host {
	s.t.Helper()
	ns, intf := s.SegmentPort(node, segment)
	return s.watch("uplink "+intf, ns, intf)
}

// received returns the frames that contain a token, except for ICMP errors that quote it.
func (h *host) received(token []byte) []probe.Frame {
	return slices.DeleteFunc(h.capture.Frames(), func(f probe.Frame) bool {
		if !bytes.Contains(f.Data, token) {
			return true
		}
		packet := f.Packet()
		icmp6, _ := packet.Layer(layers.LayerTypeICMPv6).(*layers.ICMPv6)
		return packet.Layer(layers.LayerTypeICMPv4) != nil || icmp6 != nil && icmp6.TypeCode.Type() < layers.ICMPv6TypeEchoRequest
	})
}

// sender sends one packet that carries the payload.
type sender func(payload []byte) error

func (h *host) sendLayers(l ...gopacket.SerializableLayer) error {
	frame, err := probe.Serialize(l...)
	if err != nil {
		return err
	}
	return h.capture.Send(frame)
}

// endpoint is the source or destination of a frame.
type endpoint struct {
	mac net.HardwareAddr
	ip  netip.Addr
}

func (h *host) endpoint() endpoint { return endpoint{h.mac, h.ip} }

var (
	broadcast = endpoint{broadcastMAC, broadcastIP}
	multicast = endpoint{multicastMAC, multicastIP}
)

func headers(from, to endpoint, protocol layers.IPProtocol) (*layers.Ethernet, *layers.IPv4) {
	return &layers.Ethernet{SrcMAC: from.mac, DstMAC: to.mac, EthernetType: layers.EthernetTypeIPv4},
		&layers.IPv4{Version: 4, TTL: 255, Protocol: protocol, SrcIP: from.ip.AsSlice(), DstIP: to.ip.AsSlice()}
}

func headers6(from, to endpoint, next layers.IPProtocol) (*layers.Ethernet, *layers.IPv6) {
	return &layers.Ethernet{SrcMAC: from.mac, DstMAC: to.mac, EthernetType: layers.EthernetTypeIPv6},
		&layers.IPv6{Version: 6, HopLimit: 255, NextHeader: next, SrcIP: from.ip.AsSlice(), DstIP: to.ip.AsSlice()}
}

func (h *host) sendUDP(from, to endpoint, srcPort, dstPort layers.UDPPort, payload []byte) error {
	return datagram{from: h, to: to, srcPort: uint16(srcPort), dstPort: uint16(dstPort), ttl: 255}.sendAs(from, payload)
}

// udpAs sends UDP with any source. Its source port differs from udpPort, so that no datagram is the
// reply to another.
func (h *host) udpAs(from, to endpoint) sender {
	return func(payload []byte) error { return h.sendUDP(from, to, 40000, udpPort, payload) }
}

func (h *host) udpTo(to endpoint) sender { return h.udpAs(h.endpoint(), to) }

// arpAs broadcasts an ARP request with any sender. The payload follows it as padding.
func (h *host) arpAs(from endpoint, target netip.Addr) sender {
	return func(payload []byte) error {
		return h.sendLayers(
			&layers.Ethernet{SrcMAC: h.mac, DstMAC: broadcastMAC, EthernetType: layers.EthernetTypeARP},
			&layers.ARP{
				AddrType: layers.LinkTypeEthernet, Protocol: layers.EthernetTypeIPv4, Operation: layers.ARPRequest,
				SourceHwAddress: from.mac, SourceProtAddress: from.ip.AsSlice(), DstHwAddress: make([]byte, 6), DstProtAddress: target.AsSlice(),
			}, gopacket.Payload(payload))
	}
}

// gratuitousARP announces an address. For IPv6 it is an unsolicited neighbour advertisement.
func (h *host) gratuitousARP(ip netip.Addr) sender {
	if ip.Is6() {
		return h.advertise(endpoint{h.mac, ip}, endpoint{h.mac, ip})
	}
	return h.arpAs(endpoint{h.mac, ip}, ip)
}

func (s *site) newToken() []byte { return fmt.Appendf(nil, "<token %d>", s.next()) }

// expectDelivery sends a packet until one arrives at all of want. That one must arrive once, and
// none may arrive at any of not.
func (s *site) expectDelivery(what string, send sender, want, not hosts) {
	s.t.Helper()
	series := s.newToken()
	defer func() { // also if it never arrives
		s.t.Helper()
		for _, h := range not {
			if frames := h.received(series); len(frames) > 0 {
				s.t.Errorf("%s: %s got %d frames, want none", what, h.name, len(frames))
			}
		}
	}()
	var payload []byte
	attempts := 0
	s.eventually(what, func() error {
		attempts++
		payload = fmt.Appendf(nil, "%s attempt %d.", series, attempts)
		s.must(send(payload))
		s.sendMarkers()
		var missing []string
		for _, h := range want {
			if len(h.received(payload)) == 0 {
				missing = append(missing, h.name)
			}
		}
		if len(missing) > 0 {
			return fmt.Errorf("it does not arrive at %v", missing)
		}
		return nil
	})
	for _, h := range want {
		if n := len(h.received(payload)); n != 1 {
			s.t.Errorf("%s: %s got %d copies, want 1", what, h.name, n)
		}
	}
}

// expectDrop sends a packet that may arrive at none of the hosts. It sends twice, because a first
// packet may be lost to address resolution, and a second one takes a cached flow.
func (s *site) expectDrop(what string, send sender, not ...*host) {
	s.t.Helper()
	s.expectDelivery(what, func(payload []byte) error {
		err := send(payload)
		s.sendMarkers()
		return errors.Join(err, send(payload))
	}, nil, not)
}

// expectConnection waits until a TCP connection to an address ends at the given host, which must see
// the client as source.
func (s *site) expectConnection(from *host, address netip.Addr, to *host, source netip.Addr) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("%s connects to %s at %s", from.name, to.name, address), func() error {
		ctx, cancel := context.WithTimeout(s.ctx, ovs.Patience(time.Second))
		defer cancel()
		before := len(to.service.Peers())
		seen, err := probe.AskTCP(ctx, from.NS, 0, netip.AddrPortFrom(address, tcpPort))
		switch {
		case err != nil:
			return err
		case !slices.Contains(to.service.Peers()[before:], seen):
			s.t.Errorf("%s connects to %s, and a host other than %s accepts", from.name, address, to.name)
		case seen.Addr() != source:
			s.t.Errorf("%s sees %s as %s, want %s", to.name, from.name, seen.Addr(), source)
		}
		return nil
	})
}

// expectReach is expectConnection without NAT.
func (s *site) expectReach(from, to *host) {
	s.t.Helper()
	s.expectConnection(from, to.ip, to, from.ip)
}

func (s *site) expectSNAT(vm *host, r *router) {
	s.t.Helper()
	s.expectConnection(vm, netip.MustParseAddr(lab.InternetIP), s.ext, r.snat)
}

func (s *site) expectNoConnection(from *host, address netip.Addr) {
	s.t.Helper()
	connected, err := probe.ConnectsBefore(from.NS, netip.AddrPortFrom(address, tcpPort), func() {
		s.sendMarkers() // for ARP
		s.sendMarkers()
	})
	s.must(err)
	if connected {
		s.t.Errorf("%s connects to %s, want no connection", from.name, address)
	}
}

// ip runs ip(8) in a host.
func (s *site) ip(h *host, args ...string) {
	s.t.Helper()
	s.must(h.IP(s.ctx, args...))
}

// output runs a command in a host.
func (s *site) output(h *host, name string, args ...string) string {
	s.t.Helper()
	out, err := h.Command(s.ctx, name, args...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s %v in %s: %v: %s", name, args, h.name, err, out)
	}
	return string(out)
}
