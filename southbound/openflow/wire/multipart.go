package wire

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// Types of multipart messages (OpenFlow 1.3.5, section 7.3.5).
const (
	MultipartDesc        uint16 = 0
	MultipartFlow        uint16 = 1
	MultipartAggregate   uint16 = 2
	MultipartPortStats   uint16 = 4
	MultipartGroupDesc   uint16 = 7
	MultipartMeterStats  uint16 = 9
	MultipartMeterConfig uint16 = 10
	MultipartPortDesc    uint16 = 13
)

// AnyPort, AnyGroup and AllTables select everything.
const (
	AnyPort   uint32 = 0xffffffff
	AnyGroup  uint32 = 0xffffffff
	AllTables uint8  = 0xff
)

// DecodeMultipart splits one part of a MULTIPART_REPLY. The body aliases b.
func DecodeMultipart(b []byte) (typ uint16, more bool, body []byte, err error) {
	r, _, err := message(b, TypeMultipartReply)
	if err != nil {
		return 0, false, nil, fmt.Errorf("decode a multipart reply: %w", err)
	}
	typ, more = r.U16(), r.U16()&1 != 0
	r.Skip(4)
	body = r.Rest()
	if r.Err != nil {
		return 0, false, nil, fmt.Errorf("decode a multipart reply: %w", r.Err)
	}
	return typ, more, body, nil
}

// Desc describes a switch.
type Desc struct{ Manufacturer, Hardware, Software, Serial, Datapath string }

// DescLen is the length of the body of a DESC reply.
const DescLen = 4*256 + 32

// DecodeDesc decodes the body of a DESC reply.
func DecodeDesc(b []byte) (Desc, error) {
	r := &reader{Data: b}
	text := func(n int) string {
		s, _, _ := bytes.Cut(r.Take(n), []byte{0})
		return string(s)
	}
	d := Desc{text(256), text(256), text(256), text(32), text(256)}
	if r.Err != nil {
		return Desc{}, fmt.Errorf("decode a description: %w", r.Err)
	}
	return d, nil
}

// DecodePorts decodes the body of a PORT_DESC reply.
func DecodePorts(b []byte) ([]model.SwitchPort, error) {
	r := &reader{Data: b}
	var out []model.SwitchPort
	for r.More() {
		out = append(out, readPort(r))
	}
	if r.Err != nil {
		return nil, fmt.Errorf("decode descriptions of ports: %w", r.Err)
	}
	return out, nil
}

// DecodeFlows decodes the body of a FLOW reply.
func DecodeFlows(b []byte) ([]FlowEntry, error) {
	var out []FlowEntry
	err := EachFlow(b, func(f *FlowStats) { out = append(out, f.decode()) })
	if err != nil {
		return nil, err
	}
	return out, nil
}

// EachFlow calls f for each entry in the body of a FLOW reply. The entry and its bytes,
// which alias b, are valid until f returns.
func EachFlow(b []byte, f func(*FlowStats)) error {
	r := reader{Data: b}
	var x FlowStats
	for r.More() {
		n := int(r.U16())
		e := reader{Data: r.Take(n - 2), Err: r.Err}
		x.read(&e)
		if e.Err != nil {
			r.Fail("%w", e.Err)
			break
		}
		f(&x)
	}
	if r.Err != nil {
		return fmt.Errorf("decode flow entries: %w", r.Err)
	}
	return nil
}

// read reads what follows the length of an entry. It checks the length of the fixed part only once,
// because audits read millions of entries.
func (f *FlowStats) read(r *reader) {
	const fixedLen = 46
	b := r.Take(fixedLen)
	if len(b) < fixedLen {
		return
	}
	be := binary.BigEndian
	f.Table = b[0]
	f.Duration = time.Duration(be.Uint32(b[2:]))*time.Second + time.Duration(be.Uint32(b[6:]))
	f.Priority = be.Uint16(b[10:])
	f.Idle = be.Uint16(b[12:])
	f.Hard = be.Uint16(b[14:])
	f.Flags = be.Uint16(b[16:])
	f.Cookie = be.Uint64(b[22:])
	f.Packets = be.Uint64(b[30:])
	f.Bytes = be.Uint64(b[38:])
	f.MatchBytes = readMatchBytes(r)
	f.InstructionBytes = r.Rest()
}

// decode reads the rule of an entry. The result has bytes of its own.
func (f *FlowStats) decode() FlowEntry {
	e := FlowEntry{Table: f.Table, Priority: f.Priority, Cookie: f.Cookie, Flags: f.Flags, Idle: f.Idle, Hard: f.Hard,
		Duration: f.Duration, Packets: f.Packets, Bytes: f.Bytes, Rule: flow.Rule{Table: f.Table, Priority: f.Priority}}
	// One allocation holds both.
	own, n := slices.Concat(f.MatchBytes, f.InstructionBytes), len(f.MatchBytes)
	e.MatchBytes, e.InstructionBytes = own[:n:n], own[n:]
	rule, err := f.rule()
	if err != nil {
		e.DecodeErr = fmt.Errorf("decode the rule of table %d, priority %d: %w", f.Table, f.Priority, err)
		return e
	}
	e.Rule = rule
	return e
}

// WithoutTimeouts decodes the entry as if it had no timeouts, which a rule that the switch has learned has.
func (e FlowEntry) WithoutTimeouts() FlowEntry {
	f := FlowStats{Table: e.Table, Priority: e.Priority, Cookie: e.Cookie, Flags: e.Flags, Duration: e.Duration,
		Packets: e.Packets, Bytes: e.Bytes, MatchBytes: e.MatchBytes, InstructionBytes: e.InstructionBytes}
	return f.decode()
}

func (f *FlowStats) rule() (flow.Rule, error) {
	m, err := DecodeMatch(f.MatchBytes)
	if err != nil {
		return flow.Rule{}, err
	}
	actions, table, err := DecodeInstructions(f.InstructionBytes)
	if err != nil {
		return flow.Rule{}, err
	}
	if f.Idle != 0 || f.Hard != 0 {
		return flow.Rule{}, fmt.Errorf("the rule has timeouts (idle %d s, hard %d s)", f.Idle, f.Hard)
	}
	rule := flow.Rule{Table: f.Table, Priority: f.Priority, Match: m, Actions: actions, Goto: table}
	return rule, rule.Validate()
}

func readDuration(r *reader) time.Duration {
	return time.Duration(r.U32())*time.Second + time.Duration(r.U32())
}

// DecodeGroups decodes the body of a GROUP_DESC reply.
func DecodeGroups(b []byte) ([]GroupEntry, error) {
	r := &reader{Data: b}
	var out []GroupEntry
	for r.More() {
		n := int(r.U16())
		body := r.Sub(n - 2)
		typ := body.U8()
		body.Skip(1)
		g := GroupEntry{Group: flow.Group{ID: body.U32()}}
		if body.Err != nil {
			r.Fail("%w", body.Err)
			break
		}
		g.Group.Type = flow.GroupType(typ)
		g.Group.Buckets, g.DecodeErr = decodeBuckets(body)
		if g.DecodeErr == nil {
			g.DecodeErr = g.Group.Validate()
		}
		if g.DecodeErr != nil {
			g = GroupEntry{flow.Group{ID: g.Group.ID}, fmt.Errorf("decode group 0x%08x: %w", g.Group.ID, g.DecodeErr)}
		}
		out = append(out, g)
	}
	if r.Err != nil {
		return nil, fmt.Errorf("decode descriptions of groups: %w", r.Err)
	}
	return out, nil
}

// DecodeBuckets decodes a list of buckets.
func DecodeBuckets(b []byte) ([]flow.Bucket, error) { return decodeBuckets(&reader{Data: b}) }

func decodeBuckets(r *reader) ([]flow.Bucket, error) {
	var out []flow.Bucket
	for r.More() {
		n := int(r.U16())
		b := r.Sub(n - 2)
		bucket := flow.Bucket{Weight: b.U16()}
		port, group := b.U32(), b.U32()
		b.Skip(4)
		if b.Err != nil {
			return nil, b.Err
		}
		if port != AnyPort || group != AnyGroup {
			return nil, fmt.Errorf("bucket that watches port %d or group %d", port, group)
		}
		var err error
		if bucket.Actions, err = decodeActions(b); err != nil {
			return nil, err
		}
		out = append(out, bucket)
	}
	return out, r.Err
}

// PortStats are the counters of a port.
type PortStats struct {
	Number                                             uint32
	RxPackets, TxPackets, RxBytes, TxBytes             uint64
	RxDropped, TxDropped, RxErrors, TxErrors           uint64
	RxFrameErrors, RxOverErrors, RxCRCErrs, Collisions uint64
	Duration                                           time.Duration
}

// DecodePortStats decodes the body of a PORT_STATS reply.
func DecodePortStats(b []byte) ([]PortStats, error) {
	r := &reader{Data: b}
	var out []PortStats
	for r.More() {
		p := PortStats{Number: r.U32()}
		r.Skip(4)
		for _, c := range []*uint64{&p.RxPackets, &p.TxPackets, &p.RxBytes, &p.TxBytes, &p.RxDropped, &p.TxDropped,
			&p.RxErrors, &p.TxErrors, &p.RxFrameErrors, &p.RxOverErrors, &p.RxCRCErrs, &p.Collisions} {
			*c = r.U64()
		}
		p.Duration = readDuration(r)
		out = append(out, p)
	}
	if r.Err != nil {
		return nil, fmt.Errorf("decode statistics of ports: %w", r.Err)
	}
	return out, nil
}

// DecodeAggregate decodes the body of an AGGREGATE reply: the number of rules.
func DecodeAggregate(b []byte) (rules uint64, err error) {
	r := &reader{Data: b}
	r.Skip(8 + 8) // packets and bytes
	rules = uint64(r.U32())
	r.Skip(4)
	if r.Err != nil {
		return 0, fmt.Errorf("decode the number of rules: %w", r.Err)
	}
	return rules, nil
}
