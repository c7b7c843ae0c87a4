package changes

import (
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"net/url"
	"slices"
	"time"

	"kvnet/cli"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// This file checks that every interface gives an object one state, and that packets agree with it.

// sampledStates is how many healthy objects are also described and waited for.
const sampledStates = 3

// states has the summary of each object, as the list of the status page shows it.
type states map[model.Ref]api.ObjectSummary

func refOf(o api.ObjectSummary) model.Ref { return model.Ref{Kind: o.Kind, Key: o.Key} }

func isHealthy(o api.ObjectSummary) bool { return o.Readiness.Ready && !o.Readiness.Degraded }

// verdicts says for some objects whether packets pass them.
type verdicts map[model.Ref]bool

// checkStates compares the interfaces with each other, and with what packets have shown.
func (s *site) checkStates(works verdicts) error {
	var list api.SearchResult
	var checkup api.Checkup
	// The check of the site comes last, so that no view depends on it.
	if err := s.Read(s.ctx, "/kvnet/v1/search?limit=1000", &list); err != nil {
		return err
	}
	all := states{}
	for _, o := range list.Objects {
		all[refOf(o)] = o
	}
	errs := []error{all.compareWithPackets(works), s.compareTopologies(all)}
	s.sampling.Shuffle(len(list.Objects), func(i, j int) { list.Objects[i], list.Objects[j] = list.Objects[j], list.Objects[i] })
	for i, o := range list.Objects {
		if i < sampledStates || !isHealthy(o) {
			errs = append(errs, s.compareDescription(o))
		}
	}
	errs = append(errs, s.Read(s.ctx, "/kvnet/v1/check", &checkup), all.compareWithCheck(checkup.Findings))
	return errors.Join(errs...)
}

func (all states) compareWithPackets(works verdicts) error {
	var errs []error
	for ref, passes := range works {
		switch o, ok := all[ref]; {
		case !ok:
			errs = append(errs, fmt.Errorf("the list lacks %s", ref))
		case passes && !o.Readiness.Ready:
			errs = append(errs, fmt.Errorf("%s works, but is %s", ref, o.Readiness))
		case !passes && isHealthy(o):
			errs = append(errs, fmt.Errorf("%s carries no traffic, but is ready", ref))
		}
	}
	return errors.Join(errs...)
}

func (all states) compareWithCheck(findings []api.Finding) error {
	var errs []error
	worst := ""
	for _, f := range slices.Backward(findings) {
		if f.Severity == api.SeveritySkipped {
			continue
		}
		worst = f.Severity
		if o, ok := all[model.Ref{Kind: f.Kind, Key: f.Key}]; ok && o.Severity == "" {
			errs = append(errs, fmt.Errorf("the list shows nothing of the finding %s: %s", f.Subject, f.Found))
		}
	}
	for ref, o := range all {
		switch {
		case o.Severity == "" && !isHealthy(o):
			errs = append(errs, fmt.Errorf("%s is %s, and has no finding", ref, o.Readiness))
		case o.Severity != "" && worst == "", o.Severity == api.SeverityProblem && worst != o.Severity:
			errs = append(errs, fmt.Errorf("the check of the site lacks the %s of %s: %s", o.Severity, ref, o.Reason))
		}
	}
	return errors.Join(errs...)
}

func (s *site) compareTopologies(all states) error {
	var errs []error
	for _, t := range s.tenants {
		var graph api.Topology
		errs = append(errs, s.Read(s.ctx, "/kvnet/v1/topology?router="+t.name, &graph))
		var drawn []api.ObjectSummary
		for _, v := range graph.Vertices {
			if v.Object != nil {
				drawn = append(append(drawn, *v.Object), v.FaultyFloatingIPs...)
			}
			for _, address := range v.FloatingIPs {
				ref := model.Ref{Kind: model.KindFloatingIP, Key: "floating-" + address}
				isMarked := slices.ContainsFunc(v.FaultyFloatingIPs, func(o api.ObjectSummary) bool { return refOf(o) == ref })
				if all[ref].Severity != "" && !isMarked {
					errs = append(errs, fmt.Errorf("the topology does not mark %s", ref))
				}
			}
		}
		for _, o := range drawn {
			if listed := all[refOf(o)]; o.Readiness != listed.Readiness || o.Severity != listed.Severity {
				errs = append(errs, fmt.Errorf("the topology has %+v, and the list %+v", o, listed))
			}
		}
	}
	return errors.Join(errs...)
}

func (s *site) compareDescription(o api.ObjectSummary) error {
	var story api.Story
	if err := s.Read(s.ctx, "/kvnet/v1/describe/"+string(o.Kind)+"/"+url.PathEscape(o.Key), &story); err != nil {
		return err
	}
	severity := ""
	if len(story.Findings) > 0 {
		severity = story.Findings[0].Severity
	}
	if story.Readiness == nil || *story.Readiness != o.Readiness || severity != o.Severity {
		return fmt.Errorf("%s is described as %v with the findings %+v, and listed as %+v", refOf(o), story.Readiness, story.Findings, o)
	}
	kind, err := cli.KindNamed(string(o.Kind))
	s.must(err)
	proxy := httptest.NewServer(s.Server.Proxy())
	defer proxy.Close()
	session := cli.Session{Client: client.Client{URL: proxy.URL, User: "onos", Password: "rocks"}, Out: io.Discard, Err: io.Discard}
	if err := session.Wait(s.ctx, kind, []string{o.Key}, cli.Condition{State: cli.Ready}); (err == nil) != o.Readiness.Ready {
		return errors.Join(fmt.Errorf("%s is %s, but kvnet wait disagrees", refOf(o), o.Readiness), err)
	}
	return nil
}

// objectsOn returns the floating IP or load balancer that a path leads to. A path to a port that a load balancer does not
// serve says nothing about either.
func (s *site) objectsOn(p *path, e expectation) (refs []model.Ref) {
	for _, f := range s.floating {
		if f.address == e.to.Addr() && (f.vm != nil || f.balancer != nil && f.balancer.port == e.to.Port()) {
			refs = append(refs, model.Ref{Kind: model.KindFloatingIP, Key: "floating-" + f.address.String()})
		}
	}
	for _, t := range s.tenants {
		if p.to.name == t.web.name && t.web.port == e.to.Port() {
			refs = append(refs, model.Ref{Kind: model.KindLoadBalancer, Key: t.web.name})
		}
	}
	return refs
}

// verdicts follow from the paths, which packets have confirmed. Groups and policies that deny a path are no fault of its objects.
func (s *site) verdicts() verdicts {
	works, unfiltered := verdicts{}, verdicts{}
	for _, p := range s.paths {
		raw := p.to.expect(p)
		// Members that are all DOWN still get connections, but their load balancer is not ready.
		failsOpen := raw.balancer != nil && raw.balancer.checked && !slices.ContainsFunc(raw.receivers, (*vm).healthy)
		for _, ref := range s.objectsOn(p, raw) {
			unfiltered[ref] = unfiltered[ref] || slices.ContainsFunc(raw.receivers, func(v *vm) bool { return !v.deleted })
			if !p.want.unknown && p.want.arrives() && !failsOpen {
				works[ref] = true
			}
		}
		if p.want.unknown || !p.want.arrives() || p.from == nil {
			continue
		}
		works[p.from.ref()] = true
		if p.want.internet && p.tenant != nil {
			works[model.Ref{Kind: model.KindRouter, Key: p.tenant.name}] = true
		}
	}
	for ref, hasReceivers := range unfiltered {
		if !hasReceivers {
			works[ref] = false
		}
	}
	return works
}

func (v *vm) ref() model.Ref { return model.Ref{Kind: model.KindPort, Key: v.mac.String()} }

func (s *site) awaitStates(works verdicts) error {
	return s.await(func(time.Duration) error { return s.checkStates(works) })
}
