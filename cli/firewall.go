package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"kvnet/internal/document"
	"kvnet/internal/spelling"
	"kvnet/model"
	"kvnet/model/relation"
	"kvnet/northbound/api"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/client"
)

var firewallPolicies = &Kind{
	Singular: "firewall-policy", Plural: "firewall-policies", aliases: []string{"fwp", "kfw", "policy", "policies"}, wrapper: client.FirewallPolicies.Wrapper,
	store: typedStore[api.FirewallPolicy]{
		client.FirewallPolicies, []string{"action", "priority"}, noDefaults[api.FirewallPolicy], api.Read[api.FirewallPolicy], previewFirewallPolicy,
	},
	columns: []string{"NAME", "PRIORITY", "ACTION", "SELECTS", "RULES", "", "MATCHES"},
	list:    listFirewallPolicies,
}

// listFirewallPolicies lists the policies in the order in which they decide.
func listFirewallPolicies(ctx context.Context, s Session) ([]row, error) {
	rows, err := listOf(client.FirewallPolicies, func(p api.FirewallPolicy) row {
		return row{key: text(p.Name), cells: []string{
			text(p.Name), text(p.Priority), text(p.Action), selectionText(p), fmt.Sprint(len(p.Rules)), firewallRulesText(p.Rules)}}
	}, nil)(ctx, s)
	ranked := func(r row) *model.FirewallPolicy {
		p := r.value.(api.FirewallPolicy)
		return &model.FirewallPolicy{Priority: *cmp.Or(p.Priority, new(int32)), Action: model.FirewallAction(text(p.Action))}
	}
	slices.SortStableFunc(rows, func(a, b row) int { return ranked(a).Compare(ranked(b)) })
	return rows, err
}

func selectionText(p api.FirewallPolicy) string {
	const mostShown = 3
	selected := slices.Concat(p.Networks, p.Ports)
	switch {
	case p.NamedByPorts != nil && *p.NamedByPorts:
		return text(p.Selects)
	case len(selected) == 0:
		return "<all>"
	case len(selected) > mostShown:
		return fmt.Sprintf("%s,+%d", commas(selected[:mostShown]), len(selected)-mostShown)
	}
	return commas(selected)
}

func firewallRulesText(rules []api.FirewallRule) string {
	if len(rules) <= model.MaxSecurityGroupRules {
		return joined(rules, firewallRuleText)
	}
	const shown = 3
	return fmt.Sprintf("%s,+%d", joined(rules[:shown], firewallRuleText), len(rules)-shown)
}

// firewallRuleText returns a text such as egress:TCP/25:0.0.0.0/0!10.0.0.0/8.
func firewallRuleText(r api.FirewallRule) string {
	peers := append([]string{cmp.Or(text(r.Peer), text(r.RemoteIPPrefix), text(r.EtherType), "any")}, r.Except...)
	return text(r.Direction) + ":" + service(r.Protocol, r.PortMin, r.PortMax) + ":" + strings.Join(peers, "!")
}

func previewFirewallPolicy(p, _ *api.FirewallPolicy) *api.FirewallPolicy {
	return api.FirewallPolicyOf(p.Apply(nil).(*model.FirewallPolicy))
}

// isFirewall reports whether a part of a REST body is a firewall policy or one of its rules.
func isFirewall(body any) bool {
	switch body.(type) {
	case *api.FirewallPolicy, *api.FirewallRule:
		return true
	}
	return false
}

// checkFirewallField refuses a restricting field of a policy or rule that has no value, as a template writes it for an unset
// variable. The server cannot, because the request would not have the field.
func checkFirewallField(object *document.Node, member document.Field, path string) error {
	hasItems := func(name string) bool { return object.Get(name) != nil && len(object.Get(name).Items) > 0 }
	switch v := member.Value; {
	case v.Absent(), v.Kind == document.Scalar && strings.TrimSpace(v.Text) == "":
		return document.Errorf(member.Line, "%s is blank: give it a value, or leave the field out", path)
	case v.Kind == document.List && (path == "networks" || path == "ports") && !hasItems("networks") && !hasItems("ports"):
		return document.Errorf(member.Line, "%s is empty, which selects all ports: leave the field out if you mean that", path)
	}
	return nil
}

// withoutPlannedPorts drops a policy's warnings about missing ports that later changes create. The policy is written first,
// so that no VM starts without it.
func withoutPlannedPorts(warnings []string, later []change) []string {
	for _, c := range later {
		if c.kind == ports && c.result == created && len(warnings) > 0 {
			missing := lint.Absent(relation.Reference{Field: "ports", Kind: model.KindPort, Key: c.key}).Strings()
			warnings = slices.DeleteFunc(warnings, func(w string) bool { return slices.Contains(missing, w) })
		}
	}
	return warnings
}

// firewallRows is the table of a port's policies in describe.
func firewallRows(rules []api.FirewallRuleSummary) [][]string {
	const mostShown = 40
	if len(rules) == 0 {
		return nil
	}
	rows := [][]string{{"POLICY", "PRIORITY", "ACTION", "DIRECTION", "FAMILY", "PROTOCOL", "PORTS", "PEERS"}}
	for _, r := range rules[:min(len(rules), mostShown)] {
		rows = append(rows, []string{r.Policy, fmt.Sprint(r.Priority), r.Action, r.Direction, r.Family, r.Protocol, cmp.Or(r.Ports, "all"), r.Peers})
	}
	if more := len(rules) - mostShown; more > 0 {
		rows = append(rows, []string{spelling.Count(more, "more rule")})
	}
	return rows
}
