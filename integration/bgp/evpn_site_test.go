package bgp

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/routing"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/northbound/api"
)

// The VNIs of two tenants with the same addresses.
const (
	redVNI  = 10100
	blueVNI = 10200
)

// fabricSite is a lab whose servers are peers of a leaf.
type fabricSite struct {
	*testsite.Site
	leaf *routing.Leaf
}

func newFabricSite(t testing.TB, hosts lab.BareConfig, servers int) *fabricSite {
	t.Helper()
	harness.NeedRoot(t)
	s := &fabricSite{Site: testsite.New(t, hosts, harness.Options{Members: servers, Args: []string{routing.LeafPeer(t)}})}
	s.leaf = routing.StartLeaf(s.Ctx, t, s.Bare.Bare, redVNI, blueVNI)
	return s
}

func (s *fabricSite) run(name string, short bool, test func(*fabricSite)) {
	s.Run(name, short, func(sub *testsite.Site) { test(&fabricSite{sub, s.leaf}) })
}

func inVNI(vni int) testbed.Object { return testbed.Object{"evpn": testbed.Object{"vni": vni}} }

var inVRF = testbed.Object{"evpn": testbed.Object{"vni": routing.RoutedVNI, "cidrs": routing.VRFCIDRs}}

// addStretchedTenant creates a tenant whose first network has a VNI.
func (s *fabricSite) addStretchedTenant(name string, l testsite.Layout, vni int) *testsite.Tenant {
	s.T.Helper()
	first, second := s.AddNetwork(name, l, testsite.FirstSubnet, inVNI(vni)), s.AddNetwork(name, testsite.GeneveOnBrInt, testsite.SecondSubnet)
	return &testsite.Tenant{Router: s.AddRouter(name, s.NewMAC(), first, second), First: first, Second: second}
}

// addLeafHost plugs a host into a VNI at the leaf, until the test ends. The options change its guest.
func (s *fabricSite) addLeafHost(vni uint32, n *testsite.Network, last int, options ...testsite.VMOption) *testsite.Host {
	s.T.Helper()
	spec := testsite.VMSpec{Port: testbed.Object{}, Guest: lab.HostConfig{
		Name: s.NewName("metal"), MAC: s.NewMAC().String(), Address: n.Address4(last).String() + "/24", MTU: 1400,
	}}
	for _, option := range options {
		option(&spec)
	}
	return s.inFamily(s.NewHost(s.leaf.AddHost(s.Ctx, vni, spec.Guest), spec.Guest.MAC, n.Address4(last).String()), netip.Addr{})
}

func (s *fabricSite) addRoutedHost(last int) *testsite.Host {
	s.T.Helper()
	ip := fmt.Sprint("10.77.0.", last)
	c := lab.HostConfig{Name: s.NewName("office"), MAC: s.NewMAC().String(), Address: ip + "/24", MTU: 1400}
	return s.inFamily(s.NewHost(s.leaf.AddRoutedHost(s.Ctx, c), c.MAC, ip), routing.VRFGateways[1].Addr())
}

func (s *fabricSite) inFamily(h *testsite.Host, gateway6 netip.Addr) *testsite.Host {
	s.T.Cleanup(func() { s.unplugFromLeaf(h) })
	if s.IPv6 {
		return s.WithIPv6(h, gateway6)
	}
	return h
}

func (s *fabricSite) unplugFromLeaf(h *testsite.Host) {
	s.NoError(s.leaf.IP(s.Ctx, "link", "set", h.Tap, "nomaster"))
}

// waitRoute waits until a server's route to a destination has a state, and returns it. The empty state is that of no route.
func waitRoute(s *testsite.Site, srv *server.Server, vni uint32, destination fmt.Stringer, state string) (route api.EVPNRoute) {
	s.T.Helper()
	s.Eventually(fmt.Sprintf("the route to %s in VNI %d is %q", destination, vni, state), func() error {
		var listed struct {
			Routes []api.EVPNRoute `json:"evpnRoutes"`
		}
		err := srv.Read(s.Ctx, "/kvnet/v1/evpn-routes", &listed)
		route = api.EVPNRoute{}
		if i := slices.IndexFunc(listed.Routes, func(r api.EVPNRoute) bool { return r.VNI == vni && r.Destination == destination.String() }); i >= 0 {
			route = listed.Routes[i]
		}
		if route.State != state {
			err = errors.Join(err, fmt.Errorf("the routes are %+v", listed.Routes))
		}
		return err
	})
	return route
}

func (s *fabricSite) waitRoute(vni uint32, destination fmt.Stringer, state string) api.EVPNRoute {
	s.T.Helper()
	return waitRoute(s.Site, s.Server, vni, destination, state)
}

// expectOutput waits until a command prints some texts, with any white space.
func (s *fabricSite) expectOutput(command string, want ...string) {
	s.T.Helper()
	var out []byte
	s.Eventually("kvnet "+command, func() error {
		out, _ = s.Client(s.Server, strings.Fields(command)...).CombinedOutput() // check and trace fail for what they find
		return testsite.Contains(strings.Join(strings.Fields(string(out)), " "), want...)
	})
	s.T.Logf("$ kvnet %s\n%s", command, out)
}

func (s *fabricSite) updateNetwork(n *testsite.Network) {
	s.T.Helper()
	s.Send(http.MethodPut, server.ObjectPath("network", n.ID), n.Body)
}

// withoutLoss pings some hosts a hundred times a second during an event.
func (s *fabricSite) withoutLoss(what string, from *testsite.Host, targets hosts, event func()) {
	s.T.Helper()
	for _, to := range targets {
		ping, err := probe.StartPing(from.NS, to.Addr, 10*time.Millisecond)
		s.NoError(err)
		defer func() {
			r := ping.Stop()
			s.T.Logf("pings to %s during %s: %s", to.Name, what, r)
			if len(r.Lost) > 0 || r.Answered == 0 {
				s.T.Errorf("%s loses pings to %s", what, to.Name)
			}
		}()
	}
	event()
}

func (s *fabricSite) waitForSessions() {
	s.T.Helper()
	(&site{Site: s.Site}).expectMetric(sessionUp, 1, s.Servers...)
}
