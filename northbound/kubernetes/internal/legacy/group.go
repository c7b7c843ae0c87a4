package legacy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sort"
	"sync"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

// completeGroup adds to the rules of a group's own spec, or of a client of REST, those that are objects of their own.
func completeGroup(in source.Input, mayDelete MayDelete, group *model.SecurityGroup) (*model.SecurityGroup, error) {
	if !source.IsTeams(group) {
		return withRuleObjects(in, mayDelete, group, in.DB.SecurityGroup(group.ID))
	}
	var errs []error
	for _, o := range in.By(source.SecurityGroupRules, source.ByKey, group.ID) {
		errs = append(errs, o.Finding(fmt.Errorf("spec: securityGroupId: security group %s belongs to namespace %s", group.ID, group.Origin.Namespace)))
	}
	return group, errors.Join(errs...)
}

// withRuleObjects returns a group with the rules that are objects of their own. Where they exceed a limit, the last
// changes are refused and the others apply. stored may be nil.
func withRuleObjects(in source.Input, mayDelete MayDelete, group, stored *model.SecurityGroup) (*model.SecurityGroup, error) {
	unchanged, changed, err := rulesApart(in, mayDelete, group.ID, stored)
	errs := []error{err}
	changed = slices.DeleteFunc(changed, func(o *source.Object) bool {
		err := model.CheckLimits(stored, &model.SecurityGroup{Rules: []model.SecurityGroupRule{source.RuleOf(o)}})
		if err != nil {
			errs = append(errs, o.Finding(fmt.Errorf("spec: %w", err)))
		}
		return err != nil
	})
	with := func(n int) *model.SecurityGroup {
		apart := maps.Clone(unchanged)
		for _, o := range changed[:n] {
			apart[source.RuleOf(o).ID] = source.RuleOf(o)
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
	if o := in.ByUID(source.SecurityGroups, group.Origin.UID); o != nil && stored != nil && model.CheckLimits(stored, with(0)) != nil {
		group, errs = stored, append(errs, o.Finding(tooLarge)) // its own rules have grown
	}
	n := sort.Search(len(changed), func(n int) bool { return model.CheckLimits(stored, with(n+1)) != nil })
	for _, o := range changed[n:] {
		errs = append(errs, o.Finding(tooLarge))
	}
	return with(n), errors.Join(errs...)
}

// isApart reports whether a rule is an object of its own.
func isApart(r model.SecurityGroupRule) bool { return r.Origin.Kind == source.SecurityGroupRules.Name }

// rulesApart returns the stored rules of a group whose objects are still there, by id, and the objects that differ from
// them: edits before new rules, and the oldest first.
// The error says why some rules are kept although their objects are gone.
func rulesApart(in source.Input, mayDelete MayDelete, group string, stored *model.SecurityGroup) (
	rules map[string]model.SecurityGroupRule, changed []*source.Object, kept error) {
	synced, byID := in.Listed(source.SecurityGroupRules), map[string]*source.Object{}
	if synced {
		for _, o := range in.By(source.SecurityGroupRules, source.ByKey, group) {
			if id := source.RuleOf(o).ID; byID[id] == nil || source.CompareAge(o, byID[id]) < 0 {
				byID[id] = o
			}
		}
	}
	defined := sync.OnceValue(func() error { return mayDelete(source.SecurityGroupRules) })
	rules = map[string]model.SecurityGroupRule{}
	for _, r := range cmp.Or(stored, &model.SecurityGroup{}).Rules {
		if !isApart(r) {
			continue
		}
		if o := in.ByUID(source.SecurityGroupRules, r.Origin.UID); synced && byID[r.ID] == nil && (o == nil || o.Err == nil || errors.Is(o.Err, source.ErrAdmitsNobody)) {
			if kept = defined(); kept == nil {
				continue
			}
		}
		rules[r.ID] = r
	}
	var added []*source.Object
	for _, o := range slices.SortedFunc(maps.Values(byID), source.CompareAge) {
		if r, ok := rules[source.RuleOf(o).ID]; !ok {
			added = append(added, o)
		} else if !reflect.DeepEqual(r, source.RuleOf(o)) {
			changed = append(changed, o)
		}
	}
	return rules, append(changed, added...), kept
}
