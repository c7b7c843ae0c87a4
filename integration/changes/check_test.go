package changes

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/northbound/api"
)

// How many of the paths and guests that a change should not affect are checked with new flows, a trace, or a renewal.
const (
	sampledPaths  = 12
	sampledTraces = 4
	oneGuestIn    = 12
)

// await repeats a check until it passes. The check waits for responses with growing patience, so a busy machine only slows it down.
func (s *site) await(check func(patience time.Duration) error) error {
	began, purged, most := time.Now(), false, ovs.Patience(*deadline/4)
	logAfter, granted := time.Second, time.Duration(0)
	for patience := 60 * time.Millisecond; ; patience = min(patience*3/2, most) {
		next := time.Now().Add(min(patience/3, 200*time.Millisecond))
		err := check(patience)
		granted += patience // time in which the test itself stood still does not count
		if err == nil || min(granted, time.Since(began)) > ovs.Patience(*deadline) {
			return err
		}
		if *verbose && time.Since(began) > logAfter {
			logAfter *= 4
			s.t.Logf("still after %s: %s", time.Since(began).Round(time.Millisecond), brief(err, 1))
		}
		if !purged && time.Since(began) > 3*time.Second {
			purged = true
			for _, node := range s.Nodes() {
				s.must(s.Node(node).PurgeIfMegaflowsGoStale(s.ctx))
			}
		}
		time.Sleep(time.Until(next))
	}
}

// updateExpectations follows a change. It closes the TCP connections that need not survive it.
func (s *site) updateExpectations() {
	for _, p := range s.paths {
		p.want = s.expect(p)
		p.want.unknown = p.want.unknown || s.mayReachOtherTenant(p)
		to := p.want.to
		p.steady = slices.DeleteFunc(p.steady, func(f *flow) bool {
			if f.udp != nil {
				f.to.Store(&to)
			} else if f.terms != s.terms(p, f.receiver) {
				f.close()
				return true
			}
			return false
		})
	}
}

// terms lists what a TCP connection depends on. It is empty if no connection to the receiver is sure to last.
func (s *site) terms(p *path, receiver *machine) string {
	e := p.want
	if e.unknown || !e.arrives() || !e.source.IsValid() || p.from != nil && p.from.newcomer {
		return ""
	}
	terms := fmt.Sprint(e.from, e.to, e.source, e.port)
	if b := e.balancer; b != nil {
		if b.checked { // on a busy machine any member may be DOWN for a moment, which resets its connections
			return ""
		}
		terms += fmt.Sprint(b.name, b.preserveClient)
	}
	if e.internet {
		return terms
	}
	for _, v := range slices.Concat(e.receivers, e.former) {
		if v.machine == receiver && s.passes(v, p.atReceiver(e), &expectation{}) {
			return fmt.Sprint(terms, v.address(p.family))
		}
	}
	return ""
}

// settle waits until guests, traces and flows agree with the present objects.
func (s *site) settle() error {
	var changed, others []*path
	for _, p := range s.paths {
		switch now := fmt.Sprint(p.want.from, p.want.to, p.want); {
		case p.want.unknown:
			p.checked = ""
		case now != p.checked:
			changed, p.checked = append(changed, p), now
		default:
			others = append(others, p)
		}
	}
	s.sampling.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	sample := func(n int) []*path { return slices.Concat(changed, others[:min(n, len(others))]) }
	if err := errors.Join(s.awaitGuests(), s.await(func(time.Duration) error { return s.checkMemberStates() })); err != nil {
		return err
	}
	if err := s.awaitInboundFlows(); err != nil {
		return err
	}
	traced := sample(sampledTraces)
	traceErr := s.await(func(time.Duration) error {
		var errs []error
		traced = slices.DeleteFunc(traced, func(p *path) bool {
			errs = append(errs, s.checkTrace(p))
			return errs[len(errs)-1] == nil
		})
		return errors.Join(errs...)
	})
	// What has changed shows when the switches have their rules. Only then does it mean something that the rest still works.
	flowErr := s.awaitFlows(changed, changed)
	if flowErr == nil {
		fresh := sample(sampledPaths)
		unrelated := func(p *path) bool { return p.tenant != nil && !s.touched[p.tenant] }
		flowErr = s.awaitFlows(fresh, slices.Concat(fresh, slices.DeleteFunc(without(others, fresh), unrelated)))
	}
	clear(s.touched)
	return errors.Join(traceErr, flowErr, s.await(s.checkClusterIngress), s.await(s.checkNames), s.await(s.checkPlainNetworks), s.awaitStates(s.verdicts()))
}

func (s *site) awaitGuests() error {
	var pending []*vm
	renew := map[*vm]bool{}
	for _, v := range s.vms() {
		renew[v] = s.sampling.IntN(oneGuestIn) == 0
		if v.newcomer && (renew[v] || !slices.Equal(v.checked, v.wantedConfiguration())) {
			v.booted = false
		}
		if !v.deleted {
			pending = append(pending, v)
		}
	}
	return s.await(func(patience time.Duration) error {
		results := make(map[*vm]chan error)
		for _, v := range pending {
			result := make(chan error, 1)
			results[v] = result
			go func() { result <- v.checkConfiguration(renew[v], patience) }()
		}
		var errs []error
		pending = slices.DeleteFunc(pending, func(v *vm) bool {
			errs = append(errs, <-results[v])
			return errs[len(errs)-1] == nil
		})
		return errors.Join(errs...)
	})
}

// checkMemberStates makes sure that the health checks have noticed, since a few new flows may miss a member by chance.
func (s *site) checkMemberStates() error {
	for _, t := range s.tenants {
		if !t.web.checked || !t.back.attached {
			continue
		}
		var lb api.LoadBalancer
		if err := s.Read(s.ctx, server.ObjectPath("loadbalancer", t.web.name), &lb); err != nil {
			return err
		}
		down := map[netip.Addr]bool{}
		for _, m := range lb.MemberStates {
			down[netip.MustParseAddr(*m.IP)] = *m.State == "DOWN"
		}
		for _, v := range t.web.members {
			for _, f := range families {
				if ip := v.address(f); !v.deleted && ip.IsValid() && down[ip] == v.healthy() {
					return fmt.Errorf("member %s at %s: healthy is %t, but DOWN is %t", v.name, ip, v.healthy(), down[ip])
				}
			}
		}
	}
	return nil
}

func (s *site) checkTrace(p *path) error {
	e := p.want
	if e.untraced {
		return nil
	}
	if e.peered && p.protocol == model.ProtocolTCP {
		return nil // a peering treats it like UDP, and traces take most of the time
	}
	if p.from != nil && !p.from.network.attached && !p.from.network.Type.IsTunnel() {
		return nil // a trace assumes that such a network has a router of its own
	}
	query := url.Values{"from": {e.from.String()}, "to": {e.to.Addr().String()}, strings.ToLower(p.protocol): {fmt.Sprint(e.to.Port())}}
	if p.from != nil {
		query.Set("from", p.from.name)
	}
	var trace api.Trace
	if err := s.Read(s.ctx, "/kvnet/v1/trace?"+query.Encode(), &trace); err != nil {
		return err
	}
	// A trace assumes that whatever leaves for the external network gets a response. Here only the Internet responds.
	receiver, atVM := "", false
	if trace.Answer != nil {
		receiver, atVM = strings.CutPrefix(trace.Answer.Sender, "VM ")
	}
	works := trace.Works && (atVM || e.to.Addr() == internet[p.family] || s.hub.hasAddress(e.to.Addr()))
	agrees := works == e.arrives()
	if agrees && works {
		source, _ := netip.ParseAddrPort(trace.Request.Source)
		destination, _ := netip.ParseAddrPort(trace.Request.Destination)
		agrees = destination.Port() == e.port && (!e.source.IsValid() || source.Addr() == e.source) &&
			(e.internet || slices.ContainsFunc(e.receivers, func(v *vm) bool { return v.name == receiver }))
	}
	if agrees && e.deniedBy != nil && e.balancer == nil { // each member may have another reason
		agrees = slices.ContainsFunc(e.deniedBy, func(name string) bool { return strings.Contains(trace.Request.End, name) })
	}
	if agrees {
		return nil
	}
	end := trace.Request.End
	if trace.Answer != nil {
		end += "; the response: " + trace.Answer.End
	}
	return fmt.Errorf("%s: want %s, but trace says works=%t: %s", p, e, trace.Works, end)
}

// attempt is a message of a flow.
type attempt struct {
	path    *path
	flow    *flow
	old     bool
	message message
}

// awaitFlows checks a new flow of some paths and the old flows of others. It repeats the paths that disagree.
func (s *site) awaitFlows(withNew, withOld []*path) error {
	return s.await(func(patience time.Duration) error {
		attempts := s.exchange(withNew, withOld, patience)
		defer s.ledger.clear()
		var errs []error
		var failed []*path
		fresh := map[*path]outcome{}
		for _, a := range attempts {
			got := s.ledger.outcome(a.message)
			if !a.old {
				fresh[a.path] = got
			}
			err := s.judge(a, got, fresh[a.path])
			if err != nil {
				errs, failed = append(errs, err), append(failed, a.path)
			}
			if a.old {
				if err == nil {
					s.hub.countOldFlow(a.path)
				}
				continue
			}
			if err == nil {
				s.countDecision(a.path.want)
			}
			if terms := s.terms(a.path, got.receiver); err == nil && a.flow.tcp != nil && len(a.path.steady) == 0 && terms != "" {
				a.flow.receiver, a.flow.terms, a.path.steady = got.receiver, terms, []*flow{a.flow}
			} else {
				a.flow.close()
			}
		}
		withOld = slices.DeleteFunc(slices.Clone(withOld), func(p *path) bool { return !slices.Contains(failed, p) })
		withNew = withOld
		return errors.Join(errs...)
	})
}

// exchange sends a message on each flow, and returns when those that must arrive have their responses. A path's new flow comes first.
func (s *site) exchange(withNew, withOld []*path, patience time.Duration) (attempts []attempt) {
	for _, p := range withNew {
		open := s.openUDP
		if p.protocol == model.ProtocolTCP {
			open = s.openTCP
		}
		attempts = append(attempts, attempt{path: p, flow: open(p)})
	}
	for _, p := range withOld {
		for _, f := range p.steady {
			if !p.want.oldUnknown {
				attempts = append(attempts, attempt{path: p, flow: f, old: true})
			}
		}
	}
	var awaited []message
	for i := range attempts {
		a := &attempts[i]
		if a.message = s.send(a.flow); a.path.want.arrives() {
			awaited = append(awaited, a.message)
		}
	}
	s.ledger.await(awaited, patience)
	if len(awaited) < len(attempts) {
		s.overtake(patience)
	}
	return attempts
}

// overtake makes round trips on working paths. A message that was sent before them and has still not arrived was dropped.
func (s *site) overtake(patience time.Duration) {
	const trips = 2 // a TCP message follows a handshake
	for range trips {
		ovs.WaitForUpcalls()
		var markers []message
		senders := map[*vm]bool{}
		for _, p := range s.paths {
			if e := p.want; p.protocol == model.ProtocolUDP && len(p.steady) > 0 && e.arrives() && !e.unknown && !e.oldUnknown && !senders[p.from] {
				senders[p.from], markers = true, append(markers, s.send(p.steady[0]))
			}
		}
		s.ledger.await(markers, patience)
	}
}

// judge compares an outcome with the expectation, and that of an old flow with that of a new one.
func (s *site) judge(a attempt, got, fresh outcome) error {
	e := a.path.want
	among := func(vms []*vm) bool {
		return slices.ContainsFunc(vms, func(v *vm) bool { return v.machine == got.receiver })
	}
	source := e.source
	if !source.IsValid() {
		source = fresh.source
	}
	switch responded := got.responder == e.to; {
	case a.old && among(e.former) && (responded || !e.arrives()):
		return nil
	case got.receiver == nil && !e.arrives():
		return nil
	case responded && got.port == e.port && (got.source == source || !source.IsValid()) &&
		(among(e.receivers) || e.internet && got.receiver == s.outside):
		return nil
	case !a.old:
		return fmt.Errorf("%s: want %s, but a new flow from port %d gets %s", a.path, e, a.flow.port, got)
	}
	return fmt.Errorf("%s: want %s, but the old flow from port %d gets %s (a new one: %s)", a.path, e, a.flow.port, got, fresh)
}
