package flow

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// String writes r in the grammar of ovs-ofctl, the match fields in the order of
// `ovs-ofctl dump-flows`. Switch and Announce are no part of the text.
func (r Rule) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "table=%d,priority=%d", r.Table, r.Priority)
	if m := r.Match.String(); m != "" {
		b.WriteString("," + m)
	}
	b.WriteString(",actions=")
	b.WriteString(instructions(r.Actions, r.Goto))
	return b.String()
}

// instructions writes actions and the table to go on in.
func instructions(actions []Action, table uint8) string {
	parts := make([]string, 0, len(actions)+1)
	for _, a := range actions {
		parts = append(parts, a.String())
	}
	if table != 0 {
		parts = append(parts, "goto_table:"+strconv.Itoa(int(table)))
	}
	if len(parts) == 0 {
		return "drop"
	}
	return strings.Join(parts, ",")
}

// String writes m as ovs-ofctl does; the match of any packet is empty.
func (m Match) String() string {
	type word struct {
		rank int
		text string
	}
	words := make([]word, 0, 16)
	shorthand := m.shorthand()
	for f, v := range m.values {
		switch {
		case f.name == FieldEthType && shorthand != "":
			words = append(words, word{shorthandRank, shorthand})
		case f.name == FieldIPProto && shorthand != "" && shorthand == protoNames[ipProtocol{m.EthType, m.IPProto}]:
		default:
			words = append(words, word{f.rank, f.text(&m, v)})
		}
	}
	slices.SortStableFunc(words, func(a, b word) int { return a.rank - b.rank })
	parts := make([]string, 0, 16)
	for _, w := range words {
		parts = append(parts, w.text)
	}
	return strings.Join(parts, ",")
}

// text writes the value v that f has in m as name=value.
func (f *fieldInfo) text(m *Match, v Masked64) string {
	switch {
	case f.at.kind == slotPort:
		return f.word + "=" + member[Port](m, f.at).String()
	case f.at.kind == slotPrefix:
		p := *member[netip.Prefix](m, f.at)
		if p.IsSingleIP() {
			return f.word + "=" + p.Addr().String()
		}
		return f.word + "=" + p.String()
	case f.format == vlanFormat && VLAN(v.Value) == NoVLAN:
		return "vlan_tci=" + noVLANText
	}
	return f.word + "=" + f.format.text(v, f.ones())
}

type ipProtocol struct {
	ethType  uint16
	protocol uint8
}

// protoNames are the IP protocols that ovs-ofctl has a shorthand for.
var protoNames = map[ipProtocol]string{
	{EthTypeIPv4, ProtoICMP}: "icmp", {EthTypeIPv4, ProtoTCP}: "tcp", {EthTypeIPv4, ProtoUDP}: "udp", {EthTypeIPv4, ProtoSCTP}: "sctp",
	{EthTypeIPv6, ProtoICMPv6}: "icmp6", {EthTypeIPv6, ProtoTCP}: "tcp6", {EthTypeIPv6, ProtoUDP}: "udp6", {EthTypeIPv6, ProtoSCTP}: "sctp6",
}

// shorthand is the word that stands for the Ethernet type, with the IP protocol
// where there is a word for both.
func (m Match) shorthand() string {
	if n := protoNames[ipProtocol{m.EthType, m.IPProto}]; n != "" && !m.Connection {
		return n
	}
	switch m.EthType {
	case EthTypeIPv4:
		return "ip"
	case EthTypeARP:
		return "arp"
	case EthTypeRARP:
		return "rarp"
	case EthTypeIPv6:
		return "ipv6"
	}
	return ""
}

// fieldWriter collects the fields of a match.
type fieldWriter struct{ parts []string }

// String is the text of all fields.
func (w *fieldWriter) String() string { return strings.Join(w.parts, ",") }

func (w *fieldWriter) add(name, value string) { w.parts = append(w.parts, name+"="+value) }

// noVLANText is how Open vSwitch writes the match of packets without a tag.
const noVLANText = "0x0000/0x1fff"

// hex writes x as C's %#x does: zero without prefix.
func hex(x uint64) string {
	if x == 0 {
		return "0"
	}
	return "0x" + strconv.FormatUint(x, 16)
}

var fragmentNames = map[Fragment]string{
	FragmentNo: "no", FragmentYes: "yes", FragmentFirst: "first", FragmentLater: "later", FragmentNotLater: "not_later",
}

// String names f as ovs-ofctl does.
func (f Fragment) String() string {
	if n, ok := fragmentNames[f]; ok {
		return n
	}
	return strconv.Itoa(int(f))
}

// ctStateNames and tcpFlagNames are the names of the bits of CTState and TCPFlags, lowest
// first.
var (
	ctStateNames = []string{"new", "est", "rel", "rpl", "inv", "trk", "snat", "dnat"}
	tcpFlagNames = []string{"fin", "syn", "rst", "psh", "ack", "urg", "ece", "cwr", "ns", "[200]", "[400]", "[800]"}
)

// flags writes the bits of mask: those that are set in value with + and the others with -,
// or if mask has all bits, only those that are set.
func flags(names []string, value, mask uint32) string {
	if mask == allFlags(names) {
		return setFlags(names, value)
	}
	var b strings.Builder
	for i, name := range names {
		switch bit := uint32(1) << i; {
		case mask&bit == 0:
		case value&bit != 0:
			b.WriteString("+" + name)
		default:
			b.WriteString("-" + name)
		}
	}
	return b.String()
}

func allFlags(names []string) uint32 { return 1<<len(names) - 1 }

func setFlags(names []string, value uint32) string {
	var set []string
	for i, name := range names {
		if value&(1<<i) != 0 {
			set = append(set, name)
		}
	}
	if len(set) == 0 {
		return "0"
	}
	return strings.Join(set, "|")
}

// String writes g as ovs-ofctl reads it, with the weights of a select group
// always written out. Switch is not part of the text.
func (g Group) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "group_id=%d,type=%s", g.ID, g.Type)
	for _, k := range g.Buckets {
		b.WriteString(",bucket=")
		if g.Type == GroupSelect || k.Weight != 0 {
			fmt.Fprintf(&b, "weight:%d,", k.Weight)
		}
		b.WriteString("actions=" + instructions(k.Actions, 0))
	}
	return b.String()
}

// groupTypeNames are the names that ovs-ofctl gives to group types.
var groupTypeNames = map[GroupType]string{GroupAll: "all", GroupSelect: "select"}

// String names the type as ovs-ofctl does.
func (t GroupType) String() string {
	if n, ok := groupTypeNames[t]; ok {
		return n
	}
	return strconv.Itoa(int(t))
}
