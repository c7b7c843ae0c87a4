package switchsync

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// opKind is the kind of a message. A batch is sent in this order.
type opKind uint8

const (
	groupAdd opKind = iota
	groupModify
	flowAdd
	flowDelete
	strayDelete
	foreignFlowDelete
	foreignGroupDelete
	groupDelete
	packetOut
)

// metricLabels are the kinds in Config.Messages.
var metricLabels = [...]string{
	groupAdd: "group_add", groupModify: "group_modify", flowAdd: "flow_add", flowDelete: "flow_delete", strayDelete: "flow_delete",
	foreignFlowDelete: "flow_delete", foreignGroupDelete: "group_delete", groupDelete: "group_delete", packetOut: "packet_out",
}

// op is a message, and what it means once the switch has confirmed it.
type op struct {
	kind     opKind
	group    uint32
	owner    flow.Owner // backs off if the switch refuses the message
	flow     *ruleset.Flow
	replaced *ruleset.Flow // in the slot of an added flow
	message  openflow.Message
}

// batch is the part of the difference that may be sent now.
type batch struct {
	ops       []op
	additions []*ruleset.Flow
}

// inOrder puts a rule before those that it overrules, so that a split bundle passes nothing that a firewall policy denies.
func inOrder(a, b *ruleset.Flow) int {
	return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Cookie, b.Cookie))
}

// stageInSplit orders the tables of a change that takes several bundles. No packet may reach the security groups before
// the rule that diverts it to its firewall policies, and a new port may send nothing before all its filters are there.
func stageInSplit(table uint8) int {
	switch {
	case table == flow.TableGroupRules:
		return 0
	case table == flow.TableFirewallRules6: // as in IPv4, ports leave a policy's former version before its rules are replaced
		return 2
	case table > flow.TableClassifyMAC:
		return 1
	}
	return 3
}

// nextBatch leaves out the owners that back off, and the deletions that must wait.
func (s *Syncer) nextBatch(now time.Time) batch {
	d := &s.diff
	b := batch{ops: make([]op, 0, len(d.additions)+len(d.removals)+len(d.groups))}
	for _, f := range d.additions {
		if f.Err != nil {
			s.refuse(f.Rule().Owner(), "the rule can't be written to a switch: "+f.Err.Error(), now)
		}
	}
	s.setGroups(&b, now)
	replaced := s.addFlows(&b, now)
	if d.hasDeletions() {
		s.deleteUnwanted(&b, replaced, now)
	}
	return b
}

func (d *diff) hasDeletions() bool { return len(d.removals)+len(d.strays)+len(d.groups) > 0 }

func (s *Syncer) setGroups(b *batch, now time.Time) {
	for _, id := range slices.Sorted(maps.Keys(s.diff.groups)) {
		g := s.diff.groups[id]
		if g.wanted == nil || s.diff.backsOff(g.owner, now) {
			continue
		}
		o := op{kind: groupAdd, group: id, owner: g.owner}
		encode := openflow.AddGroup
		if g.installed != nil { // deleting it would delete its rules
			o.kind = groupModify
			encode = openflow.ModifyGroup
		}
		var err error
		if o.message, err = encode(*g.wanted); err != nil {
			s.refuse(g.owner, "the group can't be written to a switch: "+err.Error(), now)
			continue
		}
		b.ops = append(b.ops, o)
	}
}

// addFlows returns the unwanted rules that need no deletion, because an addition replaces them now or later.
func (s *Syncer) addFlows(b *batch, now time.Time) (replaced map[*ruleset.Flow]bool) {
	d := &s.diff
	occupants := make(map[ruleset.Slot]*ruleset.Flow, len(d.removals))
	for _, r := range d.removals {
		occupants[r.Slot] = r.Flow
	}
	for _, f := range d.strays {
		occupants[f.Slot] = f
	}
	b.additions = make([]*ruleset.Flow, 0, len(d.additions))
	for _, f := range d.additions {
		if old := occupants[f.Slot]; old != nil {
			put(&replaced, old, true)
		}
		if len(d.backoffs) == 0 || !d.backsOff(f.Rule().Owner(), now) {
			b.additions = append(b.additions, f)
		}
	}
	slices.SortFunc(b.additions, inOrder)
	if len(b.ops)+len(b.additions) > MaxBundle {
		slices.SortStableFunc(b.additions, func(x, y *ruleset.Flow) int { return stageInSplit(x.Table) - stageInSplit(y.Table) })
	}
	var encoder openflow.Encoder
	for _, f := range b.additions {
		b.ops = append(b.ops, op{kind: flowAdd, owner: f.Rule().Owner(), flow: f, replaced: occupants[f.Slot], message: encoder.AddFlow(f.EncodedRule, f.Cookie)})
	}
	return replaced
}

func (s *Syncer) deleteUnwanted(b *batch, replaced map[*ruleset.Flow]bool, now time.Time) {
	d := &s.diff
	held := s.holdsDeletions(now)
	released := s.inbox.lastReleased()
	allowed := func(owner flow.Owner, since obsolescence) bool {
		return !held && since.wave <= released && !d.backsOff(owner, now)
	}
	// A rule whose input port has a new number goes with its successor, whatever else is held.
	renumbered := map[string]bool{}
	for i := 0; held && i < len(b.additions); i++ {
		renumbered[b.additions[i].Rule().Key()] = true
	}
	var flows []*ruleset.Flow
	for _, r := range d.removals {
		if !replaced[r.Flow] && (allowed(r.Rule().Owner(), r.obsolescence) || renumbered[r.Rule().Key()]) {
			flows = append(flows, r.Flow)
		}
	}
	for _, f := range d.strays {
		if !replaced[f] && !held {
			flows = append(flows, f)
		}
	}
	slices.SortFunc(flows, inOrder)
	for _, f := range flows {
		b.ops = append(b.ops, d.deletion(f))
	}
	for _, id := range slices.Sorted(maps.Keys(d.groups)) {
		if g := d.groups[id]; g.wanted == nil && allowed(g.owner, g.obsolescence) {
			b.ops = append(b.ops, op{kind: groupDelete, group: id, owner: g.owner, message: openflow.DeleteGroup(id)})
		}
	}
}

// deletion goes by cookie where it can, so that it cannot hit a newer rule in the same slot.
func (d *diff) deletion(f *ruleset.Flow) op {
	if d.removals[f.Cookie].Flow != f {
		return op{kind: strayDelete, flow: f, message: openflow.DeleteStrict(f.EncodedRule)}
	}
	return op{kind: flowDelete, owner: f.Rule().Owner(), flow: f, message: openflow.DeleteFlows(f.Table, f.Cookie, ^uint64(0))}
}

// HoldsDeletions reports whether rules that look unwanted may only lack a port or a bridge that is about to appear.
func (c *Conn) HoldsDeletions() bool { return c.s.holdsDeletions(time.Now()) }

func (s *Syncer) holdsDeletions(now time.Time) bool {
	age := now.Sub(s.since)
	return age < s.cfg.DeleteHold && len(s.diff.unresolved) > 0 || age < s.cfg.AssembleHold && s.env.Assembling()
}

// nextAttempt returns when a backoff or hold ends that was in force at some time.
func (s *Syncer) nextAttempt(after time.Time) (next time.Time) {
	consider := func(end time.Time) {
		if end.After(after) {
			next = Earliest(next, end)
		}
	}
	for _, b := range s.diff.backoffs {
		consider(b.until)
	}
	if s.diff.hasDeletions() || len(s.meters.outdated) > 0 {
		consider(s.since.Add(s.cfg.DeleteHold))
		consider(s.since.Add(s.cfg.AssembleHold))
	}
	return next
}
