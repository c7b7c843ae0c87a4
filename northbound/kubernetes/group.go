package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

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
	var present []model.SecurityGroupRule
	if old != nil {
		present = old.(*model.SecurityGroup).Rules
	}
	apart, kept := m.rulesApart(ctx, id, present)
	next := *group
	next.Rules = slices.DeleteFunc(slices.Clone(group.Rules), isApart)
	for _, r := range apart {
		if !slices.ContainsFunc(next.Rules, func(x model.SecurityGroupRule) bool { return x.ID == r.ID }) {
			next.Rules = append(next.Rules, r)
		}
	}
	return errors.Join(err, kept, m.write(ctx, old, &next))
}

// isApart reports whether a rule is an object of its own.
func isApart(r model.SecurityGroupRule) bool { return r.Origin.Kind == securityGroupRules.name }

// rulesApart are the rules of a group that are objects of their own, by id. The error says why
// some are kept although their objects are gone.
func (m *mirror) rulesApart(ctx context.Context, group string, present []model.SecurityGroupRule) (out []model.SecurityGroupRule, kept error) {
	all := m.objects[securityGroupRules]
	if all.synced() {
		for _, o := range all.by(byKey, group) {
			r := o.wanted.(rule).SecurityGroupRule
			r.Origin = o.origin()
			out = append(out, r)
		}
	}
	for _, r := range present {
		if !isApart(r) || slices.ContainsFunc(out, func(x model.SecurityGroupRule) bool { return x.ID == r.ID }) {
			continue
		}
		if all.synced() {
			if o := all.uid(r.Origin.UID); o == nil || o.err == nil {
				if kept = m.definitions.defined(ctx, securityGroupRules); kept == nil {
					continue
				}
			}
		}
		out = append(out, r)
	}
	slices.SortFunc(out, func(a, b model.SecurityGroupRule) int { return strings.Compare(a.ID, b.ID) })
	return out, kept
}
