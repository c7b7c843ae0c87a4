package plan

import (
	"reflect"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// output is all that the handlers have emitted for a unit. It is immutable, and nil if empty.
type output struct {
	placements []placement
	problems   []Problem
}

// Problem is a reason why an owner lacks rules.
type Problem struct {
	Owner   flow.Owner
	Problem *model.Problem
}

// destination names a set: that of a scope, or else a switch's own.
type destination struct {
	dpid  model.DPID
	scope flow.Scope
}

func destinationOf(r *flow.Rule) destination {
	if r.Shared != nil {
		return destination{scope: r.Shared.Scope}
	}
	return destination{dpid: r.Switch}
}

type placement struct {
	destination
	block *ruleset.Block
}

func (o *output) all() []placement {
	if o == nil {
		return nil
	}
	return o.placements
}

// collect encodes what some handlers emit. What equals the former output is taken from there, so pointers tell what has changed.
func (p *Planner) collect(former *output, run func(desired.Give)) (_ *output, rules int) {
	out := &output{placements: make([]placement, 0, len(former.all()))}
	run(func(owner flow.Owner, set flow.Set) {
		p.cfg.Computed.Inc()
		rules += len(set.Rules)
		for _, problem := range set.Problems {
			out.problems = append(out.problems, Problem{owner, problem})
		}
		var conflicts []string
		out.placements, conflicts = p.encoder.encode(out.placements, owner, set)
		for _, conflict := range conflicts {
			p.cfg.Logger.Error("an owner's rules conflict with each other", "owner", owner, "not_installed", conflict)
			problem := model.Problemf(model.CodeWaiting, model.Ref{}, "a fix in kvnet: %s conflicts with another one of this owner", conflict)
			out.problems = append(out.problems, Problem{owner, problem})
		}
	})
	if len(out.placements)+len(out.problems) == 0 {
		return nil, rules
	}
	if reuse(out.placements, former.all()) && former != nil && reflect.DeepEqual(out.problems, former.problems) {
		return former, rules
	}
	out.placements = slices.Clone(out.placements) // without spare capacity
	return out, rules
}

// reuse replaces blocks by equal former ones, and reports whether nothing has changed.
func reuse(placements, former []placement) (unchanged bool) {
	// Handlers mostly emit the same blocks in the same order.
	for len(placements) > 0 && len(former) > 0 && placements[0].destination == former[0].destination && placements[0].block.Equal(former[0].block) {
		placements[0] = former[0]
		placements = placements[1:]
		former = former[1:]
	}
	type key struct {
		destination
		owner flow.Owner
	}
	blocks := make(map[key]*ruleset.Block, len(former))
	for _, x := range former {
		blocks[key{x.destination, x.block.Owner()}] = x.block
	}
	unchanged = len(placements) == len(former)
	for i, x := range placements {
		k := key{x.destination, x.block.Owner()}
		if old := blocks[k]; old != nil && old.Equal(x.block) {
			placements[i].block = old
			delete(blocks, k)
		} else {
			unchanged = false
		}
	}
	return unchanged
}

func difference(former, next *output) (removed, added []placement) {
	removed, added = state.Changed(former.all(), next.all())
	if len(removed) == 0 || len(added) == 0 {
		return removed, added
	}
	count := make(map[placement]int, len(removed))
	for _, x := range slices.Concat(removed, added) {
		count[x]++
	}
	inBoth := func(x placement) bool { return count[x] > 1 }
	return slices.DeleteFunc(slices.Clone(removed), inBoth), slices.DeleteFunc(slices.Clone(added), inBoth)
}

// encoder turns an owner's set into a block for each destination.
type encoder struct {
	blocks ruleset.Encoder
	parts  []part
}

type part struct {
	destination
	rules  []*flow.Rule
	groups []flow.Group
}

// encode appends the placements of a set, and describes the rules and groups that it leaves out as conflicting.
func (e *encoder) encode(out []placement, owner flow.Owner, set flow.Set) (_ []placement, conflicts []string) {
	if len(set.Groups) > 1 {
		set.Groups, conflicts = mergeGroups(set.Groups)
	}
	e.split(set)
	for i, x := range e.parts {
		if i > 0 && x.sameRules(e.parts[i-1]) { // many switches get copies
			out = append(out, placement{x.destination, out[len(out)-1].block})
			continue
		}
		block := e.blocks.Block(owner, x.rules, x.groups)
		if block.MayHaveDuplicates() {
			merged, more := mergeRules(x.rules)
			block = e.blocks.Block(owner, merged, x.groups)
			conflicts = append(conflicts, more...)
		}
		out = append(out, placement{x.destination, block})
	}
	for _, x := range e.parts {
		clear(x.rules) // or they would keep the set alive
	}
	return out, conflicts
}

func (e *encoder) split(set flow.Set) {
	e.parts = e.parts[:0]
	index := map[destination]int{}
	partOf := func(d destination) *part {
		n := len(e.parts)
		if n > 0 && e.parts[n-1].destination == d {
			return &e.parts[n-1]
		}
		if i, ok := index[d]; ok {
			return &e.parts[i]
		}
		index[d] = n
		e.parts = slices.Grow(e.parts, 1)[:n+1]
		e.parts[n] = part{destination: d, rules: e.parts[n].rules[:0]}
		return &e.parts[n]
	}
	for i := range set.Rules {
		x := partOf(destinationOf(&set.Rules[i]))
		x.rules = append(x.rules, &set.Rules[i])
	}
	for _, g := range set.Groups {
		x := partOf(destination{dpid: g.Switch, scope: g.Scope})
		x.groups = append(x.groups, g)
	}
}

func (x part) sameRules(o part) bool {
	return len(x.groups)+len(o.groups) == 0 && slices.EqualFunc(x.rules, o.rules, func(a, b *flow.Rule) bool {
		return a.Shared == b.Shared && a.Table == b.Table && a.Priority == b.Priority && a.Match == b.Match && sameEffect(a, b)
	})
}
