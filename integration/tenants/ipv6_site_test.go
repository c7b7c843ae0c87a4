package tenants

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

var (
	internetIP6 = ipv6Of(netip.MustParseAddr(lab.InternetIP))
	allNodes    = endpoint{net.HardwareAddr{0x33, 0x33, 0, 0, 0, 1}, netip.IPv6LinkLocalAllNodes()}
)

// ipv6Of returns the IPv6 address that goes with a.b.c.d. Each /24 has a /64, and each /16 a /48.
func ipv6Of(ip netip.Addr) netip.Addr {
	b := ip.As4()
	return netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, b[0], b[1], 0, b[2], 12: b[0], b[1], b[2], b[3]})
}

func hostPrefix(ip netip.Addr) string { return netip.PrefixFrom(ip, ip.BitLen()).String() }

// pairPrefix covers an even address and the next.
func pairPrefix(ip netip.Addr) string { return netip.PrefixFrom(ip, ip.BitLen()-1).String() }

func etherType(ip netip.Addr) string {
	if ip.Is4() {
		return "IPv4"
	}
	return "IPv6"
}

// overIPv6 makes the site's later networks dual-stack, and its tests use IPv6: network.address, host.ip and the VIPs are
// IPv6 addresses, and the stock security groups allow both families.
func (s *site) overIPv6() *site {
	s.t.Helper()
	s.ipv6, s.ext = true, s.withIPv6(s.ext, netip.Addr{})
	s.addBehind(s.ext, internetIP6)
	s.setIPv6Option(s.ext, "icmp/ratelimit", "0")
	external := testbed.External.Body()
	maps.Copy(external, object{"cidr6": netip.PrefixFrom(s.ext.ip, 64).Masked(), "gatewayIp6": s.ext.ip, "ipv6Mode": model.ModeExternal})
	s.write(http.MethodPut, server.ObjectPath("network", "external"), external)
	for id, directions := range map[string][]string{allowAll: {"ingress", "egress"}, egressOnly: {"egress"}, ingressOnly: {"ingress"}} {
		var rules []object
		for _, d := range directions {
			rules = append(rules, object{"direction": d}, object{"direction": d, "etherType": "IPv6"})
		}
		s.write(http.MethodPut, server.ObjectPath("security-group", id), testbed.GroupBody(id, rules...))
	}
	return s
}

// setIPv6Option sets a sysctl of net.ipv6 in a host.
func (s *site) setIPv6Option(h *host, name, value string) {
	s.t.Helper()
	s.must(h.Do(func() error { return os.WriteFile("/proc/sys/net/ipv6/"+name, []byte(value), 0o600) }))
}

func (h *host) linkLocal() netip.Addr { return model.WithMAC(model.LinkLocal, model.MAC(h.mac)) }

// withIPv6 configures a host statically, and returns it with its IPv6 address and service. The gateway may be invalid.
func (s *site) withIPv6(h *host, gateway netip.Addr) *host {
	s.t.Helper()
	s.setIPv6Option(h, "conf/eth0/accept_ra", "0")
	commands := "addr replace " + h.linkLocal().String() + "/64 dev eth0 nodad\naddr add " + ipv6Of(h.ip).String() + "/64 dev eth0 nodad\n"
	if gateway.IsValid() {
		commands += "route replace default via " + gateway.String() + "\n"
	}
	s.must(h.Batch(s.ctx, commands))
	return s.servingIPv6(h, ipv6Of(h.ip))
}

// servingIPv6 returns a host with an IPv6 address that it has, and a service for that family.
func (s *site) servingIPv6(h *host, ip netip.Addr) *host {
	s.t.Helper()
	twin := *h
	twin.ip, twin.v4 = ip, h
	twin.service = harness.ServeTCP(s.t, h.NS, netip.AddrPortFrom(netip.IPv6Unspecified(), tcpPort))
	s.services = append(s.services, twin.service)
	return &twin
}

// addAddress gives a host another address, which it does not choose as a source.
func (s *site) addAddress(h *host, ip netip.Addr) {
	s.t.Helper()
	args := []string{"addr", "add", hostPrefix(ip), "dev", "eth0"}
	if ip.Is6() {
		args = append(args, "nodad", "preferred_lft", "0")
	}
	s.ip(h, args...)
}

// vipFields give a load balancer the VIPs that end in last.
func (n *network) vipFields(last int) object {
	if n.ipv6 {
		return object{"vip": n.address4(last), "vip6": "auto"}
	}
	return object{"vip": n.address4(last)}
}

// routeExternal6 routes a tenant's IPv6 prefixes, in kvnet and in the upstream router, and returns the warnings.
func (s *site) routeExternal6(t *tenant) []string {
	s.t.Helper()
	t.routed6 = true
	for _, n := range []*network{t.first, t.second} {
		route := []string{n.prefix(), "via", ipv6Of(t.snat).String()}
		s.ip(s.ext, append([]string{"route", "replace"}, route...)...)
		s.t.Cleanup(func() { _ = s.ext.IP(s.ctx, append([]string{"route", "del"}, route...)...) }) // it may have been replaced
	}
	return s.updateRouter(t, nil)
}

// message6 is an ICMPv6 message. The payload of a sender follows it as an option that receivers skip.
type message6 struct {
	from, to endpoint
	kind     uint8
	body     []byte
}

func (m message6) serialize(payload []byte) []byte {
	const experimentalOption = 253 // RFC 4727
	option := make([]byte, (len(payload)+9)/8*8)
	option[0], option[1] = experimentalOption, byte(len(option)/8)
	copy(option[2:], payload)
	_, ip := headers6(m.from, m.to, layers.IPProtocolICMPv6)
	icmp, buffer := &layers.ICMPv6{TypeCode: layers.CreateICMPv6TypeCode(m.kind, 0)}, gopacket.NewSerializeBuffer()
	if err := errors.Join(icmp.SetNetworkLayerForChecksum(ip), gopacket.SerializeLayers(buffer,
		gopacket.SerializeOptions{ComputeChecksums: true}, icmp, gopacket.Payload(m.body), gopacket.Payload(option))); err != nil {
		panic(err)
	}
	return buffer.Bytes()
}

// sendIPv6 sends a packet whose first header after the fixed one is next.
func (h *host) sendIPv6(from, to endpoint, next layers.IPProtocol, data []byte) error {
	ethernet, ip := headers6(from, to, next)
	return h.sendLayers(ethernet, ip, gopacket.Payload(data))
}

func (h *host) icmp6(m message6) sender {
	return func(payload []byte) error {
		return h.sendIPv6(m.from, m.to, layers.IPProtocolICMPv6, m.serialize(payload))
	}
}

// advertisement tells all nodes the MAC of a target.
func advertisement(from, target endpoint) message6 {
	const override, targetLinkAddress = 0x20, 2
	body := append(append([]byte{override, 0, 0, 0}, target.ip.AsSlice()...), targetLinkAddress, 1)
	return message6{from, allNodes, layers.ICMPv6TypeNeighborAdvertisement, append(body, target.mac...)}
}

func (h *host) advertise(from, target endpoint) sender { return h.icmp6(advertisement(from, target)) }
