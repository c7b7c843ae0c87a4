package flow

// property is a set of facts that hold for all packets of a match. Fields and actions name
// them as prerequisites.
type property uint16

const (
	isIPv4 property = 1 << iota
	isIP
	isARP
	isTCP
	isUDP
	isICMP
	hasPorts
	isTagged
	isTracked
	hasTrackedPorts
	isInvalid
)

var propertyNames = map[property]string{
	isIPv4: "ip", isIP: "ip or ipv6", isARP: "arp", isTCP: "tcp", isUDP: "udp", isICMP: "icmp",
	hasPorts: "tcp, udp or sctp", isTagged: "a VLAN tag",
	isTracked:       "ip and a ct_state that is not invalid",
	hasTrackedPorts: "ip, a ct_state that is not invalid, and a ct_nw_proto of tcp, udp, sctp or icmp",
}

var protocolProperties = [256]property{ProtoTCP: isTCP | hasPorts, ProtoUDP: isUDP | hasPorts, ProtoSCTP: hasPorts, ProtoICMP: isICMP}

func (m *Match) properties() (p property) {
	switch m.EthType {
	case EthTypeIPv4:
		p = isIPv4 | isIP
	case EthTypeIPv6:
		p = isIP
	case EthTypeARP:
		p = isARP
	}
	if m.has(m.IPProto) {
		p |= protocolProperties[m.IPProto]
	}
	if p&isIPv4 != 0 && m.CTState.known() {
		p |= isTracked
		if protocolProperties[m.IPProto] != 0 {
			p |= hasTrackedPorts
		}
	}
	if _, tagged := m.VLAN.ID(); tagged {
		p |= isTagged
	}
	if m.CTState.Value&CTInv != 0 {
		p |= isInvalid
	}
	return p
}
