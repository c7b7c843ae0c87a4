package flow

import "slices"

// ICMP types of ping in both families.
const (
	echoRequest, echoRequest6 = 8, 128
	echoReply, echoReply6     = 0, 129
)

// ToIPv6 translates a rule that has IPv6 addresses but IPv4's names: its EtherType, ICMP with the types of ping, and
// the address fields in its actions. So one function can build a rule for both families. Other rules stay as they are.
func (r Rule) ToIPv6() Rule {
	r.Match, r.Actions = r.Match.ToIPv6(), ActionsToIPv6(r.Actions)
	return r
}

// ToIPv6 is Rule.ToIPv6 for a group.
func (g Group) ToIPv6() Group {
	g.Buckets = slices.Clone(g.Buckets)
	for i := range g.Buckets {
		g.Buckets[i].Actions = ActionsToIPv6(g.Buckets[i].Actions)
	}
	return g
}

// ToIPv6 is Rule.ToIPv6 for a match.
func (m Match) ToIPv6() Match {
	if m.EthType != EthTypeIPv4 {
		return m
	}
	if m.EthType = EthTypeIPv6; m.IPProto != ProtoICMP {
		return m
	}
	m.IPProto = ProtoICMPv6
	if m.ICMPType.Set {
		m.ICMPType.Value = icmpv6Type(m.ICMPType.Value)
	}
	if m.Connection && m.TPSrc != (PortMask{}) {
		m.TPSrc.Value = icmpv6Type(m.TPSrc.Value)
	}
	return m
}

func icmpv6Type[T uint8 | uint16 | uint64](t T) T {
	switch t {
	case echoRequest:
		return echoRequest6
	case echoReply:
		return echoReply6
	}
	return t
}

// ActionsToIPv6 is Rule.ToIPv6 for actions. It does not modify them.
func ActionsToIPv6(actions []Action) []Action {
	shared := true // rules often share their actions, and most need no change
	for i, a := range actions {
		if translated := actionToIPv6(a); translated != a {
			if shared {
				actions, shared = slices.Clone(actions), false
			}
			actions[i] = translated
		}
	}
	return actions
}

func actionToIPv6(action Action) Action {
	switch a := action.(type) {
	case SetIP:
		return SetIP{a.Field.toIPv6(), a.IP}
	case Move:
		a.From, a.To = a.From.toIPv6(), a.To.toIPv6()
		return a
	case Load:
		if a.Field == FieldICMPType {
			return Load{FieldICMPv6Type, icmpv6Type(a.Value)}
		}
	case Learn:
		a.IPv6 = true
		return a
	case Clone:
		copy(a[:], ActionsToIPv6(a.Actions()))
		return a
	}
	return action
}

func (f Field) toIPv6() Field {
	switch f {
	case FieldIPSrc:
		return FieldIPv6Src
	case FieldIPDst:
		return FieldIPv6Dst
	}
	return f
}
