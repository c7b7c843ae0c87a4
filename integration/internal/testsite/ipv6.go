package testsite

import (
	"errors"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

// Destinations in IPv6.
var (
	InternetIP6 = IPv6Of(netip.MustParseAddr(lab.InternetIP))
	AllNodes    = Endpoint{MAC: net.HardwareAddr{0x33, 0x33, 0, 0, 0, 1}, IP: netip.IPv6LinkLocalAllNodes()}
)

// IPv6Of returns the IPv6 address that goes with a.b.c.d. Each /24 has a /64, and each /16 a /48.
func IPv6Of(ip netip.Addr) netip.Addr {
	b := ip.As4()
	return netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, b[0], b[1], 0, b[2], 12: b[0], b[1], b[2], b[3]})
}

// UseIPv6 makes the site's later networks dual-stack, and its tests use IPv6: Network.Address, Host.Addr and the VIPs are
// IPv6 addresses, and the stock security groups allow both families.
func (s *Site) UseIPv6() {
	s.T.Helper()
	s.IPv6, s.Upstream = true, s.WithIPv6(s.Upstream, netip.Addr{})
	s.AddBehind(s.Upstream, InternetIP6)
	s.SetIPv6Option(s.Upstream, "icmp/ratelimit", "0")
	external := testbed.External.Body()
	maps.Copy(external, testbed.Object{"cidr6": netip.PrefixFrom(s.Upstream.Addr, 64).Masked(), "gatewayIp6": s.Upstream.Addr, "ipv6Mode": model.ModeExternal})
	s.Send(http.MethodPut, server.ObjectPath("network", "external"), external)
	for id, directions := range map[string][]string{AllowAll: {"ingress", "egress"}, EgressOnly: {"egress"}, IngressOnly: {"ingress"}} {
		var rules []testbed.Object
		for _, d := range directions {
			rules = append(rules, testbed.Object{"direction": d}, testbed.Object{"direction": d, "etherType": "IPv6"})
		}
		s.Send(http.MethodPut, server.ObjectPath("security-group", id), testbed.GroupBody(id, rules...))
	}
}

// SetIPv6Option sets a sysctl of net.ipv6 in a host.
func (s *Site) SetIPv6Option(h *Host, name, value string) {
	s.T.Helper()
	s.NoError(h.Do(func() error { return os.WriteFile("/proc/sys/net/ipv6/"+name, []byte(value), 0o600) }))
}

// LinkLocal returns the link-local address that follows from the MAC.
func (h *Host) LinkLocal() netip.Addr { return model.WithMAC(model.LinkLocal, model.MAC(h.MAC)) }

// WithIPv6 configures a host statically, and returns it with its IPv6 address and service. The gateway may be invalid.
func (s *Site) WithIPv6(h *Host, gateway netip.Addr) *Host {
	s.T.Helper()
	s.SetIPv6Option(h, "conf/eth0/accept_ra", "0")
	commands := "addr replace " + h.LinkLocal().String() + "/64 dev eth0 nodad\naddr add " + IPv6Of(h.Addr).String() + "/64 dev eth0 nodad\n"
	if gateway.IsValid() {
		commands += "route replace default via " + gateway.String() + "\n"
	}
	s.NoError(h.Batch(s.Ctx, commands))
	return s.ServingIPv6(h, IPv6Of(h.Addr))
}

// ServingIPv6 returns a host with an IPv6 address that it has, and a service for that family.
func (s *Site) ServingIPv6(h *Host, ip netip.Addr) *Host {
	s.T.Helper()
	twin := *h
	twin.Addr, twin.V4 = ip, h
	twin.Service = harness.ServeTCP(s.T, h.NS, netip.AddrPortFrom(netip.IPv6Unspecified(), TCPPort))
	s.Services = append(s.Services, twin.Service)
	return &twin
}

// RouteExternal6 routes a tenant's IPv6 prefixes, in kvnet and in the upstream router, and returns the warnings.
func (s *Site) RouteExternal6(t *Tenant) []string {
	s.T.Helper()
	t.Routed6 = true
	for _, n := range []*Network{t.First, t.Second} {
		route := []string{n.Prefix(), "via", IPv6Of(t.SNAT).String()}
		s.RunIP(s.Upstream, append([]string{"route", "replace"}, route...)...)
		s.T.Cleanup(func() { _ = s.Upstream.IP(s.Ctx, append([]string{"route", "del"}, route...)...) }) // it may have been replaced
	}
	return s.UpdateRouter(t, nil)
}

// Message6 is an ICMPv6 message. The payload of a sender follows it as an option that receivers skip.
type Message6 struct {
	From, To Endpoint
	Kind     uint8
	Body     []byte
}

// Serialize returns the message with its checksum.
func (m Message6) Serialize(payload []byte) []byte {
	const experimentalOption = 253 // RFC 4727
	option := make([]byte, (len(payload)+9)/8*8)
	option[0], option[1] = experimentalOption, byte(len(option)/8)
	copy(option[2:], payload)
	_, ip := Headers6(m.From, m.To, layers.IPProtocolICMPv6)
	icmp, buffer := &layers.ICMPv6{TypeCode: layers.CreateICMPv6TypeCode(m.Kind, 0)}, gopacket.NewSerializeBuffer()
	if err := errors.Join(icmp.SetNetworkLayerForChecksum(ip), gopacket.SerializeLayers(buffer,
		gopacket.SerializeOptions{ComputeChecksums: true}, icmp, gopacket.Payload(m.Body), gopacket.Payload(option))); err != nil {
		panic(err)
	}
	return buffer.Bytes()
}

// SendIPv6 sends a packet whose first header after the fixed one is next.
func (h *Host) SendIPv6(from, to Endpoint, next layers.IPProtocol, data []byte) error {
	ethernet, ip := Headers6(from, to, next)
	return h.SendLayers(ethernet, ip, gopacket.Payload(data))
}

// ICMP6 sends an ICMPv6 message.
func (h *Host) ICMP6(m Message6) Sender {
	return func(payload []byte) error {
		return h.SendIPv6(m.From, m.To, layers.IPProtocolICMPv6, m.Serialize(payload))
	}
}

// Advertisement tells all nodes the MAC of a target.
func Advertisement(from, target Endpoint) Message6 {
	const override, targetLinkAddress = 0x20, 2
	body := append(append([]byte{override, 0, 0, 0}, target.IP.AsSlice()...), targetLinkAddress, 1)
	return Message6{From: from, To: AllNodes, Kind: layers.ICMPv6TypeNeighborAdvertisement, Body: append(body, target.MAC...)}
}

// Advertise sends an unsolicited neighbour advertisement.
func (h *Host) Advertise(from, target Endpoint) Sender { return h.ICMP6(Advertisement(from, target)) }
