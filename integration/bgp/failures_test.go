package bgp

import (
	"fmt"
	"net/http"
	"os"
	"syscall"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

// openConnections creates the tenant red, and connects to its routed VM in both families and to a floating IP.
func (s *site) openConnections() []*probe.Connection {
	s.T.Helper()
	s.addTenants(red)
	routed := s.addVM(red, 11)
	floating := s.addFloatingIPOf(s.addVM(red, 12))
	s.expectRoutes("at first", red.routes(), red.routeTo(floating))
	s.expectMetric(sessionUp, 1, s.Servers...)
	return s.connect(s.upstream, routed.ip, routed.ip6, floating)
}

// startServers starts stopped servers together, and waits for their sessions.
func (s *site) startServers(servers ...*server.Server) {
	s.T.Helper()
	for _, srv := range servers {
		s.NoError(srv.Launch())
	}
	for _, srv := range servers {
		s.NoError(srv.WaitReady(s.Ctx))
	}
	s.expectMetric(sessionUp, 1, s.Servers...)
}

func TestTrafficSurvivesTheDeathOfItsGateway(t *testing.T) {
	t.Parallel()
	forEachSuite(t, options{gateways: 2}, func(s *site) {
		connections := s.openConnections()
		before, err := s.Router(s.Ctx, red.name())
		s.NoError(err)
		s.withoutLosingRoutes("the death of a gateway", func() {
			s.NoError(s.Node(before.Gateway).Unplug(s.Ctx))
			s.Eventually("the router has moved", func() error {
				now, err := s.Router(s.Ctx, red.name())
				if err == nil && now.Gateway == before.Gateway {
					err = fmt.Errorf("it is on %s", now.Gateway)
				}
				return err
			})
			s.expectAlive("on the other gateway", connections)
		})
		s.expectMetric(sessionsTotal, 1, s.Server)
	})
}

func TestTrafficSurvivesRestarts(t *testing.T) {
	t.Parallel()
	forEachSuite(t, options{servers: 3}, func(s *site) {
		connections := s.openConnections()
		s.withoutLosingRoutes("a restart of the peer", func() {
			s.restartPeer()
			s.expectAlive("while the peer starts", connections)
			s.expectMetric(sessionsTotal, 2, s.Servers...)
		})
		for name, end := range map[string]func(*server.Server) error{"stop": (*server.Server).Stop, "crash": (*server.Server).Kill} {
			s.withoutLosingRoutes("a "+name+" of all servers", func() {
				for _, srv := range s.Servers {
					s.NoError(end(srv))
				}
				s.expectAlive("without servers", connections)
				s.startServers(s.Servers...)
			})
		}
		s.withoutLosingRoutes("a loss of the quorum", func() {
			for _, srv := range s.Servers[1:] {
				s.NoError(srv.Kill())
			}
			s.expectMetric(sessionUp, 0, s.Server)
			s.expectAlive("without a quorum", connections)
			s.startServers(s.Servers[1:]...)
		})
		s.expectAlive("at the end", connections)
	})
}

// With one server, no other session hides what the peer does with the routes of this one.
func TestASingleServerRestartsGracefully(t *testing.T) {
	t.Parallel()
	forEachSuite(t, options{}, func(s *site) {
		connections := s.openConnections()
		s.withoutLosingRoutes("a restart of the server", func() {
			s.NoError(s.Server.Stop())
			s.expectAlive("without the server", connections)
			s.startServers(s.Server)
		})
	})
}

func TestRoutesOutlastASilentServer(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	testenv.NeedPrograms(t, "ss")
	s := newSite(t, frr, options{shortHoldTime: true})
	connections := s.openConnections()
	s.withoutLosingRoutes("the silence of the server", func() {
		s.NoError(s.Signal(syscall.SIGSTOP))
		defer func() { s.NoError(s.Signal(syscall.SIGCONT)) }()
		s.Eventually("the peer's hold timer expires", func() error {
			sockets, err := s.upstream.Command(s.Ctx, "ss", "-Htn", "state", "established", "sport", "=", ":179").Output()
			if err == nil && len(sockets) > 0 {
				err = fmt.Errorf("it has the connection %s", sockets)
			}
			return err
		})
		s.expectAlive("after the hold time", connections)
	})
}

// isolate cuts a server off from the others, but not from the peer or the switches.
func (s *site) isolate(srv *server.Server) (heal func()) {
	change := func(verb string) {
		for _, other := range s.Servers {
			if other != srv {
				s.NoError(srv.NS.IP(s.Ctx, "route", verb, "blackhole", other.Host))
			}
		}
	}
	change("add")
	return func() { change("del") }
}

// The peer prefers the oldest session or the lowest router id, so each server must be the one that is cut off.
func TestAChangedRouteWinsOverThatOfAServerWithoutQuorum(t *testing.T) {
	t.Parallel()
	forEachSuite(t, options{servers: 3, restartTime: "1h"}, func(s *site) {
		s.addTenants(red)
		router := red
		for i, isolated := range s.Servers {
			s.expectMetric(sessionUp, 1, s.Servers...)
			s.expectRoutes("with all servers", red.routesVia(router))
			heal := s.isolate(isolated)
			s.expectMetric(sessionUp, 0, isolated)
			majority := s.Servers[(i+1)%len(s.Servers)]
			s.NoError(majority.Write(s.Ctx, http.MethodDelete, server.ObjectPath("router", router.name()), nil))
			router++
			s.NoError(majority.Write(s.Ctx, http.MethodPost, server.NetworkingPath+"/router", router.routerFor(red)))
			s.expectRoutes("without "+isolated.Name, red.routesVia(router))
			heal()
		}
	})
}

func TestTheRoutesOfAServerWithoutQuorumExpire(t *testing.T) {
	t.Parallel()
	forEachSuite(t, options{servers: 3, restartTime: "2s"}, func(s *site) {
		s.addTenants(red, blue)
		s.expectMetric(sessionUp, 1, s.Servers...)
		s.expectRoutes("with all servers", red.routes(), blue.routes())
		isolated := s.Servers[2]
		heal := s.isolate(isolated)
		s.expectMetric(sessionUp, 0, isolated)
		s.expectOutput(isolated, "it announces no routes", "check")
		s.Delete("router", blue.name())
		s.expectRoutes("without the deleted router", red.routes())
		s.withoutLosingRoutes("the server's return", func() {
			heal()
			s.expectMetric(sessionsTotal, 2, isolated)
		})
	})
}

func TestAnEmptyStoreLeavesTheRoutesAloneUntilItAdoptsTheSwitches(t *testing.T) {
	t.Parallel()
	forEachSuite(t, options{}, func(s *site) {
		s.addTenants(red, blue)
		v := s.addVM(red, 11)
		s.expectRoutes("at first", red.routes(), blue.routes())
		connections := s.connect(s.upstream, v.ip, v.ip6)

		s.NoError(s.Server.Stop())
		s.NoError(os.RemoveAll(s.DataDir()))
		s.NoError(s.Launch())
		s.expectOutput(s.Server, "no gateway of this store has connected yet", "check")
		s.Must(s.Ctx, http.MethodPost, server.NodePath, s.NodeBody())
		s.Create(s.Ctx, "network", externalNetwork(nil))
		s.addTenants(red)
		s.Create(s.Ctx, "port", v.port)
		s.expectOutput(s.Server, "the gateways belong to another store", "check")
		s.expectMetric(sessionsTotal, 0, s.Server)
		s.expectRoutes("before the adoption", red.routes(), blue.routes())
		s.expectAlive("before the adoption", connections)

		s.Must(s.Ctx, http.MethodPost, "/kvnet/v1/adopt", map[string]bool{"dryRun": false})
		s.expectRoutes("after the adoption", red.routes())
		s.connect(s.upstream, v.ip, v.ip6)
	})
}
