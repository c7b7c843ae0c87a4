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

// Problems returns the warnings of Standing as values. Cause and Field say what to correct, where that is known.
func Problems(db state.Snapshot, o model.Object) (out []*model.Problem) {
	switch x := o.(type) {
	case *model.Node: // its networks have their own warnings
		out = warn(x.Warnings(), unusedUplinks(db, x))
	case *model.Router:
		later := *x
		later.Gateway = ""
		out = bounded(warnings(db, &later))
	default:
		out = bounded(warnings(db, o))
	}
	for _, p := range out {
		p.Object = model.RefOf(o)
		p.Cause = cmp.Or(p.Cause, p.Object)
	}
	return out
}

// warn turns sentences about an object into warnings.
func warn(sentences ...[]string) []*model.Problem {
	return warnOf(model.Ref{}, "", slices.Concat(sentences...)...)
}

func warnf(format string, args ...any) []*model.Problem {
	return warnOf(model.Ref{}, "", fmt.Sprintf(format, args...))
}

// warnOf is warn with a known cause. Without a field, the cause is missing or unreachable.
func warnOf(cause model.Ref, field string, sentences ...string) (out []*model.Problem) {
	for _, s := range sentences {
		out = append(out, &model.Problem{Code: model.CodeWarning, Cause: cause, Field: field, Message: s})
	}
	return out
}

func messages(problems []*model.Problem) (out []string) {
	for _, p := range problems {
		out = append(out, p.Message)
	}
	return out
}

// Individual returns the Problems of an object without those that many ports share, which callers summarise.
func Individual(db state.Snapshot, o model.Object) []*model.Problem {
	return slices.DeleteFunc(Problems(db, o), func(p *model.Problem) bool { return p.Code != model.CodeWarning })
}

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
				p.Message += "; it is VM " + model.Shown(port.QualifiedVMName())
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
