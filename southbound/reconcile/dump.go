package reconcile

import (
	"context"
	"iter"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
)

// dumpFlows reads all rules of a switch without decoding them. Decoded they take several times
// the memory, and a new leader reads all switches at once.
func dumpFlows(ctx context.Context, s Session) (flows []openflow.FlowStats, err error) {
	ctx, cancel := context.WithTimeout(ctx, ioTimeout)
	defer cancel()
	err = s.EachFlow(ctx, allFlows, func(rules iter.Seq[*openflow.FlowStats]) {
		for f := range rules {
			kept, n := *f, len(f.MatchBytes)
			b := slices.Concat(f.MatchBytes, f.InstructionBytes)
			kept.MatchBytes, kept.InstructionBytes = b[:n:n], b[n:]
			flows = append(flows, kept)
		}
	})
	return flows, err
}

// undecoded returns rules as dumpFlows does.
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
