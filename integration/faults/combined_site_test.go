package faults

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/northbound/api"
)

// guest is a VM of a combinedSite. It serves TCP.
type guest struct {
	name, worker string
	routedVM
	service netip.AddrPort
}

// combinedSite is a linkSite in which each router has a VM on every worker.
type combinedSite struct {
	linkSite
	routers []routedVM
	guests  []guest
}

func newCombinedSite(t *testing.T, c lab.BareConfig, members int, routers ...routedVM) combinedSite {
	t.Helper()
	s := combinedSite{linkSite: newLinkSiteOf(t, c, harness.Options{Members: members}, routers...), routers: routers}
	for _, v := range routers {
		for i, worker := range s.Workers {
			g := guest{v.network.ID, worker, v, netip.AddrPortFrom(v.network.Address(11+i), internetService.Port())}
			if i > 0 { // w1 has its VM already
				g.name += "-" + worker
				mac, ip := fmt.Sprintf("fa:16:3e:00:%02x:%02x", 1+i, v.number), g.service.Addr().String()
				s.Create(s.Ctx, "port", testbed.PortBody(g.name, v.network.ID, mac, ip, worker, "open"))
				s.PlugVM(s.Ctx, worker, v.network.Bridge(), v.network.Guest(g.name, mac, ip))
			}
			harness.ServeTCP(t, s.Lab.Host(g.name).NS, g.service)
			s.guests = append(s.guests, g)
		}
	}
	return s
}

func (s combinedSite) in(t *testing.T) combinedSite {
	s.linkSite = s.linkSite.in(t)
	return s
}

// hold connects the VMs of all workers but one to the outside. It returns a function that checks the connections.
func (s combinedSite) hold(except string) (expectAlive func()) {
	s.T.Helper()
	held := map[string]*probe.Connection{}
	for _, g := range s.guests {
		if g.worker != except {
			held[g.name] = s.Dial(s.Lab.Host(g.name), internetService)
		}
	}
	return func() {
		s.T.Helper()
		for name, c := range held {
			if err := c.Echo("still there", ovs.Patience(soon)); err != nil {
				s.T.Fatalf("the connection of %s: %v", name, err)
			}
		}
	}
}

// expectUndisturbed fails the test if f costs a ping between a worker's VMs and their neighbours on another worker.
func (s combinedSite) expectUndisturbed(worker string, f func()) {
	s.T.Helper()
	s.expectLossUpTo(0, worker, f)
}

// lostToBridges is how many pings a path may lose while a bridge is added and deleted. The userspace datapath can drop
// tunnelled packets at those moments, whoever's bridge it is.
func lostToBridges() int {
	if ovs.InKernel() {
		return 0
	}
	return 4
}

// expectUndisturbedByBridges is for an f that adds or deletes a bridge.
func (s combinedSite) expectUndisturbedByBridges(worker string, f func()) {
	s.T.Helper()
	s.expectLossUpTo(lostToBridges(), worker, f)
}

func (s combinedSite) expectLossUpTo(tolerated int, worker string, f func()) {
	s.T.Helper()
	pings := map[string]*probe.Stream{}
	for _, g := range s.guests {
		if g.worker != worker {
			continue
		}
		to := s.guests[slices.IndexFunc(s.guests, func(o guest) bool { return o.router == g.router && o.worker != worker })]
		s.Dial(s.Lab.Host(g.name), to.service)
		ping, err := probe.StartPing(s.Lab.Host(g.name).NS, to.service.Addr(), ovs.Patience(20*time.Millisecond))
		s.NoError(err)
		pings[g.name] = ping
	}
	defer func() {
		for name, ping := range pings {
			if r := ping.Stop(); r.Answered == 0 || len(r.Lost) > tolerated {
				s.T.Errorf("pings of %s: %s", name, r)
			}
		}
	}()
	f()
}

// moveTo puts all routers on a gateway. One that was just repaired is refused for a while.
func (s combinedSite) moveTo(gateway string) {
	s.T.Helper()
	for _, v := range s.routers {
		body := v.routerBody()
		body["gateway"] = gateway
		s.Eventually(v.router+" on "+gateway, func() error {
			if err := s.Write(s.Ctx, http.MethodPut, server.ObjectPath("router", v.router), body); err != nil {
				return err
			}
			return s.hasRouter(gateway, v)
		})
	}
	s.WaitInstalled(s.Ctx)
}

// hasRouter checks the leader's decision, where the router itself would show what a client wrote.
func (s combinedSite) hasRouter(gateway string, v routedVM) error {
	var list struct{ Gateways []api.GatewayView }
	if err := s.Read(s.Ctx, "/kvnet/v1/gateways", &list); err != nil {
		return err
	}
	if !slices.ContainsFunc(list.Gateways, func(g api.GatewayView) bool { return g.Hostname == gateway && slices.Contains(g.Routers, v.router) }) {
		return fmt.Errorf("the gateways are %+v", list.Gateways)
	}
	return nil
}

// waitLeft waits until another gateway has a router.
func (s combinedSite) waitLeft(gateway string, routers ...routedVM) {
	s.T.Helper()
	for _, v := range routers {
		s.Eventually(v.router+" leaves "+gateway, func() error {
			var err error
			for _, other := range s.GatewayNodes() {
				if err = s.hasRouter(other, v); err == nil && other != gateway {
					return nil
				}
			}
			return errors.Join(errors.New("it has not"), err)
		})
	}
}

// leader returns the index of the leader among the servers.
func (s combinedSite) leader() (index int) {
	s.T.Helper()
	s.Eventually("a leader", func() error {
		index = slices.IndexFunc(s.Servers, func(x *server.Server) bool {
			leading, _, err := x.Metric(s.Ctx, "kvnet_leading")
			return err == nil && leading == 1
		})
		if index < 0 {
			return errors.New("no server leads")
		}
		return nil
	})
	return index
}
