package trace

import (
	"net/netip"

	"kvnet/southbound/flow"
)

// matches reports whether the packet meets m, apart from its conjunction.
func (c *cursor) matches(m *flow.Match) bool {
	return c.matchesEthernet(m) && c.matchesIP(m) && c.matchesMetadata(m)
}

func (c *cursor) matchesEthernet(m *flow.Match) bool {
	tag, _ := m.VLAN.ID()
	return (m.EthType == 0 || m.EthType == flow.EthTypeIPv4) &&
		(m.EthSrc.IsZero() || m.EthSrc == c.EthSrc) && (m.EthDst.IsZero() || m.EthDst == c.EthDst) &&
		(m.VLAN == 0 || tag == c.VLAN)
}

func (c *cursor) matchesIP(m *flow.Match) bool {
	t := c.tuple()
	if m.Connection {
		t = c.ct.original
	}
	return (m.IPProto == 0 || m.IPProto == t.protocol) && within(m.IPSrc, t.src.Addr()) && within(m.IPDst, t.dst.Addr()) &&
		masked(m.TPSrc, t.src.Port()) && masked(m.TPDst, t.dst.Port()) && masked(m.TCPFlags, c.TCPFlags) &&
		(m.Fragment == 0 || m.Fragment&flow.FragmentNo != 0) &&
		(!m.ICMPType.Set || m.ICMPType.Value == c.ICMPType) && m.ICMPCode.Value == 0
}

func (c *cursor) matchesMetadata(m *flow.Match) bool {
	for i, r := range m.Registers.All() {
		if c.registers[i]&r.Mask != r.Value {
			return false
		}
	}
	return (m.InPort.IsZero() || c.in.is(m.InPort)) && (!m.TunID.Set || m.TunID.Value == c.TunID) &&
		c.ct.state&m.CTState.Mask == m.CTState.Value && c.metadata&m.Metadata.Mask == m.Metadata.Value
}

func within(p netip.Prefix, ip netip.Addr) bool { return !p.IsValid() || p.Contains(ip) }

func masked(m flow.Masked16, v uint16) bool { return v&m.Mask == m.Value }
