// Package readiness decides whether a stored object does what it is for.
package readiness

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/handlers/loadbalancer"
	"kvnet/internal/fieldtext"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/defaults"
	"kvnet/model/relation"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
	"kvnet/southbound/reconcile"
)

// Result says how an object works.
type Result struct {
	// Blocking keep it from being ready. The first is the main reason.
	Blocking []*model.Problem
	// Notes concern a part of it. They explain Blocking if there are any.
	Notes []*model.Problem
	// Degrading are the findings which say that a part of it does not work.
	Degrading lint.Findings
	// Idle says that it is not ready by its owner's choice, as behind a stopped VM.
	Idle bool
}

// Ready reports whether the object works, if only in part.
func (r Result) Ready() bool { return len(r.Blocking) == 0 }

// Reason returns the main problem of an object that is not ready, or is degraded. It is nil for all others.
func (r Result) Reason() *model.Problem {
	switch {
	case !r.Ready():
		return r.Blocking[0]
	case len(r.Degrading) > 0:
		return r.Degrading[0].Problem()
	}
	return nil
}

// Degrades reports whether the finding of a check makes its object degraded.
func Degrades(c *lint.Check) bool { return c.Severity == lint.Degraded }

// Site has all from which readiness follows. Its functions may be nil.
type Site struct {
	DB state.Snapshot
	// Waits returns what the rules of an object wait for, as in WaitsByObject.
	Waits func(model.Ref) []*model.Problem
	// StoppedVM says that the VM of a port does not run, or has its link down. Only Kubernetes knows that.
	StoppedVM func(*model.Port) *model.Problem
}

// WaitsByObject sorts the results of diagnosis.Causes by the object whose readiness they concern.
func WaitsByObject(waits []reconcile.OwnerProblem) map[model.Ref][]*model.Problem {
	out := map[model.Ref][]*model.Problem{}
	for _, w := range waits {
		ref := cmp.Or(w.Problem.Object, all.SubjectOf(w.Owner))
		// The rules of a network also wait for its nodes and ports, which say so themselves.
		if ref.Kind != "" && (ref.Kind != model.KindNetwork || w.Problem.Cause == ref) {
			out[ref] = append(out[ref], w.Problem)
		}
	}
	return out
}

// Of evaluates an object.
func (s Site) Of(o model.Object) Result {
	return s.WithFindings(o, diagnosis.Findings(s.DB, o, lint.Degraded))
}

// WithFindings is Of for a caller that selects or renames the object's findings.
func (s Site) WithFindings(o model.Object, findings lint.Findings) Result {
	r := s.evaluate(o, findings)
	r.Degrading = slices.DeleteFunc(slices.Clone(findings), func(f lint.Finding) bool { return !Degrades(f.Check) })
	return r
}

func (s Site) evaluate(o model.Object, findings lint.Findings) Result {
	db := s.DB
	whole, parts := s.waitsOf(o)
	if stopped := s.stoppedVM(o); stopped != nil { // the port's worker follows from it
		whole = slices.DeleteFunc(whole, func(p *model.Problem) bool { return p.Code == model.CodeNoWorker })
		return Result{Blocking: append([]*model.Problem{stopped}, whole...), Idle: len(whole) == 0}
	}
	if len(whole) > 0 {
		return Result{Blocking: whole}
	}
	if p := noEffect(db, o); p != nil {
		return Result{Blocking: []*model.Problem{p}, Idle: isIdle(db, o)}
	}
	if own := ownProblems(db, o); len(own) > 0 {
		return Result{Blocking: own}
	}
	if f, ok := o.(*model.FloatingIP); ok {
		if r := s.ofTarget(f); !r.Ready() {
			return r
		}
	}
	if p := missingUplink(db, o); p != nil {
		return Result{Blocking: []*model.Problem{p}}
	}
	if i := slices.IndexFunc(findings, func(f lint.Finding) bool { return blocks(db, o, f) }); i >= 0 {
		return Result{Blocking: slices.Concat(findings[i:i+1], findings[:i], findings[i+1:]).Bounded().Problems()}
	}
	switch x := o.(type) {
	case *model.LoadBalancer:
		parts = append(parts, idleMembers(db, x)...)
		if !hasWorkingMember(db, x, parts) {
			parts = append(parts, findings.Bounded().Problems()...)
			return Result{Blocking: []*model.Problem{model.Problemf(model.CodeNoMember, model.RefOf(x), "a healthy member")}, Notes: parts}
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
	return Result{Notes: append(parts, findings.Bounded().Problems()...)}
}

// waitsOf returns what all of an object waits for, and what only a part of it does. A lost switch holds up only the
// objects of its own node.
func (s Site) waitsOf(o model.Object) (whole, parts []*model.Problem) {
	if s.Waits == nil {
		return nil, nil
	}
	for _, p := range s.Waits(model.RefOf(o)) {
		switch {
		case p.Part != "", p.Code == model.CodeSwitchOffline && !s.carries(model.DeviceID(p.Cause.Key), o):
			parts = append(parts, p)
		case !slices.ContainsFunc(whole, func(q *model.Problem) bool { return *q == *p }): // several handlers may wait for one thing
			whole = append(whole, p)
		}
	}
	return whole, parts
}

// carries reports whether a switch is on the node of a port, or of an object's router.
func (s Site) carries(sw model.DeviceID, o model.Object) bool {
	_, n := diagnosis.Routing(s.DB, o)
	if p, ok := o.(*model.Port); ok {
		n = s.DB.Node(handlers.PlaceOf(s.DB.View, p).Worker)
	}
	d, _ := sw.DPID()
	return n != nil && slices.Contains(state.NodeBridges(n), d)
}

// stoppedVM returns Site.StoppedVM for a port, or for the port of a floating IP.
func (s Site) stoppedVM(o model.Object) *model.Problem {
	p, _ := o.(*model.Port)
	if f, ok := o.(*model.FloatingIP); ok {
		p = s.DB.PortOfFloatingIP(f)
	}
	if p == nil || s.StoppedVM == nil {
		return nil
	}
	return s.StoppedVM(p)
}

// blocks reports whether a finding keeps its object from being ready. Without a way out, a router still joins its
// networks, but a floating IP does nothing. An upstream router whose MAC is given may only be ignoring the probes.
func blocks(db state.Snapshot, o model.Object, f lint.Finding) bool {
	if ip, ok := o.(*model.FloatingIP); ok && f.Check.Name == diagnosis.NoWayOut {
		peer := db.Router(ip.RouterName).Peer
		return peer == nil || peer.MAC.IsZero()
	}
	return f.Check.Severity == lint.Blocking
}

// isIdle reports whether an object without effect is a reserved floating IP, or a Service none of whose VMs is ready.
func isIdle(db state.Snapshot, o model.Object) bool {
	if f, ok := o.(*model.FloatingIP); ok {
		return diagnosis.Unused(db, f) == ""
	}
	return model.OriginOf(o).Kind == defaults.ServiceOrigin
}

// ownProblems returns what the state alone shows of an object. The handlers do not wait for a missing network, because
// what is left still has rules.
func ownProblems(db state.Snapshot, o model.Object) (out []*model.Problem) {
	for _, r := range relation.Missing(db, o) {
		if r.Kind == model.KindNetwork {
			out = append(out, model.NotFound(r.Kind, r.Key))
		}
	}
	switch x := o.(type) {
	case *model.Node:
		if s := db.NodeState(x.Hostname); s != model.NodeComplete {
			why := strings.TrimSuffix(fmt.Sprintf("it is %s: %s", s, db.NodeReason(x.Hostname)), ": ")
			out = append(out, model.Problemf(model.CodeNoEffect, model.RefOf(x), "%s", why))
		}
	case *model.Port:
		vm := model.Workload(x.QualifiedVMName())
		for _, id := range MissingGroups(db, x) {
			group := model.Ref{Kind: model.KindSecurityGroup, Key: id}
			out = append(out, model.Problemf(model.CodeNotFound, group, "%s of %s", group, vm))
		}
		if diagnosis.LinkDown(db, x) {
			out = append(out, model.Problemf(model.CodeWaiting, model.RefOf(x), "the link of %s to be up", vm))
		}
	}
	return out
}

// outages are the ownProblems that stop all traffic. A port that lacks one of its groups still has what the others allow.
func outages(db state.Snapshot, o model.Object) []*model.Problem {
	own := ownProblems(db, o)
	if p, ok := o.(*model.Port); ok && len(MissingGroups(db, p)) < len(p.SecurityGroups) {
		return slices.DeleteFunc(own, isMissingGroup)
	}
	return own
}

func isMissingGroup(p *model.Problem) bool {
	return p.Code == model.CodeNotFound && p.Cause.Kind == model.KindSecurityGroup
}

// ofTarget says whether the port or load balancer of a floating IP works. It names no cause that may be another namespace's.
func (s Site) ofTarget(f *model.FloatingIP) Result {
	target := diagnosis.TargetOf(s.DB, f)
	if target == nil {
		return Result{}
	}
	if own := outages(s.DB, target); len(own) > 0 {
		return Result{Blocking: own}
	}
	ref, r := model.RefOf(target), s.evaluate(target, nil)
	r.Blocking = slices.DeleteFunc(r.Blocking, isMissingGroup) // it has another
	p, isPort := target.(*model.Port)
	var why *model.Problem
	switch {
	case isPort && diagnosis.IsClosed(s.DB, p):
		why = model.Problemf(model.CodeBlocked, ref, "%s to get a security group", model.Workload(p.QualifiedVMName()))
	case r.Ready():
		return Result{}
	case isPort:
		why = model.Problemf(model.CodeBlocked, ref, "the port of %s to be ready", model.Workload(p.QualifiedVMName()))
	case r.Blocking[0].Code == model.CodeNoMember, r.Blocking[0].Code == model.CodeNoEffect:
		why = model.Problemf(model.CodeNoMember, ref, "a healthy member of %s", ref)
	default:
		why = model.Problemf(model.CodeBlocked, ref, "%s to be ready", ref)
	}
	return Result{Blocking: []*model.Problem{why}, Idle: r.Idle}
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

// hasWorkingMember reports whether a load balancer has a member whose port works, and that has none of the problems.
func hasWorkingMember(db state.Snapshot, b *model.LoadBalancer, problems []*model.Problem) bool {
	failing := make(map[string]bool, len(problems))
	for _, p := range problems {
		// A lost switch may be a former gateway's. That of the member's own node is a finding.
		failing[p.Part] = failing[p.Part] || p.Code != model.CodeSwitchOffline
	}
	return slices.ContainsFunc(b.Members, func(ip netip.Addr) bool {
		p := db.HolderOfAddress(b.NetworkID, ip)
		return !failing[ip.String()] && p != nil && len(outages(db, p)) == 0 && !diagnosis.IsClosed(db, p)
	})
}
