package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile"
)

// DownMembers returns a problem for each member of a load balancer that fails its health check, with its port as
// the cause. A member's IPv6 address is reported only if its IPv4 address is not.
func DownMembers(db state.Snapshot, lb *model.LoadBalancer) (out []*model.Problem) {
	status := db.LoadBalancerStatus(lb.Name)
	for _, listed := range lb.Members {
		ip := listed
		if lb.VIP6.IsValid() && status.HealthOf(ip).State != model.MemberDown {
			ip = db.In(model.IPv6).MemberAddress(lb.NetworkID, listed)
		}
		h := status.HealthOf(ip)
		if h.State != model.MemberDown {
			continue
		}
		p := &model.Problem{Code: model.CodeMemberDown, Object: model.RefOf(lb), Part: ip.String(), Message: fmt.Sprintf("member %s is DOWN: %s", ip, h.Reason)}
		if lb.HealthCheck != nil && lb.HealthCheck.Type != model.CheckPing {
			p.Message += fmt.Sprintf(" (health check of TCP port %d)", *lb.Checks().Port)
		}
		if port := db.In(model.FamilyOf(listed)).HolderOfAddress(lb.NetworkID, listed); port != nil {
			p.Cause = model.RefOf(port)
			if lb.Origin.Namespace == "" || lb.Origin.Namespace == port.Origin.Namespace { // a team sees no names of others
				p.Message += "; it is " + model.Workload(model.Shown(port.QualifiedVMName()))
			}
		}
		out = append(out, p)
	}
	return out
}

// Waits returns what the rules of some owners wait for. Object is set where the owner is a router, a load
// balancer or a floating IP. A router's path to one VM is left out: it waits for the router or for the
// port, which report that themselves, and a stopped VM is no fault of its router.
func Waits(problems []reconcile.OwnerProblem) (out []reconcile.OwnerProblem) {
	for _, w := range problems {
		p := *w.Problem
		p.Object.Kind, p.Object.Key, p.Part = all.ObjectOf(w.Owner)
		if p.Object.Kind != model.KindRouter || p.Part == "" {
			out = append(out, reconcile.OwnerProblem{Owner: w.Owner, Problem: &p})
		}
	}
	return out
}

// Causes is Waits with named switches, and with causes in the place of their symptoms.
func Causes(db state.Snapshot, problems []reconcile.OwnerProblem) (out []reconcile.OwnerProblem) {
	waits := Waits(NameSwitches(db, problems))
	explained := map[model.Ref]bool{}
	for _, w := range waits {
		if w.Problem.Part == "" && w.Problem.Code != model.CodeBlocked {
			explained[w.Problem.Object] = true
		}
	}
	seen := map[flow.Owner][]model.Problem{}
	for _, w := range waits {
		p := *w.Problem
		if p.Code == model.CodeNoNextHop {
			if missing := cannotSendARP(handlers.SiteOf(db.View, p.Cause.Key)); missing != nil {
				p.Code, p.Cause, p.Field, p.Message = missing.Code, missing.Cause, missing.Field, missing.Message
			}
		}
		if p.Code == model.CodeBlocked && p.Cause == p.Object && explained[p.Object] || slices.Contains(seen[w.Owner], p) {
			continue
		}
		seen[w.Owner] = append(seen[w.Owner], p)
		out = append(out, reconcile.OwnerProblem{Owner: w.Owner, Problem: &p})
	}
	return out
}

// cannotSendARP says why a router cannot even ask for the MAC of its upstream router, or returns nil.
func cannotSendARP(s handlers.Site) *model.Problem {
	return cmp.Or(s.Check(handlers.RequireGateway, handlers.RequireExternal, handlers.RequireExternalTag, handlers.RequirePatch, handlers.RequireSNATIP)...)
}
