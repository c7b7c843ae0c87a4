package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/internal/defaults"
	"kvnet/northbound/internal/readiness"
	"kvnet/northbound/kubernetes/internal/team"
)

// outcome is the result of the last translation of an object that was written. It is not modified.
type outcome struct {
	uid        types.UID
	generation int64
	problems   []*model.Problem
	warnings   []string
	exposure   team.Exposure
	expires    time.Time
}

// record keeps the outcome of an object, or forgets it for nil. starved is the address that it waits for.
func (t *teams) record(ref team.Ref, o *outcome, starved awaited) {
	t.waiters.set(teamSubject(ref), starved)
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.outcomes, ref)
	if o != nil {
		t.outcomes[ref] = o
	}
}

// expiry returns team.Result.Expires of a subject's last translation.
func (t *teams) expiry(s subject) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	if last := t.outcomes[teamRef(s)]; last != nil {
		return last.expires
	}
	return time.Time{}
}

// outcomeOf returns the outcome of this version of an object, or nil.
func (t *teams) outcomeOf(o *team.Object) *outcome {
	t.mu.Lock()
	defer t.mu.Unlock()
	if last := t.outcomes[o.Ref]; last != nil && last.uid == o.UID && last.generation == o.Generation {
		return last
	}
	return nil
}

// status returns a merge patch for the status of an object, or nil, and its Ready condition, or nil.
func (t *teams) status(o *object, in statusInput) (any, *metav1.Condition) {
	source := teamObject(o)
	if source == nil {
		return withdrawnStatus(o), nil
	}
	c := metav1.Condition{Type: conditionReady, Status: metav1.ConditionFalse, ObservedGeneration: o.Generation}
	last := t.outcomeOf(source)
	switch {
	case last != nil:
		c.Reason, c.Message = t.condition(source.Ref, last, in)
	case in.refusal != "":
		last, c.Reason, c.Message = &outcome{}, reasonNotAsWanted, in.refusal
	}
	if c.Reason == "" {
		return nil, nil
	}
	if c.Reason == reasonReady {
		c.Status = metav1.ConditionTrue
	}
	var present struct {
		Conditions []metav1.Condition `json:"conditions"`
	}
	_ = json.Unmarshal(o.rawStatus, &present) // what cannot be read is overwritten
	setCondition(&present.Conditions, c)
	next := team.Status(in.db.View, source, last.exposure, present.Conditions)
	if s, ok := next.(team.FloatingIPStatus); ok && c.Reason == reasonWaiting && t.leadsToStoppedVM(in.db, source.ID()) {
		s.VMStopped = new(true)
		next = s
	}
	if !patchChanges(o.rawStatus, next) {
		return nil, &c
	}
	return next, &c
}

func (t *teams) leadsToStoppedVM(db state.Snapshot, floatingIP string) bool {
	f := db.FloatingIP(floatingIP)
	if f == nil || db.PortOfFloatingIP(f) == nil {
		return false
	}
	p := db.PortOfFloatingIP(f)
	db.ReadInput(subjectOf(p).input())
	vm := t.vmOf(p)
	return vm != nil && vm.isStopped()
}

// condition returns the reason and the message of the Ready condition. The reason is empty while the
// snapshot is older than the outcome.
func (t *teams) condition(ref team.Ref, last *outcome, in statusInput) (reason, message string) {
	var warnings []*model.Problem
	for _, w := range last.warnings {
		warnings = append(warnings, &model.Problem{Code: model.CodeWarning, Message: w})
	}
	var conflicts []*model.Problem // they outlast what a Service waits for
	if f := in.db.FloatingIP(defaults.ServiceAddressID(ref.ID())); f != nil && ref.Kind == team.KindService {
		conflicts = loadbalancer.PortConflicts(in.db.View, f)
	}
	if len(last.problems) > 0 {
		return condition(readiness.Result{Blocking: last.problems, Notes: append(conflicts, warnings...)})
	}
	if ref.Kind == team.KindNetwork {
		switch definition := t.objects[networkDefinitions].at(ref.ID()); {
		case definition == nil && in.refusal != "":
			return reasonNotAsWanted, in.refusal
		case definition == nil:
			return reasonWaiting, "waits for its NetworkAttachmentDefinition, which needs Multus"
		case !isGenerated(definition):
			return string(model.CodeConflict), fmt.Sprintf("%s exists and was not created by kvnet: delete it, or use another name", definition)
		}
	}
	var notes []*model.Problem
	for _, key := range ref.Keys() {
		o := in.db.Get(key.Kind, key.ID)
		if o == nil && (key.Kind == model.KindSecurityGroup && ref.Kind == team.KindProviderNetwork || key.Kind == model.KindFloatingIP && !last.exposure.HasFloatingIP()) {
			continue
		}
		if o == nil || originOf(o).UID != string(last.uid) {
			return "", ""
		}
		in.db.ReadInput(model.RefOf(o))
		waits := in.waits[model.RefOf(o)]
		if f, ok := o.(*model.FloatingIP); ok {
			if cause := t.unreachableVM(in.db, f); cause != nil { // the port's worker follows from it
				waits = slices.Concat(cause, slices.DeleteFunc(slices.Clone(waits), func(p *model.Problem) bool { return p.Code == model.CodeNoWorker }))
			}
		}
		r := readiness.Of(in.db, o, waits)
		// A network works without its default groups, as it does with --security-groups=false.
		if !r.Ready() && (key.Kind != model.KindSecurityGroup || ref.Kind == team.KindSecurityGroup) {
			r.Notes = append(r.Notes, conflicts...)
			return condition(r)
		}
		notes = slices.Concat(notes, r.Blocking, r.Notes)
		if router, ok := o.(*model.Router); ok && router.External == nil && len(router.Routes) == 0 { // no event, because that may be meant
			notes = append(notes, &model.Problem{Code: model.CodeWarning, Message: "it has no external, so its VMs reach nothing beyond its networks"})
		}
	}
	return condition(readiness.Result{Notes: append(notes, warnings...)})
}

// complaintReason returns the reason of the event about an invalid object. It is that of its Ready condition.
func complaintReason(o *object) string {
	if teamObject(o) != nil {
		return string(model.CodeInvalid)
	}
	return reasonNotAsWanted
}

// refusalReason is complaintReason for a refusal.
func refusalReason(r *refusal) string {
	if p, ok := errors.AsType[*model.Problem](r.err); ok {
		return reasonOf(p)
	}
	return reasonNotAsWanted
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
