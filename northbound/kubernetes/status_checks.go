package kubernetes

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/readiness"
	"kvnet/northbound/kubernetes/internal/firewall"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/warning"
)

// This file runs the table of checks on what is stored for an object, and names the fields as its owner wrote them.

// vmChecks leaves out what a VM cannot cause, or is told when its request is refused.
var vmChecks = slices.DeleteFunc(slices.Clone(diagnosis.Checks), func(c *lint.Check) bool { return c.NotInKubernetes != "" })

var (
	closedToIPv6        = diagnosis.Checks.Named("ClosedToIPv6")
	idleIPv6            = diagnosis.Checks.Named("IdleIPv6")
	needsSecurityGroups = diagnosis.Checks.Named("NeedsSecurityGroups")
)

// storedWarnings returns the findings about all that is stored for an object, without those that it ignores.
func storedWarnings(o *source.Object, in statusInput) (out warning.List) {
	switch {
	case o.Err != nil: // what is stored is from an earlier version
	case o.VM != nil:
		out = vmWarnings(in.Input, o) // the instance of a VirtualMachine has no ports of its own
	case o.Kind == source.SecurityGroupRules:
		out = warning.From(diagnosis.Findings(in.DB, groupOfOne(o), lint.Advisory).Renamed(func(path string) string {
			return strings.Replace(path, "rules[0]", "spec", 1)
		}))
	case o.Wanted != nil:
		if stored := in.DB.Get(o.Kind.Makes, o.Wanted.Key()); isStoredFor(o, stored) {
			out = warning.From(diagnosis.Findings(in.DB, stored, lint.Advisory))
		}
	case in.outcome != nil:
		out = teamWarnings(o, in)
	}
	return out.Without(o.Ignored...)
}

func isStoredFor(o *source.Object, stored model.Object) bool {
	return stored != nil && model.OriginOf(stored).UID == string(o.UID)
}

// groupOfOne returns the group of a SecurityGroupRule without its other rules.
func groupOfOne(o *source.Object) *model.SecurityGroup {
	return &model.SecurityGroup{ID: o.Wanted.Key(), Name: o.Wanted.Key(), Rules: []model.SecurityGroupRule{source.RuleOf(o)}}
}

// isDefaultGroup reports whether a key is that of a group which kvnet makes for a network.
func isDefaultGroup(ref team.Ref, key team.Key) bool {
	return key.Kind == model.KindSecurityGroup && ref.Kind != team.KindSecurityGroup
}

func hasDefaultGroup(p *model.Port) bool {
	return slices.Contains(p.SecurityGroups, defaults.IngressGroupID(p.NetworkID)) || slices.Contains(p.SecurityGroups, defaults.EgressGroupID(p.NetworkID))
}

func teamWarnings(o *source.Object, in statusInput) warning.List {
	var found lint.Findings
	for _, key := range o.Spec.Keys() {
		if stored := in.DB.Get(key.Kind, key.ID); isStoredFor(o, stored) && !isDefaultGroup(o.Spec.Ref, key) {
			found = append(found, diagnosis.Findings(in.DB, stored, lint.Advisory)...)
		}
	}
	network, _ := o.Spec.Spec.(*team.NetworkSpec)
	found = slices.DeleteFunc(found, func(f lint.Finding) bool {
		isInherited := f.Check == idleIPv6 && network != nil && len(network.DNSServers) == 0 // from the ProviderNetwork
		return isInherited || f.Check.Severity == lint.Advisory && f.Check.NotInKubernetes != ""
	})
	renamed := found.Renamed(func(path string) string { return o.Spec.FieldName(in.outcome.paths, path) })
	return append(warning.From(renamed), team.ExhaustionWarning(in.DB.View, o.Spec)...)
}

func vmWarnings(in source.Input, vm *source.Object) (out warning.List) {
	ports := in.PortsOf(vm)
	if joined := in.VM(vm.Path()); len(ports) > 0 && joined != nil && joined.VM != nil {
		for _, p := range ports {
			if why := diagnosis.WhyWorkerIsDown(in.DB, in.DB.Node(joined.VM.Node), p.NetworkID); why != "" {
				out.Add(diagnosis.UnfitNode, "%s, so the %s may have no traffic: %s", why, p.WorkloadKind(), diagnosis.AskAdministrator)
				break
			}
		}
	}
	if len(ports) > 0 {
		out = append(out, misplacedLabels(in, in.VM(vm.Path()))...)
	}
	for _, p := range ports {
		for _, f := range vmChecks.Run(in.DB, p, lint.Advisory).Renamed(func(path string) string { return vmFieldName(vm.VM, p, path) }) {
			switch {
			case f.Check == needsSecurityGroups && len(vm.VM.Groups) == 0: // no VM has asked for its default groups
			case f.Check == closedToIPv6 && hasDefaultGroup(p): // which gets IPv6 in the write after its network's
			default:
				out.Add(f.Check, "interface %q: %s", p.Origin.Part, f)
			}
		}
	}
	return out
}

// misplacedLabels names the labels in a VirtualMachine's own metadata that would change what selects it. vm may be nil.
func misplacedLabels(in source.Input, vm *source.Object) (out warning.List) {
	if vm == nil || vm.VM == nil {
		return nil
	}
	keys, with := vm.VM.MisplacedLabels()
	if len(keys) == 0 {
		return nil
	}
	selectors := firewall.SelectorsBetween(in, vm, with)
	for _, o := range in.TeamSelectors(vm.Namespace, vm.VM.Labels, with) {
		selectors = append(selectors, o.Spec.VMSelector())
	}
	for _, key := range keys {
		if slices.ContainsFunc(selectors, func(s team.Selector) bool { return slices.Contains(s.Keys(), key) }) {
			out.Add(diagnosis.MisplacedLabel, "a selector names the label %s, which is not read in the VirtualMachine's own metadata: move it to spec.template.metadata.labels", key)
		}
	}
	return out
}

// vmFieldName is team.Object.FieldName for a port.
func vmFieldName(vm *source.VM, p *model.Port, path string) string {
	const allowed = "allowedAddresses[%d]"
	var stored int
	i := slices.IndexFunc(vm.Interfaces, func(i source.Interface) bool { return i.Name == p.Origin.Part })
	if _, err := fmt.Sscanf(path, allowed, &stored); err == nil && i >= 0 {
		if written, ok := vm.Addresses.PositionOf(vm.Interfaces[i], p.AllowedAddresses[stored]); ok {
			return fmt.Sprintf(allowed, written)
		}
	}
	if _, isTeams := team.RefOf(team.Key{Kind: model.KindNetwork, ID: p.NetworkID}); isTeams {
		return team.FieldName(path)
	}
	return path
}

// warningReminders returns the events about storedWarnings. A blocking one has that of the Ready condition, and one that
// the object shows by itself has had its event.
func warningReminders(o *source.Object, warnings warning.List) (out []reminder) {
	for _, w := range warnings {
		isKnown := slices.ContainsFunc(o.Warnings, func(own warning.Warning) bool { return own.Text == w.Text })
		if w.Check.Severity != lint.Blocking && !isKnown && len(out) < source.MaxReasons {
			out = append(out, reminder{reasonNotAsWanted, w.Error()})
		}
	}
	return out
}

// conditionDegraded is true while a part of an object does not work. Its reason is then the name of a check.
const conditionDegraded = "Degraded"

func setDegraded(conditions *[]metav1.Condition, o *source.Object, warnings warning.List) {
	c := metav1.Condition{Type: conditionDegraded, Status: metav1.ConditionFalse, ObservedGeneration: o.Generation, Reason: "None"}
	faults := slices.DeleteFunc(slices.Clone(warnings), func(w warning.Warning) bool { return !readiness.Degrades(w.Check) })
	if len(faults) > 0 {
		c.Status, c.Reason, c.Message = metav1.ConditionTrue, faults[0].Check.Name, source.JoinFirst(dedup.List(faults.Texts()))
	}
	setCondition(conditions, c)
}
