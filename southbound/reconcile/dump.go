package reconcile

import (
	"context"
	"iter"
	"slices"
	"sync"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
)

// dump holds all rules of a switch without decoding them. Decoded they take several times the memory.
type dump struct {
	flows []openflow.FlowStats
	bytes []byte // of their matches and instructions
}

// dumps are used again, because a new leader reads one switch after another.
var dumps = sync.Pool{New: func() any { return new(dump) }}

// newDump returns a function that reads all rules of a switch. They are valid until release is called.
func newDump() (read func(context.Context, Session) ([]openflow.FlowStats, error), release func()) {
	d := dumps.Get().(*dump)
	return d.read, func() {
		clear(d.flows)
		dumps.Put(d)
	}
}

func (d *dump) read(ctx context.Context, s Session) ([]openflow.FlowStats, error) {
	d.flows, d.bytes = d.flows[:0], d.bytes[:0]
	err := eachFlow(ctx, s, allFlows, func(rules iter.Seq[*openflow.FlowStats]) {
		for f := range rules {
			kept := *f
			kept.MatchBytes, kept.InstructionBytes = d.keep(f.MatchBytes), d.keep(f.InstructionBytes)
			d.flows = append(d.flows, kept)
		}
	})
	return d.flows, err
}

// keep returns a copy of b.
func (d *dump) keep(b []byte) []byte {
	if len(b) > cap(d.bytes)-len(d.bytes) { // earlier copies stay where they are
		d.bytes = make([]byte, 0, 2*cap(d.bytes)+len(b))
	}
	start := len(d.bytes)
	d.bytes = append(d.bytes, b...)
	return slices.Clip(d.bytes[start:])
}

// undecoded returns rules as a dump does.
func undecoded(flows []openflow.FlowEntry) []openflow.FlowStats {
	out := make([]openflow.FlowStats, len(flows))
	for i := range flows {
		out[i] = flows[i].Stats()
	}
	return out
}

// decodeRule decodes a rule of a dump. ok is false if it uses something that flow.Rule lacks.
func decodeRule(f *openflow.FlowStats) (r flow.Rule, ok bool) {
	if f.Idle != 0 || f.Hard != 0 || wire.DecodeMatchInto(&r.Match, f.MatchBytes) != nil {
		return r, false
	}
	var err error
	r.Table, r.Priority = f.Table, f.Priority
	r.Actions, r.Goto, err = wire.DecodeInstructions(f.InstructionBytes)
	return r, err == nil && r.Validate() == nil
}
