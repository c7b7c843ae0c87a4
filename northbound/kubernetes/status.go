package kubernetes

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/internal/readiness"
)

// conditionReady is the condition that says whether an object has what it wants.
const conditionReady = "Ready"

// The reasons of the condition, and of events.
const (
	reasonReady       = "Ready"
	reasonNotAsWanted = "NotAsWanted"
	reasonWaiting     = "Waiting"
	reasonNoEffect    = "NoEffect"
	reasonNodeFault   = "NetworkNotReady"
	reasonUnsupported = "HostNotSupported"
)

// status is what kvnet writes into the status of an object.
type status struct {
	ObservedGeneration int64              `json:"observedGeneration"`
	Conditions         []metav1.Condition `json:"conditions"`
	// Gateway and PeerMAC are what the leader has decided for a router.
	Gateway string `json:"gateway"`
	PeerMAC string `json:"peerMAC"`
}

// statusOf is what the status of an object has to say in the place of the present one. refusal is why the object can't have what
// it wants; empty: it can. ok is false as long as nobody knows.
func statusOf(db state.Snapshot, o *object, present status, refusal string, waits []*model.Problem) (next status, ok bool) {
	next = present
	next.ObservedGeneration = o.Generation
	next.Conditions = slices.Clone(present.Conditions)
	c := metav1.Condition{Type: conditionReady, Status: metav1.ConditionFalse, Reason: reasonNotAsWanted, Message: refusal, ObservedGeneration: o.Generation}
	if refusal == "" {
		stored := db.Get(o.kind.makes, o.wanted.Key())
		switch {
		case o.kind == securityGroupRules:
			c.Reason, c.Message = readyRule(db, stored, o)
		case stored == nil || originOf(stored).UID != string(o.UID):
			return next, false
		default:
			c.Reason, c.Message = condition(readiness.Of(db, stored, waits))
		}
		if c.Reason == reasonReady {
			c.Status = metav1.ConditionTrue
		}
	}
	setCondition(&next.Conditions, c)
	if o.kind == routers && o.wanted != nil {
		next.Gateway, next.PeerMAC = "", ""
		if r := db.RouterStatus(o.wanted.Key()); r != nil {
			next.Gateway = r.Gateway
			if !r.PeerMAC.IsZero() {
				next.PeerMAC = r.PeerMAC.String()
			}
		}
	}
	return next, true
}

// readyRule says whether a security group has a rule that is an object of its own.
func readyRule(db state.Snapshot, group model.Object, o *object) (reason, message string) {
	if group == nil {
		return reasonWaiting, fmt.Sprintf("waits for security group %s", o.wanted.Key())
	}
	want := o.wanted.(rule)
	for _, r := range group.(*model.SecurityGroup).Rules {
		switch {
		case r.ID != want.ID:
		case r.Origin.UID != string(o.UID):
			return reasonNoEffect, fmt.Sprintf("security group %s has another rule with the id %s", group.Key(), model.Shown(r.ID))
		default:
			alone := &model.SecurityGroup{ID: group.Key(), Name: group.Key(), Rules: []model.SecurityGroupRule{r}}
			return condition(readiness.Of(db, alone, nil))
		}
	}
	return reasonWaiting, fmt.Sprintf("waits to be added to security group %s", group.Key())
}

// maxLacks is how many things a message names.
const maxLacks = 8

// condition returns the reason and the message of a Ready condition.
func condition(r readiness.Result) (reason, message string) {
	var texts []string
	for _, p := range slices.Concat(r.Blocking, r.Notes) {
		texts = append(texts, p.Error())
	}
	if message = some(dedup.List(texts)); r.Ready() {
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

// some joins the first texts of a list.
func some(list []string) string {
	if more := len(list) - maxLacks; more > 0 {
		list = append(list[:maxLacks:maxLacks], fmt.Sprintf("%d more", more))
	}
	return strings.Join(list, "; ")
}
