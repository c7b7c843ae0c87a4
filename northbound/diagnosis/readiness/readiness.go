// Package readiness decides whether a stored object does what it is for.
package readiness

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/loadbalancer"
	"kvnet/internal/fieldtext"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/relation"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
)

// Result says how an object works.
type Result struct {
	// Blocking keep it from being ready. The first is the main reason.
	Blocking []*model.Problem
	// Notes concern a part of it. They explain Blocking if there are any.
	Notes []*model.Problem
}

// Ready reports whether the object works, if only in part.
func (r Result) Ready() bool { return len(r.Blocking) == 0 }

// Of evaluates an object. waits are what its rules wait for, from diagnosis.Causes.
func Of(db state.Snapshot, o model.Object, waits []*model.Problem) Result {
	return WithFindings(db, o, waits, diagnosis.Findings(db, o, lint.Degraded))
}

// WithFindings is Of for a caller that selects or renames the object's findings.
func WithFindings(db state.Snapshot, o model.Object, waits []*model.Problem, findings lint.Findings) Result {
	var whole, parts []*model.Problem
	for _, p := range waits {
		switch {
		case p.Part != "":
			parts = append(parts, p)
		case !slices.ContainsFunc(whole, func(q *model.Problem) bool { return *q == *p }): // several handlers may wait for one thing
			whole = append(whole, p)
		}
	}
	if len(whole) > 0 {
		return Result{Blocking: whole}
	}
	if p := noEffect(db, o); p != nil {
		return Result{Blocking: []*model.Problem{p}}
	}
	if missing := append(missingNetworks(db, o), targetProblems(db, o)...); len(missing) > 0 {
		return Result{Blocking: missing}
	}
	if p := missingUplink(db, o); p != nil {
		return Result{Blocking: []*model.Problem{p}}
	}
	warnings := findings.Bounded().Problems()
	if slices.ContainsFunc(findings, func(f lint.Finding) bool { return f.Check.Severity == lint.Blocking }) {
		return Result{Blocking: warnings}
	}
	switch x := o.(type) {
	case *model.LoadBalancer:
		parts = append(parts, idleMembers(db, x)...)
		if !hasWorkingMember(db, x, parts) {
			return Result{[]*model.Problem{model.Problemf(model.CodeNoMember, model.RefOf(x), "a healthy member")}, parts}
		}
	case *model.Router:
		if why := routesNothing(db, x); len(why) > 0 {
			return Result{Blocking: why}
		}
		if st := db.RouterStatus(x.Name); st != nil && st.FailedGateway != "" && st.Gateway != "" {
			failed := model.Ref{Kind: model.KindNode, Key: st.FailedGateway}
			parts = append(parts, model.Problemf(model.CodeWarning, failed, "gateway %s has failed; the router moved to %s", failed.Key, st.Gateway))
		}
	}
	return Result{Notes: append(parts, warnings...)}
}

// routesNothing says why a router with routeExternal routes none of its networks.
func routesNothing(db state.Snapshot, r *model.Router) (problems []*model.Problem) {
	if !r.RouteExternal || r.External == nil || len(r.Internal) == 0 || len(decide.RoutedPrefixes(db.View, r)) > 0 {
		return nil
	}
	for _, why := range fieldtext.Strings(decide.LintRouteExternal(db.View, r)) {
		problems = append(problems, &model.Problem{Code: model.CodeNoEffect, Cause: model.RefOf(r), Field: "routeExternal", Message: why})
	}
	if len(problems) == 0 {
		problems = append(problems, model.Problemf(model.CodePending, model.RefOf(r), "the leader to assign the routed prefixes of %s", model.RefOf(r)))
	}
	return problems
}

// noEffect says that an object does nothing as it is written.
func noEffect(db state.Snapshot, o model.Object) *model.Problem {
	why := ""
	switch x := o.(type) {
	case *model.LoadBalancer:
		if len(x.Members) == 0 && db.Network(x.NetworkID) != nil {
			why = "the load balancer has no members"
		}
	case *model.FloatingIP:
		if why = diagnosis.Unused(db, x); why == "" && !x.FixedIP.IsValid() {
			why = "the floating IP is only reserved: it has no fixedIp"
		}
	}
	if why == "" {
		return nil
	}
	return &model.Problem{Code: model.CodeNoEffect, Cause: model.RefOf(o), Message: why}
}

// missingNetworks returns the networks that a stored object needs and that do not exist. The handlers do
// not wait for these, because what is left still has rules.
func missingNetworks(db state.Snapshot, o model.Object) (out []*model.Problem) {
	for _, r := range relation.Missing(db, o) {
		if r.Kind == model.KindNetwork {
			out = append(out, model.NotFound(r.Kind, r.Key))
		}
	}
	return out
}

// targetProblems says why the port or load balancer to which a floating IP forwards does not work. It is empty for other kinds.
func targetProblems(db state.Snapshot, o model.Object) (out []*model.Problem) {
	f, ok := o.(*model.FloatingIP)
	if !ok {
		return nil
	}
	if p := db.PortOfFloatingIP(f); p != nil {
		out = missingNetworks(db, p)
		for _, id := range MissingGroups(db, p) {
			group := model.Ref{Kind: model.KindSecurityGroup, Key: id}
			out = append(out, model.Problemf(model.CodeNotFound, group, "%s of %s", group, model.Workload(p.QualifiedVMName())))
		}
	} else if names := diagnosis.BalancersBehind(db, f); len(names) > 0 {
		b := db.LoadBalancer(names[0])
		if out = missingNetworks(db, b); !hasWorkingMember(db, b, idleMembers(db, b)) {
			out = append(out, model.Problemf(model.CodeNoMember, model.RefOf(b), "a healthy member of %s", model.RefOf(b)))
		}
	}
	return out
}

// MissingGroups returns the security groups that a port names and that do not exist, if groups are enforced.
func MissingGroups(db state.Snapshot, p *model.Port) []string {
	if !db.Policy().Enforced() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.SecurityGroups), func(id string) bool { return db.SecurityGroup(id) != nil })
}

// missingUplink says what the router of an object needs to reach its upstream router. The handlers report
// the same, but only a moment after the object was stored.
func missingUplink(db state.Snapshot, o model.Object) *model.Problem {
	r, _ := o.(*model.Router)
	if f, ok := o.(*model.FloatingIP); ok {
		r = db.Router(f.RouterName)
	} else if r != nil && !r.EnableSNAT && !r.RouteExternal {
		return nil
	}
	if r == nil || r.Peer == nil {
		return nil
	}
	site := handlers.SiteOf(db.View, r.Name)
	if f, ok := o.(*model.FloatingIP); ok {
		site = handlers.FloatingSites(db.View, f)[0]
	}
	if missing := site.Check(handlers.RequireGateway, handlers.RequirePeer); len(missing) > 0 {
		return missing[0]
	}
	return nil
}

// idleMembers returns a problem for each member that fails its health check, or has yet to pass the first.
func idleMembers(db state.Snapshot, b *model.LoadBalancer) []*model.Problem {
	out := diagnosis.DownMembers(db, b)
	for _, ip := range b.Members {
		if db.LoadBalancerStatus(b.Name).HealthOf(ip).State != model.MemberDown && loadbalancer.AwaitsCheck(db.View, b.Name, ip) {
			message := "its first successful health check"
			if b.HealthCheck.Type != model.CheckPing {
				message += fmt.Sprintf(", on TCP port %d", *b.Checks().Port)
			}
			out = append(out, &model.Problem{Code: model.CodeWaiting, Object: model.RefOf(b), Part: ip.String(), Message: message})
		}
	}
	return out
}

// hasWorkingMember reports whether a load balancer has a member that exists and has none of the problems.
func hasWorkingMember(db state.Snapshot, b *model.LoadBalancer, problems []*model.Problem) bool {
	failing := make(map[string]bool, len(problems))
	for _, p := range problems {
		failing[p.Part] = true
	}
	return slices.ContainsFunc(b.Members, func(ip netip.Addr) bool {
		return !failing[ip.String()] && db.HolderOfAddress(b.NetworkID, ip) != nil
	})
}
