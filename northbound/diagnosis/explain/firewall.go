package explain

import (
	"fmt"
	"strings"

	"kvnet/handlers/securitygroup"
	"kvnet/model/connlog"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// decision returns the group or firewall policy that decides in a step, or the zero value.
func (f *fabric) decision(s trace.Step) (d connlog.Decision) {
	if s.Rule != nil && s.Rule.Owner != foreign && !f.routes(s.Bridge) {
		d, _ = securitygroup.DecisionOf(f.DB.View, s.Rule.Rule)
	}
	return d
}

// decides puts the decision of a step into words; empty: it makes none.
func (f *fabric) decides(s trace.Step) string {
	d := f.decision(s)
	return f.verdictOf(s, d) + bySelector(d)
}

func bySelector(d connlog.Decision) string {
	if d.Selector == "" {
		return ""
	}
	return " by its rule for " + d.Selector
}

func (f *fabric) verdictOf(s trace.Step, d connlog.Decision) string {
	switch {
	case d.Verdict == connlog.Audit:
		return "only audit group " + f.groupNames(d.Group) + " allows it"
	case d.Group != "":
		return "security group " + f.groupNames(d.Group) + " allows it"
	case d.Policy == "":
		return ""
	case d.Verdict == connlog.Deny:
		return "firewall policy " + d.Policy + " denies it"
	case d.Verdict == "":
		return "firewall policy " + d.Policy + " passes it to the security groups"
	case s.Rule.Goto == flow.TableGroupRules:
		return "firewall policy " + d.Policy + " allows it, but a security group must admit the cluster too"
	default:
		return "firewall policy " + d.Policy + " allows it"
	}
}

func isFirewallTable(table uint8) bool {
	return table == flow.TableFirewallPort || table == flow.TableFirewallRules || table == flow.TableFirewallRules6
}

// whyDenied says why firewall policies drop a packet; empty: they do not.
func (f *fabric) whyDenied(l leg) string {
	last := l.path.Last()
	if !isFirewallTable(last.Table) {
		return ""
	}
	p := l.path.Packet
	vm := f.portWith(p.EthDst)
	peer := "from " + p.Src.String()
	if f.stageOf(l.path.Steps) == stageEgress {
		vm = f.portWith(p.EthSrc)
		peer = "to " + p.Dst.String()
	}
	if vm == nil {
		return ""
	}
	if d := f.decision(last); d.Policy != "" {
		return fmt.Sprintf("firewall policy %s denies %s (%s, %s)", d.Policy, p.Service(), vmName(vm), peer) + bySelector(d)
	}
	if _, missing := f.DB.FirewallPoliciesOf(vm); len(missing) > 0 {
		return fmt.Sprintf("%s passes no traffic while firewall policy %s is missing", vmName(vm), strings.Join(missing, " or "))
	}
	return fmt.Sprintf("%s lacks the current rules of the firewall policies of %s", bridgeName(last.Bridge), vmName(vm))
}
