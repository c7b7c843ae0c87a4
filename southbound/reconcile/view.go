package reconcile

import (
	"slices"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/plan"
	"kvnet/southbound/reconcile/internal/ruleset"
	"kvnet/southbound/reconcile/internal/switchsync"
)

var ruleStates = [...]RuleState{
	switchsync.Pending: StatePending, switchsync.Installed: StateInstalled, switchsync.Refused: StateRefused, switchsync.Conflict: StateConflict,
}

// appendViews appends the rules and groups that the owners of some blocks have in the slots of those blocks.
func appendViews(out []RuleView, s *switchsync.Snapshot, blocks []*ruleset.Block, filter Filter) []RuleView {
	var claims []ruleset.Rule
	var groups []uint32
	owners := map[flow.Owner]bool{}
	for _, b := range blocks {
		claims, groups = slices.AppendSeq(claims, b.Rules()), slices.AppendSeq(groups, b.GroupIDs)
		owners[b.Owner()] = true
	}
	filter = Filter{Failed: filter.Failed, Picks: func(o flow.Owner) bool { return owners[o] }}
	return appendGroupViews(appendRuleViews(out, s, ruleset.KeysOf(claims), filter), s, groups, filter)
}

func appendRuleViews(out []RuleView, s *switchsync.Snapshot, keys ruleset.Keys, filter Filter) []RuleView {
	for f := range s.Flows(keys) {
		for _, claim := range f.Claims {
			if !filter.owner(claim.Owner()) {
				continue
			}
			if state, reason := s.RuleState(f, claim); filter.state(ruleStates[state]) {
				text := s.Ports.Rule(claim.Decode()).String()
				out = append(out, RuleView{Switch: s.Switch, Owner: claim.Owner(), Rule: text, State: ruleStates[state], Reason: reason})
			}
		}
	}
	return out
}

func appendGroupViews(out []RuleView, s *switchsync.Snapshot, ids []uint32, filter Filter) []RuleView {
	for _, id := range ids {
		claims := s.Group(id)
		for _, claim := range claims {
			if state, reason := s.GroupState(claims[0], claim); filter.owner(claim.Owner) && filter.state(ruleStates[state]) {
				text := s.Ports.Group(claim.Group).String()
				out = append(out, RuleView{Switch: s.Switch, Owner: claim.Owner, Rule: text, State: ruleStates[state], Reason: reason})
			}
		}
	}
	return out
}

func (e *Engine) pickProblems(all []plan.Problem, f Filter) (out []OwnerProblem) {
	for _, p := range all {
		if f.owner(p.Owner) && f.keeps(p.Problem) {
			out = append(out, OwnerProblem{p.Owner, e.withAwaitedNodes(p.Problem)})
		}
	}
	return out
}

// problems lists the owners that wait for a port of the switch, or for a switch that was lost.
func (t *target) problems(f Filter) (out []OwnerProblem) {
	status := t.Status()
	ref := model.Ref{Kind: model.KindSwitch, Key: t.dpid.String()}
	for _, m := range status.MissingPorts {
		if status.Connected && f.owner(m.Owner) {
			p := model.Problemf(model.CodeNoSwitchPort, ref, "port %s on switch %s", m.Name, t.dpid)
			p.Field = m.Name
			out = append(out, OwnerProblem{m.Owner, p})
		}
	}
	if !status.WasConnected || status.Connected && !t.engine.announcer.Unresponsive(t.dpid) {
		return out
	}
	for owner := range t.Snapshot().PendingOwners(!f.WithoutRemovals) {
		if f.owner(owner) {
			out = append(out, OwnerProblem{owner, model.Problemf(model.CodeSwitchOffline, ref, "switch %s to reconnect", t.dpid)})
		}
	}
	return out
}
