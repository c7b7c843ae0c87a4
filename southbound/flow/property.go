package flow

// property is a set of facts that hold for all packets of a match. Fields and actions name
// them as prerequisites.
type property uint16

const (
	isIPv4 property = 1 << iota
	isIPv6
	isIP
	isARP
	isTCP
	isUDP
	isICMP
	isICMPv6
	isND
	isNeighbourAdvertisement
	hasPorts
	isTagged
	isTracked
	hasTrackedPorts
	isInvalid
)

var propertyNames = map[property]string{
	isIPv4: "ip", isIPv6: "ipv6", isIP: "ip or ipv6", isARP: "arp", isTCP: "tcp", isUDP: "udp", isICMP: "icmp", isICMPv6: "icmp6",
	isND: "icmp6 of type 135 or 136", isNeighbourAdvertisement: "icmp6 of type 136",
	hasPorts: "tcp, udp or sctp", isTagged: "a VLAN tag",
	isTracked:       "ip and a ct_state that is not invalid",
	hasTrackedPorts: "ip, a ct_state that is not invalid, and a ct_nw_proto of tcp, udp, sctp or icmp",
}

var protocolProperties = [256]property{
	ProtoTCP: isTCP | hasPorts, ProtoUDP: isUDP | hasPorts, ProtoSCTP: hasPorts, ProtoICMP: isICMP, ProtoICMPv6: isICMPv6,
}

func (m *Match) properties() (p property) {
	var protocol property
	switch m.EthType {
	case EthTypeIPv4:
		p, protocol = isIPv4|isIP, protocolProperties[m.IPProto]&^isICMPv6
	case EthTypeIPv6:
		p, protocol = isIPv6|isIP, protocolProperties[m.IPProto]&^isICMP
	case EthTypeARP:
		p = isARP
	}
	if !m.Connection && m.Fragment != FragmentLater {
		p |= protocol
	}
	if p&isICMPv6 != 0 {
		switch m.ICMPType {
		case Uint8(NeighbourSolicitation):
			p |= isND
		case Uint8(NeighbourAdvertisement):
			p |= isND | isNeighbourAdvertisement
		}
	}
	if p&isIP != 0 && m.CTState.known() {
		p |= isTracked
		if protocol != 0 {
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
