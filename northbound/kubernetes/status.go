package kubernetes

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/readiness"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/warning"
)

// The reasons of the condition, and of events.
const (
	reasonReady       = "Ready"
	reasonNotAsWanted = "NotAsWanted"
	reasonWaiting     = "Waiting"
	reasonNoEffect    = "NoEffect"
	reasonNodeFault   = "NetworkNotReady"
	reasonUnsupported = "HostNotSupported"
)

// statusOf is what the status of an object has to say in the place of the present one. refusal is why the object can't have what
// it wants; empty: it can. ok is false as long as nobody knows.
func statusOf(site readiness.Site, o *source.Object, warnings warning.List, refusal string) (next source.Status, ok bool) {
	db := site.DB
	next = o.Status
	next.ObservedGeneration = o.Generation
	next.SpecWithBlanks = o.SpecWithBlanks
	next.Conditions = slices.Clone(o.Status.Conditions)
	c := metav1.Condition{Type: source.ConditionReady, Status: metav1.ConditionFalse, Reason: reasonNotAsWanted, Message: refusal, ObservedGeneration: o.Generation}
	if refusal == "" {
		stored := db.Get(o.Kind.Makes, o.Wanted.Key())
		switch {
		case o.Kind == source.SecurityGroupRules:
			c.Reason, c.Message = readyRule(db, stored, o, warnings)
		case !isStoredFor(o, stored):
			return next, false
		default:
			c.Reason, c.Message = condition(site.WithFindings(stored, warnings.Findings()))
		}
		if c.Reason == reasonReady {
			c.Status = metav1.ConditionTrue
		}
	}
	setCondition(&next.Conditions, c)
	setDegraded(&next.Conditions, o, warnings)
	if o.Kind == source.Routers && o.Wanted != nil {
		next.Gateway, next.PeerMAC = "", ""
		if r := db.RouterStatus(o.Wanted.Key()); r != nil {
			next.Gateway = r.Gateway
			if !r.PeerMAC.IsZero() {
				next.PeerMAC = r.PeerMAC.String()
			}
		}
	}
	return next, true
}

// readyRule says whether a security group has a rule that is an object of its own.
func readyRule(db state.Snapshot, group model.Object, o *source.Object, warnings warning.List) (reason, message string) {
	if group == nil {
		return reasonWaiting, fmt.Sprintf("waits for security group %s", o.Wanted.Key())
	}
	want := o.Wanted.(source.Rule)
	for _, r := range group.(*model.SecurityGroup).Rules {
		switch {
		case r.ID != want.ID:
		case r.Origin.UID != string(o.UID):
			return reasonNoEffect, fmt.Sprintf("security group %s has another rule with the id %s", group.Key(), model.Shown(r.ID))
		default:
			return condition(readiness.Site{DB: db}.WithFindings(groupOfOne(o), warnings.Findings()))
		}
	}
	return reasonWaiting, fmt.Sprintf("waits to be added to security group %s", group.Key())
}

// condition returns the reason and the message of a Ready condition.
func condition(r readiness.Result) (reason, message string) {
	var texts []string
	for _, p := range slices.Concat(r.Blocking, r.Notes) {
		texts = append(texts, p.Error())
	}
	if message = source.JoinFirst(dedup.List(texts)); r.Ready() {
		return reasonReady, message
	}
	return reasonOf(r.Blocking[0]), message
}

// reasonOf returns the reason of a condition or an event about a problem.
func reasonOf(p *model.Problem) string {
	switch {
	case p.Code.Waits():
		return reasonWaiting
	case p.Code == model.CodeWarning:
		return reasonNoEffect
	}
	return string(p.Code)
}

// setCondition sets a condition of a status. The API server rejects a status with too long a message.
func setCondition(conditions *[]metav1.Condition, c metav1.Condition) {
	c.Message = kubeevent.Truncate(c.Message, source.MaxMessage)
	meta.SetStatusCondition(conditions, c)
}

// statusInput is what the status of an object is computed from.
type statusInput struct {
	source.Input
	// refusal is why the object is invalid or was refused; empty: it was not.
	refusal string
	// outcome is that of this version of a team's object, or nil.
	outcome *outcome
	waits   waitsByObject
	// warnings are those of storedWarnings. evaluate sets them.
	warnings warning.List
}

type waitsByObject = map[model.Ref][]*model.Problem

// site adds what only Kubernetes knows to the store.
func (in statusInput) site() readiness.Site {
	waits := func(ref model.Ref) []*model.Problem {
		in.DB.ReadInput(ref)
		return slices.Concat(deletedRouter(in.Input, ref), in.waits[ref])
	}
	return readiness.Site{DB: in.DB, Waits: waits, StoppedVM: func(p *model.Port) *model.Problem { return stoppedVM(in.Input, p) }}
}

// statusPatch returns a merge patch for the status of an object, or nil, and its Ready condition, or nil.
func statusPatch(o *source.Object, in statusInput) (patch any, ready *metav1.Condition) {
	if o.Kind.IsOptional() {
		return teamStatus(o, in)
	}
	s, ok := statusOf(in.site(), o, slices.Concat(in.warnings, o.Warnings), in.refusal)
	if !ok {
		return nil, nil
	}
	ready = meta.FindStatusCondition(s.Conditions, source.ConditionReady)
	if equality.Semantic.DeepEqual(s, o.Status) {
		return nil, ready
	}
	fields := map[string]any{"conditions": s.Conditions, "observedGeneration": s.ObservedGeneration}
	if o.Kind == source.Routers {
		fields["gateway"], fields["peerMAC"] = s.Gateway, s.PeerMAC
	}
	if s.SpecWithBlanks != o.Status.SpecWithBlanks {
		fields["specWithBlanks"] = s.SpecWithBlanks
	}
	return fields, ready
}

// evaluation is what an object is to be told.
type evaluation struct {
	// object is nil if it is gone.
	object *source.Object
	// patch is for its status, or nil.
	patch     any
	reminders []reminder
	// undecided says that nothing is known yet, so earlier reminders keep their times.
	undecided bool
}

// reminder is an event that is written if its cause lasts.
type reminder struct{ reason, text string }

func evaluate(o *source.Object, in statusInput) evaluation {
	in.warnings = storedWarnings(o, in)
	e := evaluation{object: o, reminders: warningReminders(o, in.warnings)}
	if o.Kind == source.Nodes {
		reason, faults := nodeFaults(in.DB, o.Name)
		for _, text := range faults {
			e.reminders = append(e.reminders, reminder{reason, text})
		}
	}
	if !o.Kind.Reports {
		return e
	}
	var ready *metav1.Condition
	switch e.patch, ready = statusPatch(o, in); {
	case ready == nil && o.Service != nil:
		e.reminders = []reminder{{diagnosis.UnreachableVM.Name, unreachableVMs(in.Input, o)}}
	case ready == nil:
		e.undecided = true
	case ready.Reason == reasonWaiting || ready.Reason == reasonNoEffect:
		e.reminders = append(e.reminders, reminder{ready.Reason, ready.Message})
	}
	return e
}
