package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sort"
	"sync"

	"kvnet/model"
)

// lookAtGroup is look for a security group. It has the rules of its own spec, or those that a
// client of REST gave it, and the rules that are objects of their own.
func (m *mirror) lookAtGroup(ctx context.Context, id string) error {
	old := m.db.Snapshot().Get(model.KindSecurityGroup, id)
	wanted, err := m.wantedOf(ctx, securityGroups, id, old)
	if wanted == nil {
		return errors.Join(err, m.write(ctx, old, nil))
	}
	group := wanted.(*model.SecurityGroup)
	if isTeams(group) {
		for _, o := range m.objects[securityGroupRules].by(byKey, id) {
			err = errors.Join(err, &refusal{o, fmt.Errorf("spec: securityGroupId: security group %s belongs to namespace %s", id, group.Origin.Namespace)})
		}
		return err
	}
	stored, _ := old.(*model.SecurityGroup)
	next, ruleErr := m.withRuleObjects(ctx, group, stored)
	return errors.Join(err, ruleErr, m.write(ctx, old, next))
}

// withRuleObjects returns a group with the rules that are objects of their own. Where they exceed a limit, the last
// changes are refused and the others apply. stored may be nil.
func (m *mirror) withRuleObjects(ctx context.Context, group, stored *model.SecurityGroup) (*model.SecurityGroup, error) {
	unchanged, changed, err := m.rulesApart(ctx, group.ID, stored)
	errs := []error{err}
	changed = slices.DeleteFunc(changed, func(o *object) bool {
		err := model.CheckLimits(stored, &model.SecurityGroup{Rules: []model.SecurityGroupRule{ruleOf(o)}})
		if err != nil {
			errs = append(errs, &refusal{o, fmt.Errorf("spec: %w", err)})
		}
		return err != nil
	})
	with := func(n int) *model.SecurityGroup {
		apart := maps.Clone(unchanged)
		for _, o := range changed[:n] {
			apart[ruleOf(o).ID] = ruleOf(o)
		}
		next := *group
		next.Rules = slices.DeleteFunc(slices.Clone(group.Rules), isApart)
		for _, r := range next.Rules {
			delete(apart, r.ID)
		}
		for _, id := range slices.Sorted(maps.Keys(apart)) {
			next.Rules = append(next.Rules, apart[id])
		}
		return &next
	}
	next := with(len(changed))
	tooLarge := model.CheckLimits(stored, next)
	if tooLarge == nil {
		return next, errors.Join(errs...)
	}
	tooLarge = fmt.Errorf("with its SecurityGroupRules, security group %s is too large: %w", model.Shown(group.ID), tooLarge)
	if o := m.objects[securityGroups].uid(group.Origin.UID); o != nil && stored != nil && model.CheckLimits(stored, with(0)) != nil {
		group, errs = stored, append(errs, &refusal{o, tooLarge}) // its own rules have grown
	}
	n := sort.Search(len(changed), func(n int) bool { return model.CheckLimits(stored, with(n+1)) != nil })
	for _, o := range changed[n:] {
		errs = append(errs, &refusal{o, tooLarge})
	}
	return with(n), errors.Join(errs...)
}

func ruleOf(o *object) model.SecurityGroupRule {
	r := o.wanted.(rule).SecurityGroupRule
	r.Origin = o.origin()
	return r
}

// isApart reports whether a rule is an object of its own.
func isApart(r model.SecurityGroupRule) bool { return r.Origin.Kind == securityGroupRules.name }

// rulesApart returns the stored rules of a group whose objects are still there, by id, and the objects that differ from
// them: edits before new rules, and the oldest first.
// The error says why some rules are kept although their objects are gone.
func (m *mirror) rulesApart(ctx context.Context, group string, stored *model.SecurityGroup) (
	rules map[string]model.SecurityGroupRule, changed []*object, kept error) {
	all := m.objects[securityGroupRules]
	synced, byID := all.synced(), map[string]*object{}
	if synced {
		for _, o := range all.by(byKey, group) {
			if id := ruleOf(o).ID; byID[id] == nil || compare(o, byID[id]) < 0 {
				byID[id] = o
			}
		}
	}
	defined := sync.OnceValue(func() error { return m.definitions.defined(ctx, securityGroupRules) })
	rules = map[string]model.SecurityGroupRule{}
	for _, r := range cmp.Or(stored, &model.SecurityGroup{}).Rules {
		if !isApart(r) {
			continue
		}
		if o := all.uid(r.Origin.UID); synced && byID[r.ID] == nil && (o == nil || o.err == nil) {
			if kept = defined(); kept == nil {
				continue
			}
		}
		rules[r.ID] = r
	}
	var added []*object
	for _, o := range slices.SortedFunc(maps.Values(byID), compare) {
		if r, ok := rules[ruleOf(o).ID]; !ok {
			added = append(added, o)
		} else if !reflect.DeepEqual(r, ruleOf(o)) {
			changed = append(changed, o)
		}
	}
	return rules, append(changed, added...), kept
}
