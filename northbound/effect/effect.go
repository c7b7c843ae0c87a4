package effect

import (
	"fmt"
	"slices"

	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/internal/lint"
)

// maxWarnings is how many sentences there are about one object.
const maxWarnings = 8

// Warnings returns a sentence for each part of an object that has no effect, or that can't be
// right beside what is stored.
func Warnings(db state.Snapshot, o model.Object) []string {
	return bounded(slices.Concat(warnings(db, o), portConflicts(db, o), idleIPv6Rules(db, o), lint.Slips(o, db.Network), lint.MissingReferences(o, existsIn(db))))
}

func existsIn(db state.Snapshot) func(model.Kind, string) bool {
	return func(kind model.Kind, key string) bool { return db.Get(kind, key) != nil }
}

func warnings(db state.Snapshot, o model.Object) []string {
	var out []string
	if w, ok := o.(model.Warner); ok {
		out = w.Warnings()
	}
	switch x := o.(type) {
	case *model.Network:
		out = slices.Concat(out, lint.MTU(x), segmentWarnings(db, x), uplinkWarnings(db, withAge(db, x)))
	case *model.Node:
		out = slices.Concat(out, unusedUplinks(db, x), networksOnNode(db, x))
	case *model.Router:
		out = append(out, routerWarnings(db, withAge(db, x))...)
	case *model.Port:
		out = slices.Concat(out, portWarnings(db, withAge(db, x)), closedToIPv6(db, x))
	case *model.SecurityGroup:
		out = append(out, groupWarnings(db, x)...)
	case *model.LoadBalancer:
		if n := db.Network(x.NetworkID); n != nil && x.VIP.IsValid() && x.VIP == n.GatewayIP {
			out = append(out, fmt.Sprintf("vip %s is the gateway of network %s: only one of the two can answer", x.VIP, model.Shown(n.ID)))
		} else if n != nil && x.VIP.Is4() && n.Prefix().IsValid() && !n.Prefix().Contains(x.VIP) {
			out = append(out, fmt.Sprintf("vip %s is outside of network %s, %s", x.VIP, model.Shown(n.ID), n.Prefix()))
		}
		if why := loadbalancer.WhyNotPreserved(db.View, x); why != "" {
			out = append(out, "preserveClientAddress has no effect: "+why)
		}
		for _, name := range loadbalancer.NoLongerPreserved(db.View, x) {
			out = append(out, fmt.Sprintf("preserveClientAddress is missing, which turns it off for load balancer %s with the same VIP too", model.Shown(name)))
		}
	case *model.FloatingIP:
		out = append(out, floatingIPWarnings(db, withAge(db, x))...)
	}
	return slices.Concat(out, addressConflicts(db, o), ipv6Conflict(db, o), lint.UnusableAddresses(o, db.Network), lint.IPv6(o, db.Network))
}

func bounded(out []string) []string {
	if more := len(out) - maxWarnings; more > 1 {
		out = append(out[:maxWarnings], fmt.Sprintf("%d more warnings", more))
	}
	return out
}

// Standing is like Warnings for an object that was written some time ago. The gateway that a router
// names counts only at the write, and what it lacks is reported by the rules that wait for it.
func Standing(db state.Snapshot, o model.Object) []string {
	if n, ok := o.(*model.Node); ok { // its networks have their own warnings
		return append(n.Warnings(), unusedUplinks(db, n)...)
	}
	if r, ok := o.(*model.Router); ok {
		later := *r
		later.Gateway, o = "", &later
	}
	return bounded(warnings(db, o))
}
