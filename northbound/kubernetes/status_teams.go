package kubernetes

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/readiness"
	"kvnet/northbound/kubernetes/internal/firewall"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// teamStatus returns a merge patch for the status of an object, or nil, and its Ready condition, or nil.
func teamStatus(o *source.Object, in statusInput) (any, *metav1.Condition) {
	spec := source.TeamObject(o)
	if spec == nil {
		return withdrawnStatus(o), nil
	}
	c := metav1.Condition{Type: source.ConditionReady, Status: metav1.ConditionFalse, ObservedGeneration: o.Generation}
	last := in.outcome
	switch {
	case last != nil:
		c.Reason, c.Message = teamCondition(spec.Ref, in, slices.Concat(in.warnings, last.warnings, o.Warnings).Findings().Problems())
	case in.refusal != "":
		last, c.Reason, c.Message = &outcome{}, reasonNotAsWanted, in.refusal
	}
	if c.Reason == "" {
		return nil, nil
	}
	var policy team.FirewallPolicyStatus
	if o.Kind == source.FirewallPolicies {
		policy = policyStatus(in.Input, o, &c)
	}
	if c.Reason == reasonReady {
		c.Status = metav1.ConditionTrue
	}
	var present struct {
		Conditions []metav1.Condition `json:"conditions"`
	}
	_ = json.Unmarshal(o.RawStatus, &present) // what cannot be read is overwritten
	setCondition(&present.Conditions, c)
	setDegraded(&present.Conditions, o, slices.Concat(in.warnings, last.warnings, o.Warnings))
	next := team.Status(in.DB.View, spec, last.exposure, present.Conditions)
	if s, ok := next.(team.FloatingIPStatus); ok && c.Reason == reasonWaiting && leadsToStoppedVM(in.Input, spec.ID()) {
		s.VMStopped = new(true)
		next = s
	}
	if s, ok := next.(team.SecurityGroupStatus); ok && o.SpecWithBlanks != "" {
		s.SpecWithBlanks = &o.SpecWithBlanks
		next = s
	}
	if s, ok := next.(team.FirewallPolicyStatus); ok {
		policy.CommonStatus = s.CommonStatus
		next = policy
	}
	if !patchChanges(o.RawStatus, next) {
		return nil, &c
	}
	return next, &c
}

// policyStatus returns the fields that only a FirewallPolicy has, and completes its Ready condition.
func policyStatus(in source.Input, o *source.Object, ready *metav1.Condition) team.FirewallPolicyStatus {
	status, notes := firewall.Status(in, o)
	switch {
	case ready.Reason == reasonReady && firewall.IsRollingOut(in, o):
		ready.Reason = reasonWaiting
		notes = []string{"waits for the labels of namespaces to be read, and for the ports of its VMs to be updated"}
	case ready.Message != "":
		notes = slices.Insert(notes, 0, ready.Message)
	}
	ready.Message = source.JoinFirst(notes)
	return status
}

func leadsToStoppedVM(in source.Input, floatingIP string) bool {
	f := in.DB.FloatingIP(floatingIP)
	if f == nil || in.DB.PortOfFloatingIP(f) == nil {
		return false
	}
	p := in.DB.PortOfFloatingIP(f)
	vm := in.VMOf(p)
	return vm != nil && vm.IsStopped()
}

// teamCondition returns the reason and the message of the Ready condition. The reason is empty while the
// snapshot is older than the outcome.
func teamCondition(ref team.Ref, in statusInput, warnings []*model.Problem) (reason, message string) {
	last := in.outcome
	var conflicts []*model.Problem // they outlast what a Service waits for
	if f := in.DB.FloatingIP(defaults.ServiceAddressID(ref.ID())); f != nil && ref.Kind == team.KindService {
		conflicts = loadbalancer.PortConflicts(in.DB.View, f)
	}
	if len(last.problems) > 0 {
		return condition(readiness.Result{Blocking: last.problems, Notes: append(conflicts, warnings...)})
	}
	if ref.Kind == team.KindNetwork {
		switch definition := in.At(source.NetworkDefinitions, ref.ID()); {
		case definition == nil && in.refusal != "":
			return reasonNotAsWanted, in.refusal
		case definition == nil:
			return reasonWaiting, "waits for its NetworkAttachmentDefinition, which needs Multus"
		case !source.IsGenerated(definition):
			return string(model.CodeConflict), fmt.Sprintf("%s exists and was not created by kvnet: delete it, or use another name", definition)
		}
	}
	mayLackGroups := ref.Kind == team.KindProviderNetwork || ref.Kind == team.KindNetwork && in.DB.Network(ref.ID()).IsPlain()
	var notes []*model.Problem
	for _, key := range ref.Keys() {
		o := in.DB.Get(key.Kind, key.ID)
		if o == nil && (key.Kind == model.KindSecurityGroup && mayLackGroups || key.Kind == model.KindFloatingIP && !last.exposure.HasFloatingIP()) {
			continue
		}
		if o == nil || model.OriginOf(o).UID != string(last.uid) {
			return "", ""
		}
		findings := in.warnings.Findings()
		if isDefaultGroup(ref, key) {
			findings = diagnosis.Findings(in.DB, o, lint.Blocking)
		}
		r := in.site().WithFindings(o, findings)
		// A network works without its default groups, as it does with --security-groups=false.
		if !r.Ready() && !isDefaultGroup(ref, key) {
			r.Notes = append(r.Notes, conflicts...)
			return condition(r)
		}
		notes = slices.Concat(notes, r.Blocking, r.Notes)
		if router, ok := o.(*model.Router); ok && router.External == nil && len(router.Routes)+len(router.Peerings) == 0 && router.EVPN == nil { // no event, because that may be meant
			notes = append(notes, &model.Problem{Code: model.CodeWarning, Message: "it has no external, so its VMs reach nothing beyond its networks"})
		}
	}
	return condition(readiness.Result{Notes: append(notes, warnings...)})
}

// patchChanges reports whether a merge patch would change a JSON document.
func patchChanges(document json.RawMessage, patch any) bool {
	var present, wanted any
	raw, err := json.Marshal(patch)
	if err != nil || json.Unmarshal(raw, &wanted) != nil || json.Unmarshal(document, &present) != nil {
		return true
	}
	return differs(present, wanted)
}

func differs(present, patch any) bool {
	fields, ok := patch.(map[string]any)
	if !ok {
		return !reflect.DeepEqual(present, patch)
	}
	old, _ := present.(map[string]any)
	for name, value := range fields {
		if differs(old[name], value) {
			return true
		}
	}
	return false
}
