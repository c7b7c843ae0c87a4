package securitygroup

import (
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// service matches connections of the protocol and ports of a rule.
func service(r *model.SecurityGroupRule, mode model.SecurityGroupMode) []flow.Match {
	if r.HasPortsWithoutProtocol() {
		return append(serviceOf(flow.ProtoTCP, r, mode), serviceOf(flow.ProtoUDP, r, mode)...)
	}
	protocol, _ := r.ProtocolNumber()
	return serviceOf(protocol, r, mode)
}

func serviceOf(protocol uint8, r *model.SecurityGroupRule, mode model.SecurityGroupMode) (out []flow.Match) {
	m := flow.Match{EthType: rule.EtherType(r.Family()), CTState: known, IPProto: protocol}
	m.Connection = m.IPProto != 0
	onos := mode == model.SecurityGroupsONOS
	low, high := r.PortRangeMin, r.PortRangeMax
	switch p := m.IPProto; {
	case p == flow.ProtoICMP, p == flow.ProtoICMPv6 && r.Family() == model.IPv6:
		// In OpenStack the type stands in portRangeMin, and the code in portRangeMax.
		if onos {
			low, high = high, low
		}
		// The tracker has the type as source port, and the code as destination port.
		m.TPSrc, m.TPDst = exact(low), exact(high)
		if p == flow.ProtoICMP && r.Family() == model.IPv6 {
			m.IPProto = flow.ProtoICMPv6
			m.TPSrc = pingInIPv6(m.TPSrc)
		}
	case p == flow.ProtoTCP, p == flow.ProtoUDP, p == flow.ProtoSCTP:
		for _, ports := range portsOf(low, high) {
			if onos && isEgress(r) {
				m.TPSrc = ports
			} else {
				m.TPDst = ports
			}
			out = append(out, m)
		}
		return out
	}
	return []flow.Match{m}
}

// The ICMP types of ping in each family, as the source port of a connection.
var (
	echoRequest = [...]flow.PortMask{model.IPv4: flow.ExactPort(8), model.IPv6: flow.ExactPort(128)}
	echoReply   = [...]flow.PortMask{model.IPv4: flow.ExactPort(0), model.IPv6: flow.ExactPort(129)}
)

// pingInIPv6 is for an IPv6 rule whose protocol is written with a leading zero, as "01". Unlike "1", that has IPv4's types of ping.
func pingInIPv6(icmpType flow.PortMask) flow.PortMask {
	switch icmpType {
	case echoRequest[model.IPv4]:
		return echoRequest[model.IPv6]
	case echoReply[model.IPv4]:
		return echoReply[model.IPv6]
	}
	return icmpType
}

func exact(n *int32) flow.PortMask {
	if n == nil {
		return flow.PortMask{}
	}
	return flow.ExactPort(uint16(*n))
}

// portsOf are the ports from low to high. If one is absent, it is the other. Without both,
// and from 0 to 0, which some clients write for absent, they are all.
func portsOf(low, high *int32) []flow.PortMask {
	if low == nil {
		low = high
	}
	if high == nil {
		high = low
	}
	if low == nil || *high == 0 {
		return []flow.PortMask{{}}
	}
	return flow.PortRange(uint16(*low), uint16(*high))
}

func isEgress(r *model.SecurityGroupRule) bool {
	l, _ := r.List()
	return l.Egress
}
