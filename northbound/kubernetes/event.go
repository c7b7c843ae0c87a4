package kubernetes

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/warning"
)

// eventAbout returns an event about the object. It is normal for a new object to wait, as for VMs that are being created.
func eventAbout(o *source.Object, reason, text string) kubeevent.Event {
	return kubeevent.Event{Tenant: o.Tenant(), APIVersion: o.Kind.Resource.GroupVersion().String(), Kind: cmp.Or(o.KindName, o.Kind.Name),
		Namespace: o.Namespace, Name: o.Name, UID: o.UID, Reason: reason, Text: text,
		Normal: reason == reasonWaiting && isNew(o)}
}

func isNew(o *source.Object) bool {
	return time.Since(o.CreationTimestamp.Time) < repetition
}

// eventOf returns the event about a finding.
func eventOf(f *source.Finding) kubeevent.Event {
	e := eventAbout(f.Object, refusalReason(f), sentence(f.Err))
	check := warning.CheckOf(f)
	e.Normal = e.Normal || check == diagnosis.NeedsRestart || check == diagnosis.SelectsNoVM && isNew(f.Object)
	return e
}

// complaintReason returns the reason of the event about an invalid object. It is that of its Ready condition.
func complaintReason(o *source.Object) string {
	if o.Spec != nil && o.Err != nil {
		return string(model.CodeInvalid)
	}
	return reasonNotAsWanted
}

// refusalReason is complaintReason for a refusal.
func refusalReason(r *source.Finding) string {
	if p, ok := errors.AsType[*model.Problem](r.Err); ok {
		return reasonOf(p)
	}
	return reasonNotAsWanted
}

// sentence is the text of an error, which may be several of errors.Join.
func sentence(err error) string {
	return kubeevent.Truncate(strings.ReplaceAll(err.Error(), "\n", "; "), source.MaxMessage)
}
