package flow

import (
	"net/netip"

	"pgregory.net/rapid"

	"kvnet/model"
)

// The generators draw rules and groups that Validate accepts.

func drawMAC(t *rapid.T, label string) (m model.MAC) {
	copy(m[:], rapid.SliceOfN(rapid.Byte(), 6, 6).Draw(t, label))
	m[5] |= 1
	return m
}

func drawIPv4(t *rapid.T, label string) netip.Addr {
	b := rapid.SliceOfN(rapid.Byte(), 4, 4).Draw(t, label)
	b[0] |= 1
	return netip.AddrFrom4([4]byte(b))
}

func drawPrefix(t *rapid.T, label string) netip.Prefix {
	if rapid.Bool().Draw(t, label+" any") {
		return netip.Prefix{}
	}
	return netip.PrefixFrom(drawIPv4(t, label), rapid.IntRange(1, 32).Draw(t, label+" length")).Masked()
}

func drawIPv6(t *rapid.T, label string) netip.Addr {
	b := [16]byte(rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, label))
	b[0] |= 0x20
	return netip.AddrFrom16(b)
}

func drawPrefix6(t *rapid.T, label string) netip.Prefix {
	if rapid.Bool().Draw(t, label+" any") {
		return netip.Prefix{}
	}
	return netip.PrefixFrom(drawIPv6(t, label), rapid.IntRange(1, 128).Draw(t, label+" length")).Masked()
}

// has reports whether all packets of m are IPv4 with a header of that protocol.
func (m *Match) has(proto uint8) bool {
	return m.EthType == EthTypeIPv4 && m.IPProto == proto && !m.Connection && m.Fragment != FragmentLater
}

func drawPort(t *rapid.T, named bool) Port {
	if named && rapid.Bool().Draw(t, "named") {
		return NamedPort(rapid.StringN(1, 15, -1).Draw(t, "port name"))
	}
	return NumberedPort(rapid.Uint32Range(1, 0xfeff).Draw(t, "port"))
}

func drawPortMask(t *rapid.T, label string) PortMask {
	mask := rapid.SampledFrom([]uint16{0, 0xffff, 0xfffc, 0xff00, 0x8000}).Draw(t, label+" mask")
	return PortMask{rapid.Uint16().Draw(t, label) & mask, mask}
}

func drawMark(t *rapid.T, label string) Masked32 {
	mask := rapid.SampledFrom([]uint32{0, 0, 1<<32 - 1, 0xffffff}).Draw(t, label+" mask")
	return Masked32{rapid.Uint32().Draw(t, label) & mask, mask}
}

func drawOptUint8(t *rapid.T, label string) OptUint8 {
	if rapid.Bool().Draw(t, label+" any") {
		return OptUint8{}
	}
	return Uint8(rapid.Byte().Draw(t, label))
}

func drawMatch(t *rapid.T, named bool) Match {
	var m Match
	if rapid.Bool().Draw(t, "in_port") {
		m.InPort = drawPort(t, named)
	}
	if rapid.Bool().Draw(t, "dl_src") {
		m.EthSrc = drawMAC(t, "dl_src")
	}
	if rapid.Bool().Draw(t, "dl_dst") {
		m.EthDst = drawMAC(t, "dl_dst")
	}
	m.VLAN = rapid.SampledFrom([]VLAN{0, NoVLAN, VLANID(1), VLANID(100), VLANID(4094)}).Draw(t, "vlan")
	if rapid.Bool().Draw(t, "tun_id") {
		m.TunID = Uint64(rapid.Uint64().Draw(t, "tun_id"))
	}
	m.TunSrc, m.PktMark, m.CTMark = drawPrefix(t, "tun_src"), drawMark(t, "pkt_mark"), drawMark(t, "ct_mark")
	if rapid.Bool().Draw(t, "IPv6 tunnel") {
		m.TunSrc = drawPrefix6(t, "tun_ipv6_src")
	}
	m.CTState.Mask = rapid.SampledFrom([]uint32{0, CTTrk, CTTrk | CTEst, 0xff}).Draw(t, "ct mask")
	m.CTState.Value = rapid.SampledFrom([]uint32{0, CTTrk, CTTrk | CTEst, CTTrk | CTSNAT, 0xff}).Draw(t, "ct value") & m.CTState.Mask
	m.Metadata.Mask = rapid.SampledFrom([]uint64{0, 1<<64 - 1, 0xff}).Draw(t, "metadata mask")
	m.Metadata.Value = rapid.Uint64().Draw(t, "metadata") & m.Metadata.Mask
	for range rapid.IntRange(0, 2).Draw(t, "registers") {
		mask := rapid.SampledFrom([]uint32{1<<32 - 1, 0xff, 0}).Draw(t, "register mask")
		m.Registers = m.Registers.And(rapid.IntRange(0, 7).Draw(t, "register"), rapid.Uint32().Draw(t, "register value")&mask, mask)
	}
	m.ConjID = rapid.SampledFrom([]uint32{0, 0, 1, 1<<32 - 1}).Draw(t, "conj_id")
	m.EthType = rapid.SampledFrom([]uint16{0, EthTypeIPv4, EthTypeARP, EthTypeRARP, EthTypeIPv6, EthTypeVLAN, 0x88cc}).Draw(t, "dl_type")
	if m.VLAN != 0 && m.EthType == EthTypeVLAN {
		m.EthType = 0
	}
	if m.EthType == EthTypeIPv4 || m.EthType == EthTypeIPv6 {
		m.Fragment = rapid.SampledFrom([]Fragment{0, 0, FragmentNo, FragmentYes, FragmentFirst, FragmentLater, FragmentNotLater}).Draw(t, "nw_frag")
	}
	switch m.EthType {
	case EthTypeIPv4, EthTypeIPv6:
		prefix, icmp := drawPrefix, ProtoICMP
		if m.EthType == EthTypeIPv6 {
			prefix, icmp = drawPrefix6, ProtoICMPv6
			m.Address = drawPrefix6(t, "xxreg2").Addr()
		}
		m.IPSrc, m.IPDst = prefix(t, "nw_src"), prefix(t, "nw_dst")
		m.IPTTL = drawOptUint8(t, "nw_ttl")
		m.IPProto = rapid.SampledFrom([]uint8{0, icmp, ProtoTCP, ProtoUDP, ProtoSCTP, 47}).Draw(t, "nw_proto")
		if m.CTState.known() && (m.IPProto != 0 || m.IPSrc.IsValid() || m.IPDst.IsValid()) {
			m.Connection = rapid.Bool().Draw(t, "fields of the connection")
		}
		switch {
		case m.Connection && m.IPProto == 47, m.IPProto == 0, !m.Connection && m.Fragment == FragmentLater:
		case m.Connection, m.IPProto == ProtoTCP, m.IPProto == ProtoUDP, m.IPProto == ProtoSCTP:
			m.TPSrc, m.TPDst = drawPortMask(t, "tp_src"), drawPortMask(t, "tp_dst")
			if m.IPProto == ProtoTCP && !m.Connection {
				m.TCPFlags.Mask = rapid.Uint16Max(0xfff).Draw(t, "tcp_flags mask")
				m.TCPFlags.Value = rapid.Uint16().Draw(t, "tcp_flags") & m.TCPFlags.Mask
			}
		case m.IPProto == ProtoICMPv6 && rapid.Bool().Draw(t, "neighbour discovery"):
			m.ICMPType = Uint8(rapid.SampledFrom([]uint8{NeighbourSolicitation, NeighbourAdvertisement}).Draw(t, "icmp_type"))
			m.NDTarget = drawPrefix6(t, "nd_target")
			m.NDLinkAddress = rapid.SampledFrom([]OptMAC{{}, MAC(model.MAC{}), MAC(drawMAC(t, "link address"))}).Draw(t, "option")
		case m.IPProto == icmp:
			m.ICMPType, m.ICMPCode = drawOptUint8(t, "icmp_type"), drawOptUint8(t, "icmp_code")
		}
	case EthTypeARP:
		if rapid.Bool().Draw(t, "arp_sha") {
			m.ARPSHA = drawMAC(t, "arp_sha")
		}
		m.ARPSPA, m.ARPTPA = drawPrefix(t, "arp_spa"), drawPrefix(t, "arp_tpa")
		m.ARPOp = rapid.Uint16Range(0, 255).Draw(t, "arp_op")
	}
	return m
}

func drawNAT(t *rapid.T) NAT {
	n := NAT{Kind: rapid.SampledFrom([]NATKind{NATSource, NATDestination}).Draw(t, "nat")}
	if rapid.Bool().Draw(t, "nat without range") {
		return n
	}
	n.IPMin, n.IPMax = drawIPv4(t, "nat low"), drawIPv4(t, "nat high")
	if n.IPMax.Less(n.IPMin) {
		n.IPMax = n.IPMin
	}
	if rapid.Bool().Draw(t, "nat ports") {
		n.PortMin = rapid.Uint16Range(1, 65535).Draw(t, "nat low port")
		n.PortMax = rapid.Uint16Range(n.PortMin, 65535).Draw(t, "nat high port")
	}
	return n
}

func drawCT(t *rapid.T) CT {
	c := CT{
		Commit: rapid.Bool().Draw(t, "commit"),
		Zone:   rapid.Uint16().Draw(t, "zone"),
		Table:  rapid.Uint8Range(0, 254).Draw(t, "ct table"),
	}
	if c.Commit {
		c.Force = rapid.Bool().Draw(t, "force")
		c.MarkFrom = rapid.SampledFrom([]Field{"", FieldReg0, FieldReg7}).Draw(t, "mark from")
		if c.MarkFrom == FieldReg7 {
			c.MarkBits = uint8(c.Zone % 32)
		}
		if c.Zone%2 == 0 {
			c.LabelFrom = FieldReg4
			c.LabelBit = uint8(c.Zone % 33)
		}
	}
	if c.Zone%4 == 0 {
		c.Zone, c.SameZone = 0, true
	}
	switch {
	case rapid.Bool().Draw(t, "no nat"):
	case c.Commit && rapid.Bool().Draw(t, "nat with range"):
		c.NAT = drawNAT(t)
	default:
		c.NAT.Kind = NATKnown
	}
	return c
}

// drawBits draws a move of some bits.
func drawBits(t *rapid.T, from, to Field) Move {
	m := Move{From: from, To: to}
	low, high := fields[from].size(), fields[to].size()
	m.Bits = uint8(rapid.IntRange(1, min(low, high)).Draw(t, "bits"))
	m.FromBit = uint8(rapid.IntRange(0, low-int(m.Bits)).Draw(t, "first bit"))
	m.ToBit = uint8(rapid.IntRange(0, high-int(m.Bits)).Draw(t, "first bit there"))
	if m.whole() {
		m.Bits = 0
	}
	return m
}

// drawAction draws an action that packets of m can take; m nil: of a bucket.
func drawAction(t *rapid.T, m *Match, named bool) Action {
	mac := rapid.Custom(func(t *rapid.T) model.MAC { return drawMAC(t, "set mac") })
	ip := rapid.Custom(func(t *rapid.T) netip.Addr { return drawIPv4(t, "set ip") })
	tracked := drawCT(t)
	if m != nil && m.CTState.Value&CTInv != 0 {
		tracked = CT{}
	}
	for proto, helper := range map[uint8]Helper{ProtoTCP: HelperFTP, ProtoUDP: HelperTFTP} {
		if m != nil && m.has(proto) && tracked.Commit && rapid.Bool().Draw(t, "helper") {
			tracked.Helper = helper
		}
	}
	choices := []Action{
		Output{Port: drawPort(t, named)},
		Load{FieldInPort, uint64(rapid.Uint16().Draw(t, "load port"))},
		Output{Port: rapid.SampledFrom([]Port{InPort, Normal, Flood, Local}).Draw(t, "reserved port")},
		Output{Port: Controller, MaxLen: rapid.Uint16().Draw(t, "max_len")},
		Resubmit{rapid.Uint8Range(0, 254).Draw(t, "resubmit")},
		ResubmitFrom{rapid.SampledFrom([]Port{drawPort(t, named), Local, Controller}).Draw(t, "from"), rapid.Uint8Max(254).Draw(t, "resubmit from")},
		ToGroup{rapid.Uint32Range(0, maxPort).Draw(t, "group")},
		SetMAC{FieldEthSrc, mac.Draw(t, "eth")}, SetMAC{FieldEthDst, mac.Draw(t, "eth")},
		SetIP{FieldTunDst, ip.Draw(t, "tun_dst")},
		SetTunnelDst(drawIPv6(t, "tun_ipv6_dst")),
		SetUint{FieldTunID, rapid.Uint64().Draw(t, "set tun_id")}, SetUint{FieldMetadata, rapid.Uint64().Draw(t, "set metadata")},
		Move{From: FieldEthSrc, To: FieldEthDst}, Load{FieldReg7, uint64(rapid.Uint32().Draw(t, "load register"))},
		drawBits(t, FieldReg0, FieldReg1), drawBits(t, FieldEthSrc, FieldInPort),
		Load{FieldPktMark, uint64(rapid.Uint32().Draw(t, "load pkt_mark"))}, drawBits(t, FieldPktMark, FieldReg2), drawBits(t, FieldReg2, FieldPktMark),
		Move{From: FieldVLANTCI, To: FieldReg4, Bits: 12}, drawBits(t, FieldEthDst, FieldReg5),
	}
	if m != nil {
		// ovs-ofctl cannot parse check_pkt_larger in a bucket.
		choices = append(choices, CheckLength{rapid.Uint16().Draw(t, "length"), rapid.SampledFrom([]Field{FieldReg0, FieldReg7}).Draw(t, "length into")})
		choices = append(choices, LearnFlag{Table: 75, Cookie: 1<<48 - 1}, LearnMAC{Table: 100, HardTimeout: 300, Cookie: 1, Limit: 2048})
		choices = append(choices, LearnCounter{Table: 248, IdleTimeout: rapid.Uint16().Draw(t, "counter timeout"), Cookie: 1})
		choices = append(choices, LearnPort{rapid.Uint8Max(254).Draw(t, "learn table"), rapid.Uint16().Draw(t, "hard"), rapid.Uint64Range(1, 1<<48-1).Draw(t, "learn cookie"), rapid.Bool().Draw(t, "by metadata")})
	}
	if m != nil && (m.EthType == EthTypeIPv4 || m.EthType == EthTypeARP) {
		choices = append(choices, LearnNeighbour{rapid.Uint8Max(254).Draw(t, "neighbour table"), rapid.Uint16().Draw(t, "neighbour timeout"),
			rapid.Uint64Range(1, 1<<48-1).Draw(t, "neighbour cookie"), m.EthType == EthTypeARP, false,
			m.EthType == EthTypeARP && rapid.Bool().Draw(t, "sender MAC"), rapid.Bool().Draw(t, "weak")})
	}
	switch {
	case m == nil:
	case m.EthType == EthTypeIPv4:
		choices = append(choices, DecTTL{}, ClearCT{})
		choices = append(choices, SetIP{FieldIPSrc, ip.Draw(t, "ip_src")}, SetIP{FieldIPDst, ip.Draw(t, "ip_dst")},
			Move{From: FieldIPSrc, To: FieldIPDst}, Move{From: FieldIPSrc, To: FieldReg3}, drawBits(t, FieldIPSrc, FieldReg4), Load{FieldIPTTL, uint64(rapid.Byte().Draw(t, "ttl"))}, tracked)
		choices = append(choices, Learn{Table: 39, Priority: 41500, IdleTimeout: rapid.Uint16Min(1).Draw(t, "idle"), Cookie: rapid.Uint64Range(1, 1<<40).Draw(t, "learned"),
			If: Load{FieldReg1, uint64(rapid.Uint32().Draw(t, "learned of"))}, Then: Load{FieldReg2, uint64(rapid.Uint32().Draw(t, "learned load"))}})
		if m.has(ProtoTCP) {
			choices = append(choices, SetUint{FieldTCPSrc, uint64(rapid.Uint16().Draw(t, "set tcp_src"))}, SetUint{FieldTCPDst, 80}, drawBits(t, FieldTCPSrc, FieldReg2))
		}
		if m.has(ProtoUDP) {
			choices = append(choices, SetUint{FieldUDPSrc, 53}, SetUint{FieldUDPDst, uint64(rapid.Uint16().Draw(t, "set udp_dst"))}, drawBits(t, FieldReg2, FieldUDPDst))
		}
		if m.CTState.known() {
			choices = append(choices, drawBits(t, FieldCTTPSrc, FieldReg0), drawBits(t, FieldCTIPSrc, FieldEthSrc))
		}
		if m.has(ProtoICMP) {
			choices = append(choices, Load{FieldICMPType, uint64(rapid.Byte().Draw(t, "load type"))})
		}
	case m.EthType == EthTypeIPv6:
		ip := drawIPv6(t, "set ipv6")
		if tracked.NAT.IPMin.IsValid() {
			tracked.NAT.IPMin, tracked.NAT.IPMax = ip, ip
		}
		choices = append(choices, DecTTL{}, tracked, SetIP{FieldIPv6Src, ip}, SetIP{FieldAddress, ip}, Move{From: FieldIPv6Dst, To: FieldAddress},
			HashSource{rapid.Uint16().Draw(t, "hash"), FieldReg3},
			Move{From: FieldIPv6Src, To: FieldReg3, Bits: 6}, LearnNeighbour{Table: 95, Cookie: 1, IPv6: true},
			LearnCounter{Table: 248, IdleTimeout: 60, Cookie: 1, Key: CountByIPv6Source},
			Learn{Table: 39, Priority: 41500, IdleTimeout: 1, Cookie: 1, If: Load{FieldReg1, 1}, Then: Load{FieldReg2, 2}, IPv6: true})
		if m.ICMPType == Uint8(NeighbourAdvertisement) {
			choices = append(choices, Move{From: FieldEthSrc, To: FieldNDTLL}, Move{From: FieldNDTarget, To: FieldIPv6Src}, Load{FieldICMPv6Type, 129},
				Move{From: FieldReg0, To: FieldNDFlags}, Move{From: FieldReg0, To: FieldNDOptionType, Bits: 8})
		}
	case m.EthType == EthTypeARP:
		choices = append(choices, SetMAC{FieldARPSHA, mac.Draw(t, "sha")}, SetMAC{FieldARPTHA, mac.Draw(t, "tha")},
			SetIP{FieldARPSPA, ip.Draw(t, "spa")}, SetIP{FieldARPTPA, ip.Draw(t, "tpa")},
			SetUint{FieldARPOp, uint64(rapid.Byte().Draw(t, "op"))},
			Move{From: FieldARPSHA, To: FieldARPTHA}, Move{From: FieldARPSPA, To: FieldARPTPA}, Move{From: FieldEthSrc, To: FieldARPTHA})
	}
	return rapid.SampledFrom(choices).Draw(t, "action")
}

func drawActions(t *rapid.T, m *Match, named bool) (actions []Action) {
	if m != nil {
		if rapid.IntRange(0, 7).Draw(t, "metered") == 7 {
			actions = append(actions, Meter{ID: rapid.Uint32Range(1, MaxMeter).Draw(t, "meter")})
		}
		_, tagged := m.VLAN.ID()
		switch {
		case tagged && rapid.Bool().Draw(t, "pop"):
			actions = append(actions, PopVLAN{})
		case rapid.Bool().Draw(t, "push"):
			actions = append(actions, PushVLAN{}, SetUint{FieldVLANVID, uint64(rapid.IntRange(0, 0xfff).Draw(t, "vid"))})
		}
	}
	for range rapid.IntRange(0, 5).Draw(t, "actions") {
		a := drawAction(t, m, named)
		if rapid.IntRange(0, 7).Draw(t, "clone") == 7 {
			c := Clone{a}
			for i := range rapid.IntRange(0, len(c)-1).Draw(t, "more in the clone") {
				c[i+1] = drawAction(t, m, named)
			}
			a = c
		}
		actions = append(actions, a)
	}
	return actions
}

// drawRule draws a rule that a switch can take. named: ports may be names.
func drawRule(t *rapid.T, named bool) Rule {
	r := Rule{
		Table:    rapid.Uint8Range(0, 250).Draw(t, "table"),
		Priority: rapid.Uint16().Draw(t, "priority"),
		Match:    drawMatch(t, named),
	}
	if rapid.IntRange(0, 7).Draw(t, "conjunctive") == 7 {
		for range rapid.IntRange(1, 3).Draw(t, "conjunctions") {
			of := rapid.Uint8Range(2, 64).Draw(t, "dimensions")
			r.Actions = append(r.Actions, Conjunction{rapid.Uint32Min(1).Draw(t, "conjunction"), rapid.Uint8Range(1, of).Draw(t, "dimension"), of})
		}
		return r
	}
	r.Actions = drawActions(t, &r.Match, named)
	if rapid.Bool().Draw(t, "goes on") {
		r.Goto = rapid.Uint8Range(r.Table+1, 254).Draw(t, "goto")
	}
	return r
}

func drawGroup(t *rapid.T, named bool) Group {
	g := Group{
		ID:   rapid.Uint32Range(0, maxPort).Draw(t, "id"),
		Type: rapid.SampledFrom([]GroupType{GroupAll, GroupSelect}).Draw(t, "type"),
	}
	for range rapid.IntRange(0, 4).Draw(t, "buckets") {
		var b Bucket
		if g.Type == GroupSelect {
			b.Weight = rapid.Uint16Range(0, 100).Draw(t, "weight")
		}
		b.Actions = drawActions(t, nil, named)
		g.Buckets = append(g.Buckets, b)
	}
	return g
}
