package backend

import (
	"maps"
	"net/netip"

	"kvnet/integration/lab"
	"kvnet/model"
)

// The addresses between the first tenant's router and the external host, in a dual-stack lab.
var (
	RouterIP6 = IPv6(netip.MustParseAddr(tenant(0).snatIP()))
	PeerIP6   = IPv6(netip.MustParseAddr(lab.PeerIP))
)

// IPv6 returns the address that goes with an IPv4 one in a dual-stack lab.
func IPv6(ip netip.Addr) netip.Addr { return model.WithIPv4(prefix6(ip), ip) }

// prefix6 gives each /22 a /64.
func prefix6(ip netip.Addr) netip.Prefix {
	b := ip.As4()
	return netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, b[0], b[1], b[2] &^ 3}), model.Prefix6Bits)
}

// Gateway6 is the IPv6 gateway address of the network.
func (n Network) Gateway6() netip.Addr { return IPv6(n.address(1)) }

func network6(gateway netip.Addr, mode model.IPv6Mode) object {
	return object{"cidr6": netip.PrefixFrom(gateway, model.Prefix6Bits).Masked(), "gatewayIp6": gateway, "ipv6Mode": mode}
}

// withIPv6 adds fields to a body if the lab is dual-stack.
func (k *kvnet) withIPv6(fields, body object) object {
	if k.dualStack {
		maps.Copy(body, fields)
	}
	return body
}
