package kubernetes

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/effect"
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
	Conditions []metav1.Condition `json:"conditions"`
	// Gateway and PeerMAC are what the leader has decided for a router.
	Gateway string `json:"gateway"`
	PeerMAC string `json:"peerMAC"`
}

// Lack is something without which an object of kvnet's can't do what it is for.
type Lack struct {
	Kind model.Kind
	Key  string
	// Part is the VM or the member of the object that lacks it; empty: all of the object does.
	Part string
	For  string
}

// statusOf is what the status of an object has to say in the place of the present one. refusal is why the object can't have what
// it wants; empty: it can. ok is false as long as nobody knows.
func statusOf(db state.Snapshot, o *object, present status, refusal string, lacks []Lack) (next status, ok bool) {
	next = present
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
			c.Reason, c.Message = ready(db, stored, lacks)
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
			return ready(db, &model.SecurityGroup{ID: group.Key(), Name: group.Key(), Rules: []model.SecurityGroupRule{r}}, nil)
		}
	}
	return reasonWaiting, fmt.Sprintf("waits to be added to security group %s", group.Key())
}

// maxLacks is how many things a message names.
const maxLacks = 8

// ready says whether an object does what it is for.
func ready(db state.Snapshot, o model.Object, lacks []Lack) (reason, message string) {
	var whole, parts []string
	for _, l := range lacks {
		switch {
		case l.Part == "":
			if !slices.Contains(whole, l.For) { // several handlers may wait for one thing
				whole = append(whole, l.For)
			}
		case l.Kind == model.KindLoadBalancer: // a VM that isn't running is no fault of its router
			parts = append(parts, fmt.Sprintf("member %s waits for %s", l.Part, l.For))
		}
	}
	if f, ok := o.(*model.FloatingIP); len(whole) == 0 && (!ok || effect.Unused(db, f) == "") {
		whole = missingDependencies(db, o)
	}
	if len(whole) > 0 {
		return reasonWaiting, "waits for " + some(whole)
	}
	warnings := effect.Standing(db, o)
	switch x := o.(type) {
	case *model.LoadBalancer:
		for _, ip := range x.Members {
			if h := db.LoadBalancerStatus(x.Name).HealthOf(ip); h.State == model.MemberDown {
				parts = append(parts, fmt.Sprintf("member %s is DOWN: %s", ip, h.Reason))
			}
		}
		if len(x.Members) == 0 {
			return reasonNoEffect, "the load balancer has no members"
		}
		if !hasWorkingMember(db, x, lacks) {
			return reasonWaiting, some(append([]string{"waits for a member that can serve"}, parts...))
		}
	case *model.FloatingIP:
		if why := effect.Unused(db, x); why != "" {
			return reasonNoEffect, why
		}
		if !x.FixedIP.IsValid() {
			return reasonNoEffect, "the floating IP is only reserved: it has no fixedIp"
		}
	case *model.SecurityGroup:
		if len(warnings) > 0 {
			return reasonNoEffect, some(warnings)
		}
	}
	return reasonReady, some(append(parts, warnings...))
}

// some joins the first texts of a list.
func some(list []string) string {
	if more := len(list) - maxLacks; more > 0 {
		list = append(list[:maxLacks:maxLacks], fmt.Sprintf("%d more", more))
	}
	return strings.Join(list, "; ")
}
