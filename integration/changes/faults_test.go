package changes

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"kvnet/integration/lab"
	"kvnet/model"
)

// This file plants faults. Each lasts until packets, states and the gauge have shown it.

// expectOutage waits until the paths that a fault cuts pass nothing, and their objects say so.
func (s *site) expectOutage(isCut func(*path) bool, objects ...model.Ref) {
	s.t.Helper()
	cut := slices.DeleteFunc(slices.Clone(s.paths), func(p *path) bool {
		return p.protocol != model.ProtocolUDP || p.want.unknown || !p.want.arrives() || !isCut(p)
	})
	for _, p := range cut {
		p.want = expectation{from: p.want.from, to: p.want.to}
	}
	s.must(s.await(func(patience time.Duration) error {
		defer s.ledger.clear()
		var errs []error
		for _, a := range s.exchange(cut, nil, patience) {
			errs = append(errs, s.judge(a, s.ledger.outcome(a.message), outcome{}))
			a.flow.close()
		}
		return errors.Join(errs...)
	}))
	broken := verdicts{}
	for _, ref := range objects {
		broken[ref] = false
	}
	s.must(s.awaitStates(broken))
}

// expectAlert waits until the gauge for alerts has a problem, or has none.
func (s *site) expectAlert(want bool) {
	s.t.Helper()
	s.Eventually(fmt.Sprint("kvnet_problems has one: ", want), func() error {
		var sum float64
		for _, check := range []string{"node", "gateway"} {
			n, _, err := s.Server.Metric(s.ctx, fmt.Sprintf("kvnet_problems{check=%q}", check))
			s.must(err)
			sum += n
		}
		if sum > 0 != want {
			return fmt.Errorf("it has %v", sum)
		}
		return nil
	})
}

// setSwitchPorts runs "ip link set" for the ports of some nodes on a physical switch.
func (s *site) setSwitchPorts(nodes []string, physical, segment string, setting ...string) {
	for _, node := range nodes {
		if spare := s.spareNICs[uplink{node, physical, segment}]; spare != nil && spare.inUse {
			node += spareSuffix
		}
		fabric, port := s.SegmentPort(node, segment)
		s.must(fabric.IP(s.ctx, slices.Concat([]string{"link", "set", port}, setting)...))
	}
}

func (s *site) cutOffOutside(cut, repair []string) {
	var objects []model.Ref
	for _, t := range s.tenants {
		objects = append(objects, model.Ref{Kind: model.KindRouter, Key: t.name})
	}
	for _, f := range s.floating {
		if f.vm != nil || f.balancer != nil {
			objects = append(objects, model.Ref{Kind: model.KindFloatingIP, Key: "floating-" + f.address.String()})
		}
	}
	s.setSwitchPorts(s.GatewayNodes(), "external", lab.SegmentExternal, cut...)
	s.expectOutage(func(p *path) bool { return p.from == nil || p.want.internet }, objects...)
	s.expectAlert(true)
	s.setSwitchPorts(s.GatewayNodes(), "external", lab.SegmentExternal, repair...)
	s.expectAlert(false)
	s.forgetNeighbours(nil)
}

func (s *site) pullExternalCables(*tenant) string {
	s.cutOffOutside([]string{"down"}, []string{"up"})
	return "the gateways' external cables are pulled for a while"
}

func (s *site) silenceExternalPorts(*tenant) string {
	s.cutOffOutside([]string{"nomaster"}, []string{"master", lab.SegmentExternal})
	return "the gateways' ports on the external switch keep their carrier, and pass nothing for a while"
}

func (s *site) pullWorkerCable(*tenant) string {
	v := s.vlanNetwork().tenant.client
	if v.deleted {
		return "the VM in the VLAN is deleted"
	}
	s.setSwitchPorts([]string{v.worker}, "flt", lab.SegmentProvider, "down")
	s.expectOutage(func(p *path) bool { return p.from == v && p.want.internet }, v.ref())
	s.expectAlert(true)
	s.setSwitchPorts([]string{v.worker}, "flt", lab.SegmentProvider, "up")
	s.expectAlert(false)
	return "the cable of " + v.worker + " is pulled for a while"
}

// stopLink is a tenant's own fault, for which nobody is paged.
func (s *site) stopLink(t *tenant) string {
	v := t.servers[0]
	if v.deleted {
		return v.name + " is deleted"
	}
	objects := []model.Ref{v.ref()}
	for _, f := range s.floating {
		if f.vm == v {
			objects = append(objects, model.Ref{Kind: model.KindFloatingIP, Key: "floating-" + f.address.String()})
		}
	}
	s.must(v.ns.IP(s.ctx, "link", "set", "to-"+v.worker, "down"))
	s.expectOutage(func(p *path) bool { return p.from == v }, objects...)
	s.expectAlert(false)
	s.must(v.ns.IP(s.ctx, "link", "set", "to-"+v.worker, "up"))
	return "the link of " + v.name + " is down for a while"
}
