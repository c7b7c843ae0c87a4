package effect

import (
	"fmt"

	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/reconcile"
)

// Problems returns the warnings of Standing as values.
func Problems(db state.Snapshot, o model.Object) (out []*model.Problem) {
	ref := model.RefOf(o)
	for _, w := range Standing(db, o) {
		p := &model.Problem{Code: model.CodeWarning, Object: ref, Cause: ref, Message: w}
		switch w {
		case PortStaysOpen:
			p.Code, p.Field = model.CodePortOpen, "securityGroups"
		case PortOnAnyWorker:
			p.Code, p.Field = model.CodePortUnbound, "deviceId"
		}
		out = append(out, p)
	}
	return out
}

// Individual returns the Problems of an object without those that many ports share, which callers summarise.
func Individual(db state.Snapshot, o model.Object) (out []*model.Problem) {
	for _, p := range Problems(db, o) {
		if p.Code == model.CodeWarning {
			out = append(out, p)
		}
	}
	return out
}

// DownMembers returns a problem for each member of a load balancer that fails its health check.
func DownMembers(db state.Snapshot, lb *model.LoadBalancer) (out []*model.Problem) {
	for _, ip := range lb.Members {
		if h := db.LoadBalancerStatus(lb.Name).HealthOf(ip); h.State == model.MemberDown {
			message := fmt.Sprintf("member %s is DOWN: %s", ip, h.Reason)
			if lb.HealthCheck != nil && lb.HealthCheck.Type != model.CheckPing {
				message += fmt.Sprintf(" (health check of TCP port %d)", *lb.Checks().Port)
			}
			out = append(out, &model.Problem{Code: model.CodeMemberDown, Object: model.RefOf(lb), Part: ip.String(), Message: message})
		}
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
