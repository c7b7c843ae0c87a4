package handlers

import (
	"encoding/binary"

	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// LoadMulticast sets reg.Multicast from the destination MAC.
var LoadMulticast flow.Action = flow.Move{From: flow.FieldEthDst, FromBit: 40, Bits: 1, To: reg.Multicast.Field()}

// LearnInterface has the switch remember the interface of an unbound sender, for as long as a hardware
// switch would. The switch forgets it when no rule has the action with this cookie any more.
func LearnInterface(cookie uint64) flow.Action {
	return flow.LearnPort{Table: flow.TableLearned, HardTimeout: 300, Cookie: cookie}
}

// Subject is the port that the present stage is about: the source until the forward stage, and the
// destination from then on. A frame carries it in its metadata.
type Subject uint64

const (
	// NoPort is the subject of a frame from or to a MAC that no port has.
	NoPort Subject = 0
	// UnboundPorts stands for all unbound ports of the network in RegZone. A flood reaches either all
	// of their interfaces or none.
	UnboundPorts Subject = 1 << 48
)

// SubjectOf returns the subject of a port, which is its MAC.
func SubjectOf(mac model.MAC) Subject { return Subject(rule.SubjectOf(mac)) }

// ClusterSubjectOf returns the subject of what passes between a port and its launcher pod. No rule about the port itself
// matches it, so none admits that traffic by accident.
func ClusterSubjectOf(mac model.MAC) Subject { return 1<<50 | SubjectOf(mac) }

// MAC is the inverse of SubjectOf.
func (s Subject) MAC() model.MAC { return model.MAC(binary.BigEndian.AppendUint64(nil, uint64(s))[2:]) }

// Load is the action that makes s the subject.
func (s Subject) Load() flow.Action { return flow.SetUint{Field: flow.FieldMetadata, Value: uint64(s)} }

// Match returns m for frames whose subject is s.
func (s Subject) Match(m flow.Match) flow.Match {
	m.Metadata = flow.Masked64{Value: uint64(s), Mask: ^uint64(0)}
	return m
}

// On returns copies of rules for a switch.
func On(sw model.DPID, rules ...flow.Rule) []flow.Rule {
	return AppendOn(make([]flow.Rule, 0, len(rules)), sw, rules...)
}

// AppendOn appends copies of rules for a switch.
func AppendOn(to []flow.Rule, sw model.DPID, rules ...flow.Rule) []flow.Rule {
	to = append(to, rules...)
	for i := len(to) - len(rules); i < len(to); i++ {
		to[i].Switch = sw
	}
	return to
}
