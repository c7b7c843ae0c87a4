package ruleset

import (
	"cmp"
	"hash/maphash"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/internal/ofwire"
	"kvnet/southbound/openflow/wire"
)

// This file has what the package knows of OpenFlow's layout. It lets a switch get its rules without decoding them.

const (
	instructionLen = 8 // of a meter instruction, and of the header of a list of actions
	conjunctionLen = 16
	// maxRuleLen is what a flow-mod in a bundle leaves for match and instructions.
	maxRuleLen = wire.MaxLen - 48 - 24

	atInPort       = 8 // in a match, whose first field it is
	atOutputPort   = 4
	atResubmitPort = 10
	atCloneActions = 16
)

// placeholder is encoded for a named port.
var placeholder = flow.NumberedPort(1)

// portField is where instructions have the number of a port.
type portField struct {
	kind   refKind
	offset int
	port   flow.Port
}

// appendPortFields appends the fields of actions that are encoded in instructions from an offset on, in the order of mapPorts.
func appendPortFields(fields []portField, actions []flow.Action, instructions []byte, offset int) []portField {
	for _, a := range actions {
		switch a := a.(type) {
		case flow.Meter:
			offset += instructionLen
			continue
		case flow.Output:
			fields = append(fields, portField{refPort32, offset + atOutputPort, a.Port})
		case flow.ResubmitFrom:
			fields = append(fields, portField{refPort16, offset + atResubmitPort, a.Port})
		case flow.Clone:
			fields = appendPortFields(fields, a.Actions(), instructions, offset+atCloneActions)
		}
		offset += int(be.Uint16(instructions[offset+2:]))
	}
	return fields
}

// appendConjunctions appends instructions with the conjunctions of all rules that have some. They are
// sorted, so that the cookie does not depend on which owner came first.
func appendConjunctions(b []byte, rules []Rule) []byte {
	actions := make([]string, 0, 8)
	previous := ""
	for _, r := range rules {
		instructions := r.record().instructions()
		if !r.IsConjunction() || instructions == previous {
			continue
		}
		previous = instructions
		for rest := instructions[instructionLen:]; rest != ""; rest = rest[conjunctionLen:] {
			actions = append(actions, rest[:conjunctionLen])
		}
	}
	const atID = 12 // after the dimension and the number of dimensions
	slices.SortFunc(actions, func(x, y string) int { return cmp.Or(cmp.Compare(x[atID:], y[atID:]), cmp.Compare(x, y)) })
	start := len(b)
	b = append(b, previous[:instructionLen]...)
	for _, a := range slices.Compact(actions) {
		b = append(b, a...)
	}
	be.PutUint16(b[start+2:], uint16(len(b)-start))
	return b
}

// Slot identifies a table, priority and match on a switch. A rule replaces the one in its slot.
type Slot uint64

// SlotOf hashes an encoded key. The order of the fields does not count, because switches report them in their own.
func SlotOf(table uint8, priority uint16, match []byte) Slot {
	sum := uint64(table)<<16 | uint64(priority)
	if len(match) < 4 {
		return Slot(sum)
	}
	match = match[:min(len(match), int(be.Uint16(match[2:])))]
	for start := 4; start+4 <= len(match); {
		end := min(len(match), start+4+int(match[start+3]))
		if field := match[start:end]; be.Uint16(field) == classExperimenter {
			sum += hashExperimenterField(field)
		} else {
			sum += maphash.Bytes(seed, field)
		}
		start = end
	}
	return Slot(sum)
}

const classExperimenter = 0xffff

// hashExperimenterField hashes a field as kvnet writes it. Open vSwitch reports tcp_flags under another header.
func hashExperimenterField(field []byte) uint64 {
	r := ofwire.Reader{Data: field}
	o := r.OXM()
	if r.Err != nil {
		return maphash.Bytes(seed, field)
	}
	header := o.Field.Header()
	if o.Mask != nil {
		const hasMask = 1 << 8
		header += hasMask + uint32(len(o.Mask))
	}
	b := be.AppendUint32(make([]byte, 0, 8), header)
	return maphash.Bytes(seed, append(append(b, o.Value...), o.Mask...))
}
