package inventory

import (
	"cmp"
	"fmt"
	"strings"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

// SecurityRules returns the rules of a security group, or those of a port's groups.
func SecurityRules(db state.Snapshot, o model.Object) (out []api.SecurityRuleSummary) {
	var ids []string
	switch x := o.(type) {
	case *model.SecurityGroup:
		ids = []string{x.ID}
	case *model.Port:
		if !db.Network(x.NetworkID).IsPlain() {
			ids = x.SecurityGroups
		}
	}
	onos := db.Policy() != nil && db.Policy().SecurityGroups == model.SecurityGroupsONOS
	for _, id := range ids {
		if g := db.SecurityGroup(id); g != nil {
			for i := range g.Rules {
				out = append(out, ruleSummary(id, &g.Rules[i], onos))
			}
		}
	}
	return out
}

var protocolNames = map[uint8]string{0: "any", 1: "ICMP", 6: "TCP", 17: "UDP", 58: "ICMPv6", 132: "SCTP"}

// ruleSummary reads a rule as handlers/securitygroup does. ONOS swaps ICMP's type and code, and matches source ports on egress.
func ruleSummary(group string, r *model.SecurityGroupRule, onos bool) api.SecurityRuleSummary {
	list, why := r.List()
	number, known := r.ProtocolNumber()
	s := api.SecurityRuleSummary{
		Group: group, ID: r.ID, Direction: strings.ToLower(r.Direction), Family: r.Family().String(),
		Protocol: cmp.Or(protocolNames[number], fmt.Sprint(number)), RemoteGroup: list.Group, NoEffect: why,
	}
	s.Cluster, s.Peer = list.Cluster, list.Peer.String()
	if list.Group == "" && r.RemoteIPPrefix.IsValid() {
		s.RemotePrefix = r.RemoteIPPrefix.Masked().String()
	}
	if !known {
		s.Protocol = *r.Protocol
	} else if r.HasPortsWithoutProtocol() {
		s.Protocol = "TCP, UDP"
	}
	low, high := r.PortRangeMin, r.PortRangeMax
	switch s.Protocol {
	case "ICMP", "ICMPv6":
		if onos {
			low, high = high, low
		}
		s.Ports = strings.TrimSpace(numbered("type", low) + " " + numbered("code", high))
	case "TCP", "UDP", "SCTP", "TCP, UDP":
		if s.Ports = portRange(cmp.Or(low, high), cmp.Or(high, low)); onos && list.Egress {
			s.Ports = labeled("source", s.Ports)
		}
	}
	return s
}

func numbered(label string, n *int32) string {
	if n == nil {
		return ""
	}
	return fmt.Sprint(label, " ", *n)
}

func portRange(low, high *int32) string {
	switch {
	case low == nil || *high == 0:
		return ""
	case *low == *high:
		return fmt.Sprint(*low)
	}
	return fmt.Sprintf("%d-%d", *low, *high)
}
