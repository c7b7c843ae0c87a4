package bgp

import (
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/server"
)

// waitAllSupply waits until the peer has these routes from all servers.
func (s *site) waitAllSupply(list ...routes) {
	s.T.Helper()
	for _, srv := range s.Servers {
		s.waitLog(srv, "the BGP peer has been sent all routes")
	}
	s.expectRoutes("with all servers", list...)
}

func (s *site) waitLog(srv *server.Server, want string) {
	s.T.Helper()
	s.Eventually("the log of "+srv.Name, func() error {
		text, err := os.ReadFile(srv.LogFile())
		if err == nil && !strings.Contains(string(text), want) {
			err = fmt.Errorf("it does not have %q", want)
		}
		return err
	})
}

func TestAServerThatStopsWithdrawsItsRoutesUnlessItIsTheLast(t *testing.T) {
	t.Parallel()
	forEachSuite(t, options{servers: 3, restartTime: "1h"}, func(s *site) {
		s.addTenants(red, blue)
		s.waitAllSupply(red.routes(), blue.routes())
		s.withoutLosingRoutes("a stop of one server", func() { s.NoError(s.Servers[2].Stop()) })
		s.Delete("router", blue.name())
		s.expectRoutes("without the deleted router", red.routes())

		s.withoutLosingRoutes("a stop of the others at once", func() {
			var stops errgroup.Group
			stops.Go(s.Servers[0].Stop)
			stops.Go(s.Servers[1].Stop)
			s.NoError(stops.Wait())
			s.startServers(s.Servers...)
		})
	})
}

func TestTheRoutesOfACrashedServerHideNoNewOwner(t *testing.T) {
	t.Parallel()
	forEachSuite(t, options{servers: 3, restartTime: "1h"}, func(s *site) {
		s.addTenants(green)
		s.waitAllSupply(green.routes())
		s.NoError(s.Servers[2].Kill())
		s.NoError(s.Server.Write(s.Ctx, http.MethodDelete, server.ObjectPath("router", green.name()), nil))

		wide := blue.network()
		wide.CIDR = "10.64.2.0/23" // with green's prefix
		s.Create(s.Ctx, "network", wide.Body())
		router := blue.routerFor(blue)
		delete(router, "routeExternal6")
		s.Create(s.Ctx, "router", router)
		ip := green.network().Address(11)
		guest := wide.Guest("heir", "02:00:00:00:02:11", ip.String())
		s.Create(s.Ctx, "port", testbed.PortBody(guest.Name, wide.ID, guest.MAC, ip.String(), "w1"))
		harness.ServeTCP(s.T, s.PlugVM(s.Ctx, "w1", wide.Bridge(), guest).NS, netip.AddrPortFrom(ip, servicePort))
		// The routers of a gateway share a MAC, so the former next hop works while the peer remembers it.
		s.NoError(s.upstream.NS.IP(s.Ctx, "neigh", "flush", "dev", "eth0"))
		s.connect(s.upstream, ip)
		// Green's IPv6 route shows that the peer still has those of the crashed server.
		s.expectRoutes("with the new owner", green.routes(), routes{
			netip.MustParsePrefix(wide.CIDR):            blue.externalIP(),
			netip.MustParsePrefix(green.network().CIDR): blue.externalIP(),
		})
	})
}
