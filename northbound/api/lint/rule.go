package lint

import (
	"strings"

	"kvnet/internal/fieldtext"
	"kvnet/model"
)

// PortUse says what portRangeMin and portRangeMax mean in a security rule.
type PortUse int

// The values of PortUse.
const (
	// NoPorts is for a protocol without ports, and for a rule that allows any protocol.
	NoPorts PortUse = iota
	Ports
	TypeAndCode
)

// PortUseOf returns the PortUse for the name or number of a protocol.
func PortUseOf(protocol string) PortUse {
	const icmp, tcp, udp, sctp = 1, 6, 17, 132
	switch number, known := (&model.SecurityGroupRule{Protocol: &protocol}).ProtocolNumber(); {
	case known && number == icmp, number == protoICMPv6:
		return TypeAndCode
	case known && (number == tcp || number == udp || number == sctp):
		return Ports
	}
	return NoPorts
}

const (
	maxPort     = 65535
	protoUDP    = 17
	protoICMPv6 = 58
)

// misreadRules warns of a 0 that makes a rule allow more, as a template writes it for an unset number, and of
// ports that restrict nothing.
func misreadRules(g *model.SecurityGroup) (out Findings) {
	for i := range g.Rules {
		r := &g.Rules[i]
		if _, noEffect := r.List(); noEffect != "" || r.Protocol == nil {
			continue
		}
		low, high := valueOf(r.PortRangeMin), valueOf(r.PortRangeMax)
		field := "portRangeMin"
		if r.PortRangeMin == nil {
			field = "portRangeMax"
		}
		number, _ := r.ProtocolNumber()
		switch use := PortUseOf(*r.Protocol); {
		case number == 0 && strings.HasPrefix(*r.Protocol, "0"):
			out.Add("{rules[%d].protocol} is 0, which allows every protocol: name one, or write ANY if that is meant", i)
		case number == protoICMPv6 && r.Family() == model.IPv4:
			out.Add("{rules[%d].protocol} %d is ICMPv6, which an IPv4 rule never matches: set {etherType} to IPv6", i, number)
		case number == 0, r.PortRangeMin == nil && r.PortRangeMax == nil:
		case use == Ports && low == 0 && high == 0:
			out.Add("{rules[%d].%s} is 0, which allows all ports: write a port, or leave the range out if that is meant", i, field)
		case use == Ports && r.PortRangeMin != nil && low == 0 && high < maxPort:
			out.Add("{rules[%d].portRangeMin} is 0, which allows all ports up to %d: write the first port, or 1 if that is meant", i, high)
		case use == TypeAndCode && isPortRangeForICMP(low, high):
			out.Add(noSuchICMPCode, i, low, high)
		case use == NoPorts && (low != 0 || high != 0):
			out.Add("{rules[%d].%s} has no effect: protocol %d has no ports, so the rule allows all of its packets", i, field, number)
		}
	}
	return out
}

const noSuchICMPCode = "{rules[%d].portRangeMax} is the ICMP code, and type %d has no code %d: leave it out, or both fields for all types"

// isPortRangeForICMP reports whether a type and a code are written like ports: "8 to 8" for pings, or "0 to 255" for all.
func isPortRangeForICMP(icmpType, code int32) bool {
	const echoRequest, echoRequest6, lastCode = 8, 128, 255
	return code == lastCode || code == icmpType && (icmpType == echoRequest || icmpType == echoRequest6)
}

// misplacedPeers warns of a rule that has its peers in securityGroupId, and thus allows all.
func misplacedPeers(g *model.SecurityGroup) (out Findings) {
	for i := range g.Rules {
		r := &g.Rules[i]
		list, noEffect := r.List()
		if noEffect == "" && r.SecurityGroupID != "" && r.SecurityGroupID != g.ID && list.Group == "" && list.Peer.IsZero() && !r.RemoteIPPrefix.IsValid() {
			out.Add("{rules[%d].securityGroupId} %s has no effect, and the rule allows every address: write {remoteGroupId} for the VMs of that group, or else %s here",
				i, model.Shown(r.SecurityGroupID), model.Shown(g.ID))
		}
	}
	return out
}

func valueOf(port *int32) int32 {
	if port == nil {
		return 0
	}
	return *port
}

// OpenRule returns the finding of the check RuleWithoutPeer. The field at path has a value, such as "false" or "empty", that names no peer.
func OpenRule(path, value string) Finding {
	text := fieldtext.New("{%s} is %s, and the rule names no other peer, so it admits every address: name a peer, or remove the rule; if all are meant, remove only this field", path, value)
	return Finding{Text: text, Check: Checks.Named("RuleWithoutPeer")}
}
