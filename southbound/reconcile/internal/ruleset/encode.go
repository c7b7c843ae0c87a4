package ruleset

import (
	"hash/maphash"
	"math"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
)

// Encoder makes blocks, and reuses its buffers. The zero value is ready.
type Encoder struct {
	openflow openflow.Encoder
	records  []byte
	actions  []flow.Action
	fields   []portField
}

// Block encodes an owner's rules for one set. An invalid rule becomes a Flow with an error.
func (e *Encoder) Block(owner flow.Owner, rules []*flow.Rule, groups []flow.Group) *Block {
	b := &Block{owner: owner, ownerHash: hashOf(string(owner))}
	e.records = e.records[:0]
	for _, r := range rules {
		offset := uint32(len(e.records))
		if err := e.appendRecord(r); err != nil {
			b.withExtras().invalid[offset] = invalidRule{*r, err}
		}
		if r.Announce != nil {
			b.withExtras().announcements[offset] = r.Announce
		}
	}
	for _, g := range groups {
		x := b.withExtras()
		x.groups = append(x.groups, newGroup(g))
	}
	b.records = string(e.records)
	if len(rules) > 0 && rules[0].Shared != nil {
		b.cookies = make([]cookieCache, len(b.records)/bytesPerCookie+1)
	}
	return b
}

func (b *Block) withExtras() *extras {
	if b.extras == nil {
		b.extras = &extras{announcements: map[uint32]*flow.Announcement{}, invalid: map[uint32]invalidRule{}}
	}
	return b.extras
}

func withPlaceholder(p flow.Port) flow.Port {
	if p.Name != "" {
		return placeholder
	}
	return p
}

func (e *Encoder) appendRecord(r *flow.Rule) error {
	numbered := *r
	numbered.Match.InPort = withPlaceholder(r.Match.InPort)
	e.actions = mapPorts(e.actions[:0], r.Actions, withPlaceholder)
	numbered.Actions = e.actions
	encoded, err := e.openflow.Rule(numbered)
	if err != nil {
		text := r.String()
		encoded.Match = []byte(flow.Rule{Match: r.Match}.String())
		encoded.Instructions = []byte(text[:min(len(text), math.MaxUint16)])
	}

	start := len(e.records)
	b := slices.Grow(e.records, headerLen)[:start+headerLen]
	b = be.AppendUint16(append(b, r.Table), r.Priority)
	b = append(b, encoded.Match...)
	b = append(b, r.Match.InPort.Name...)
	key := b[start+headerLen:]
	b = append(b, encoded.Instructions...)

	var header [headerLen]byte
	be.PutUint32(header[:], uint32(maphash.Bytes(seed, key)))
	be.PutUint16(header[atKeyLen:], uint16(len(key)))
	be.PutUint16(header[atInstructionsLen:], uint16(len(encoded.Instructions)))
	f := flagInvalid
	if err == nil {
		refs := len(b)
		b, f = e.appendRefs(b, r, encoded.Instructions)
		be.PutUint32(header[atRefsLen:], uint32(len(b)-refs))
	}
	if r.Shared != nil {
		f |= flagShared
		be.PutUint16(header[atExceptionCount:], uint16(len(r.Shared.Except)))
		for _, d := range r.Shared.Except {
			b = be.AppendUint64(b, uint64(d))
		}
	}
	header[atFlags] = byte(f)
	copy(b[start:], header[:])
	e.records = b
	return err
}

// appendRefs appends the references of a valid rule, and returns its flags.
func (e *Encoder) appendRefs(b []byte, r *flow.Rule, instructions []byte) ([]byte, flags) {
	var f flags
	if r.Announce != nil {
		f |= flagAnnouncement
	}
	if r.Announce != nil && r.Match.EthType == flow.EthTypeIPv6 {
		f |= flagFrameInCookie
	}
	e.fields = appendPortFields(e.fields[:0], r.Actions, instructions, instructionLen)
	for _, field := range e.fields {
		if name := field.port.Name; name != "" {
			b = be.AppendUint16(beginRef(b, field.kind, 2+len(name)), uint16(field.offset))
			b = append(b, name...)
		} else if field.port == flow.Controller {
			f |= flagController
		}
	}
	for a := range flow.Deep(r.Actions) {
		switch a := a.(type) {
		case flow.Conjunction:
			f |= flagConjunction
		case flow.ToGroup:
			b = be.AppendUint32(beginRef(b, refGroup, 4), a.ID)
		case flow.Meter:
			if a.Packets != 0 {
				b = be.AppendUint32(beginRef(b, refCopyMeter, 8), a.ID)
				b = be.AppendUint32(b, a.Packets)
				continue
			}
			b = be.AppendUint32(beginRef(b, refMeter, 8), a.ID)
			b = be.AppendUint32(b, a.Kbps)
		case flow.CopyToController:
			b = be.AppendUint32(beginRef(b, refCopyMeter, 8), a.Meter)
			b = be.AppendUint32(b, a.Rate)
		case flow.CT:
			f |= flagConntrack
			if !a.SameZone {
				b = be.AppendUint16(beginRef(b, refZone, 2), a.Zone)
			}
			if a.NAT.Kind == flow.NATSource {
				f |= flagSourceNAT
			}
		}
	}
	return b, f
}

// Decode returns the table, priority, match and actions that were encoded.
func (r Rule) Decode() flow.Rule {
	rec := r.record()
	if rec.has(flagInvalid) {
		return r.block.extras.invalid[r.offset].rule
	}
	match, inPort := rec.match()
	instructions := []byte(rec.instructions())
	out := flow.Rule{Table: r.Table(), Priority: rec.priority()}
	// The decoders accept all that the encoders write.
	out.Match, _ = wire.DecodeMatch([]byte(match))
	out.Actions, out.Goto, _ = wire.DecodeInstructions(instructions)
	if inPort != "" {
		out.Match.InPort = flow.NamedPort(inPort)
	}
	if m, ok := r.Meter(); ok && len(out.Actions) > 0 {
		if c, copies := out.Actions[0].(flow.CopyToController); copies {
			c.Rate = m.Packets
			out.Actions[0] = c
		} else {
			out.Actions[0] = m
		}
	}
	names := map[int]string{}
	for kind, value := range rec.eachRef {
		if kind == refPort32 || kind == refPort16 {
			names[uint16At(value, 0)] = value[2:]
		}
	}
	if len(names) == 0 {
		return out
	}
	fields := appendPortFields(nil, out.Actions, instructions, instructionLen)
	out.Actions = mapPorts(out.Actions[:0], out.Actions, func(p flow.Port) flow.Port {
		if name, ok := names[fields[0].offset]; ok {
			p = flow.NamedPort(name)
		}
		fields = fields[1:]
		return p
	})
	return out
}

// Reported describes a rule that a switch has reported. It has no owner, and lacks what cannot be decoded.
func (e *Encoder) Reported(s *openflow.FlowStats) *Flow {
	r := flow.Rule{Table: s.Table, Priority: s.Priority}
	matchErr := wire.DecodeMatchInto(&r.Match, s.MatchBytes)
	r.Actions, r.Goto, _ = wire.DecodeInstructions(s.InstructionBytes)
	f := &Flow{Cookie: s.Cookie, Claims: slices.Collect(e.Block("", []*flow.Rule{&r}, nil).Rules())}
	f.EncodedRule = openflow.EncodedRule{Table: s.Table, Priority: s.Priority, Match: slices.Clone(s.MatchBytes)}
	f.Slot = SlotOf(s.Table, s.Priority, s.MatchBytes)
	// A switch may write a field in another way than kvnet does.
	if ours, err := e.openflow.Rule(flow.Rule{Match: r.Match}); err == nil && matchErr == nil {
		f.Slot = SlotOf(s.Table, s.Priority, ours.Match)
	}
	return f
}
