package diagnosis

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
func Warnings(db state.Snapshot, o model.Object) []string { return messages(atWrite(db, o)) }

func atWrite(db state.Snapshot, o model.Object) []*model.Problem {
	once := warn(displaced(db, o), duplicates(db, o), portConflicts(db, o), holdDownWarnings(db, o), idleExternalFieldsBehind(db, o),
		idleValues(db, o), idleIPv6Rules(db, o), lint.Slips(o, db.Network), lint.MissingReferences(o, existsIn(db)))
	return bounded(append(warnings(db, o), once...))
}

func existsIn(db state.Snapshot) func(model.Kind, string) bool {
	return func(kind model.Kind, key string) bool { return db.Get(kind, key) != nil }
}

func warnings(db state.Snapshot, o model.Object) (out []*model.Problem) {
	if w, ok := o.(model.Warner); ok {
		out = warn(w.Warnings())
	}
	switch x := o.(type) {
	case *model.Network:
		out = slices.Concat(out, warn(lint.MTU(x)), warnOf(model.RefOf(x), "segmentId", segmentWarnings(db, x)...), warn(uplinkWarnings(db, withAge(db, x)), floatingPoolOverlaps(db, x)))
		out = append(out, warn(idleExternalFields(db, x), gatewayAsDNSServer(db, x))...)
		if x.ClusterIngress {
			out = append(out, ifGroupsOff(db, "clusterIngress has no effect")...)
		}
	case *model.Node:
		out = append(out, warn(unusedUplinks(db, x), networksOnNode(db, x))...)
	case *model.Router:
		out = append(out, routerWarnings(db, withAge(db, x))...)
	case *model.Port:
		out = slices.Concat(out, portWarnings(db, withAge(db, x)), warn(closedToIPv6(db, x)))
	case *model.SecurityGroup:
		out = append(out, groupWarnings(db, x)...)
	case *model.LoadBalancer:
		out = slices.Concat(out, warn(loadBalancerWarnings(db, x)), warnOf(model.RefOf(x), "rules", lostPorts(db, x)...))
	case *model.FloatingIP:
		out = append(out, warnOf(model.RefOf(x), "floatingIp", floatingIPWarnings(db, withAge(db, x))...)...)
	}
	field6, _ := chosenIPv6(o)
	return slices.Concat(out, addressConflicts(db, o), warnOf(model.RefOf(o), field6, ipv6Conflict(db, o)...),
		warn(lint.UnusableAddresses(o, db.Network), lint.IPv6(o, db.Network)))
}

func loadBalancerWarnings(db state.Snapshot, lb *model.LoadBalancer) (out []string) {
	if n := db.Network(lb.NetworkID); n != nil && lb.VIP.IsValid() && lb.VIP == n.GatewayIP {
		out = append(out, fmt.Sprintf("vip %s is the gateway of network %s: only one of the two can answer", lb.VIP, model.Shown(n.ID)))
	} else if n != nil && lb.VIP.Is4() && n.Prefix().IsValid() && !n.Prefix().Contains(lb.VIP) {
		out = append(out, fmt.Sprintf("vip %s is outside of network %s, %s", lb.VIP, model.Shown(n.ID), n.Prefix()))
	}
	if why := loadbalancer.WhyNotPreserved(db.View, lb); why != "" {
		out = append(out, "preserveClientAddress has no effect: "+why)
	}
	for _, name := range loadbalancer.NoLongerPreserved(db.View, lb) {
		out = append(out, fmt.Sprintf("preserveClientAddress is missing, which turns it off for load balancer %s with the same VIP too", model.Shown(name)))
	}
	return out
}

// lostPorts names the load balancers that have ports which lb wants at its VIP.
func lostPorts(db state.Snapshot, lb *model.LoadBalancer) (out []string) {
	for _, o := range loadbalancer.Overlaps(db.View, lb.Name) {
		if o.Loser != lb.Name {
			continue
		}
		winner := "the older " + model.NameFor(lb, db.LoadBalancer(o.Winner))
		if !o.ByAge {
			winner = model.NameFor(lb, db.LoadBalancer(o.Winner)) + ", whose name comes first"
		}
		out = append(out, fmt.Sprintf("%s of %s is in use by %s: load balancer %s gets no connections there; change its vip or its rules",
			o.Ports, o.VIP, winner, model.Shown(lb.Name)))
	}
	return out
}

func bounded(out []*model.Problem) []*model.Problem {
	if more := len(out) - maxWarnings; more > 1 {
		out = append(out[:maxWarnings], model.Problemf(model.CodeWarning, model.Ref{}, "%d more warnings", more))
	}
	return out
}

// Standing is like Warnings for an object that was written some time ago. The gateway that a router
// names counts only at the write, and what it lacks is reported by the rules that wait for it.
func Standing(db state.Snapshot, o model.Object) []string { return messages(Problems(db, o)) }
