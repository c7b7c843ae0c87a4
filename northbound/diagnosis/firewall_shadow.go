package diagnosis

import (
	"cmp"
	"encoding/json"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// shadowedRules warns of the first rule for which an earlier policy with another action always decides.
func shadowedRules(db state.Snapshot, p *model.FirewallPolicy) lint.Findings {
	var services []model.FirewallService
	for _, earlier := range slices.SortedFunc(db.FirewallPolicies(), (*model.FirewallPolicy).Compare) {
		if earlier.Compare(p) >= 0 || earlier.Action == p.Action || !selectsAllOf(db, earlier, p) {
			continue
		}
		if services == nil {
			services = p.Services()
		}
		if rule, ok := firstCovered(services, earlier.Services()); ok {
			return lint.Found("{rules[%d]} has no effect, because %s (%s at priority %d) always decides first: give this policy a lower {priority} number, or narrow that one",
				rule, lint.Name(p, earlier), earlier.Action, earlier.Priority)
		}
	}
	return nil
}

// firstCovered returns the first rule that other services cover in each of its families.
func firstCovered(services, others []model.FirewallService) (rule int, ok bool) {
	decides := map[int]bool{}
	for _, s := range services {
		if !slices.ContainsFunc(others, func(o model.FirewallService) bool { return o.Covers(s) }) {
			decides[s.Rule] = true
		}
	}
	for _, s := range services {
		if !decides[s.Rule] {
			return s.Rule, true
		}
	}
	return 0, false
}

// selectsAllOf reports whether outer selects every port that inner can select.
func selectsAllOf(db state.Snapshot, outer, inner *model.FirewallPolicy) bool {
	switch {
	case outer.SelectsAll():
		return true
	case inner.SelectsAll():
		return false
	case outer.NamedByPorts || inner.NamedByPorts:
		return selectorsInclude(outer.Selectors, inner.Selectors)
	}
	lacksNetwork := func(id string) bool { return !slices.Contains(outer.Networks, id) }
	lacksPort := func(mac model.MAC) bool { return !outer.Selects(cmp.Or(db.Port(mac), &model.Port{MAC: mac})) }
	return !slices.ContainsFunc(inner.Networks, lacksNetwork) && !slices.ContainsFunc(inner.Ports, lacksPort)
}

// selectorsInclude reports whether each selector of one policy from Kubernetes is empty, or equals that of another.
func selectorsInclude(outer, inner string) bool {
	var a, b []map[string]json.RawMessage
	if json.Unmarshal([]byte(outer), &a) != nil || json.Unmarshal([]byte(inner), &b) != nil || len(a) != 1 || len(b) != 1 {
		return false
	}
	for name, selector := range a[0] {
		if string(selector) != "{}" && !slices.Equal(selector, b[0][name]) {
			return false
		}
	}
	return true
}
