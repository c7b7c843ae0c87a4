package adopt

import (
	"context"
	"encoding/binary"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
	"kvnet/southbound/reconcile/internal/ruleset"
	"kvnet/southbound/reconcile/internal/switchsync"
)

// wantedCookies returns the cookies of the rules that a switch should have, by their keys there.
func wantedCookies(t ruleset.Target) map[flow.Key]uint64 {
	wanted := map[flow.Key]uint64{}
	for f := range t.Flows(ruleset.AllKeys) {
		if f.Missing == "" {
			wanted[t.Ports.Rule(f.Rule().Decode()).Key()] = f.Cookie
		}
	}
	return wanted
}

// survey says what an adoption does on a switch with these rules and groups.
// It deletes the foreign groups to which no remaining rule forwards.
func survey(t ruleset.Target, flows []openflow.FlowEntry, groups []openflow.GroupEntry, r Request) Result {
	wanted := wantedCookies(t)
	v := Result{Added: len(wanted)}
	used := map[uint32]bool{}
	for i := range flows {
		f := &flows[i]
		cookie, inPlace := wanted[keyOf(f)]
		if inPlace && (cookie == f.Cookie || r.matches(f.Cookie)) {
			v.Added--
		}
		switch {
		case !r.matches(f.Cookie):
			for _, id := range groupsOf(f) {
				used[id] = true
			}
		case inPlace:
			v.Replaced++
		default:
			v.Removed = append(v.Removed, removedRule(f))
		}
	}
	if v.Matched = v.Replaced + len(v.Removed); v.Matched == 0 {
		return Result{}
	}
	useNested(used, groups)
	for _, g := range groups {
		if !used[g.Group.ID] && !ruleset.OwnGroup(g.Group.ID) {
			v.Groups = append(v.Groups, g.Group.ID)
		}
	}
	slices.Sort(v.Groups)
	return v
}

// Preview says what would change on a switch that another kvnet has programmed. It only reads.
func Preview(ctx context.Context, s switchsync.Session, t ruleset.Target) Result {
	flows, groups, err := dump(ctx, s)
	if err != nil {
		return Result{Err: err}
	}
	var v Result
	wanted := wantedCookies(t)
	for i := range flows {
		f := &flows[i]
		if !ruleset.OwnCookie(f.Cookie) {
			continue
		}
		v.Matched++
		if _, inPlace := wanted[keyOf(f)]; inPlace {
			v.Replaced++
		} else {
			v.Removed = append(v.Removed, RemovedRule{Rule: removedRule(f).Rule})
		}
	}
	v.Added = len(wanted) - v.Replaced
	for _, g := range groups {
		if id := g.Group.ID; ruleset.OwnGroup(id) && len(t.Group(id)) == 0 {
			v.Groups = append(v.Groups, id)
		}
	}
	return v
}

// keyOf is the key of a rule, also if kvnet can't read what the rule does.
func keyOf(f *openflow.FlowEntry) flow.Key {
	if f.DecodeErr == nil {
		return f.Rule.Key()
	}
	m, err := wire.DecodeMatch(f.MatchBytes)
	if err != nil {
		return flow.Key{} // kvnet has no such rule
	}
	return flow.Key{Table: f.Table, Priority: f.Priority, Match: m}
}

// useNested adds the groups that used groups and kvnet's own lead to.
func useNested(used map[uint32]bool, groups []openflow.GroupEntry) {
	for more := true; more; {
		more = false
		for _, g := range groups {
			if !used[g.Group.ID] && !ruleset.OwnGroup(g.Group.ID) {
				continue
			}
			for _, b := range g.Group.Buckets {
				for _, id := range groupsIn(b.Actions) {
					more = more || !used[id]
					used[id] = true
				}
			}
		}
	}
}

func groupsIn(actions []flow.Action) (ids []uint32) {
	for a := range flow.Deep(actions) {
		if g, ok := a.(flow.ToGroup); ok {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// groupAction is the head of an OFPAT_GROUP action: type 22, length 8.
const groupAction = 22<<16 | 8

// groupsOf lists the groups that a rule leads to. In a rule that kvnet can't read
// everything that looks like such an action counts, so that rather too many groups
// stay than too few.
func groupsOf(f *openflow.FlowEntry) (ids []uint32) {
	if f.DecodeErr == nil {
		return groupsIn(f.Rule.Actions)
	}
	for b := f.InstructionBytes; len(b) >= 8; b = b[4:] {
		if binary.BigEndian.Uint32(b) == groupAction {
			ids = append(ids, binary.BigEndian.Uint32(b[4:]))
		}
	}
	return ids
}
