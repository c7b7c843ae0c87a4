package firewall

import (
	"encoding/json"
	"net/netip"
	"reflect"

	"kvnet/model"
)

// recordedPolicy is the form of status.lastValid. A policy with cidrs has Runs in place of its rules, which would not fit.
type recordedPolicy struct {
	model.FirewallPolicy
	Runs []ruleRun `json:"runs,omitempty"`
}

// ruleRun stands for consecutive rules that differ only in their prefix.
type ruleRun struct {
	model.FirewallRule
	Prefixes []netip.Prefix `json:"prefixes"`
}

func encodePolicy(p *model.FirewallPolicy) string {
	recorded := recordedPolicy{FirewallPolicy: *p}
	if p.FromCIDRs {
		recorded.Rules = nil
		recorded.Runs = runsOf(p.Rules)
	}
	text, _ := json.Marshal(recorded) // as the store has done
	return string(text)
}

func runsOf(rules []model.FirewallRule) (runs []ruleRun) {
	for _, r := range rules {
		prefix := r.RemoteIPPrefix
		r.RemoteIPPrefix = netip.Prefix{}
		if len(runs) == 0 || !reflect.DeepEqual(runs[len(runs)-1].FirewallRule, r) {
			runs = append(runs, ruleRun{FirewallRule: r})
		}
		last := &runs[len(runs)-1]
		last.Prefixes = append(last.Prefixes, prefix)
	}
	return runs
}

func decodePolicy(text string, p *model.FirewallPolicy) error {
	var recorded recordedPolicy
	if err := json.Unmarshal([]byte(text), &recorded); err != nil {
		return err
	}
	*p = recorded.FirewallPolicy
	for _, run := range recorded.Runs {
		for _, run.RemoteIPPrefix = range run.Prefixes {
			p.Rules = append(p.Rules, run.FirewallRule)
		}
	}
	return nil
}
