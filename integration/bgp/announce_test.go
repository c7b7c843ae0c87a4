package bgp

import (
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
)

func TestThePeerLearnsGrantedRoutesAndLosesRevokedOnes(t *testing.T) {
	t.Parallel()
	for _, suite := range suites {
		t.Run(suite.name, func(t *testing.T) {
			harness.LongUnless(t, suite.name == frr.name)
			grantAndRevoke(newSite(t, suite, options{}))
		})
	}
}

func grantAndRevoke(s *site) {
	s.addTenants(red, blue)
	routed := s.addVM(red, 11)
	public := s.addVM(red, 12)
	floating := s.addFloatingIPOf(public)
	s.expectRoutes("at first", red.routes(), blue.routes(), red.routeTo(floating))
	s.expectAlive("from outside", s.connect(s.upstream, routed.ip, routed.ip6, floating))

	s.Delete("router", blue.name())
	s.expectRoutes("without the deleted router", red.routes(), red.routeTo(floating))

	s.Update("network", "external", externalNetwork(testbed.Object{"routedPrefixes": []string{"10.65.0.0/16"}}))
	s.expectRoutes("without the prefixes' grant", red.routeTo(floating))

	s.Update("network", "external", externalNetwork(testbed.Object{"floatingPool": floatingPool(201, 210)}))
	s.expectRoutes("without the floating IP's grant", red.routes())
	s.expectOutput(s.Server, "is outside the cidr and the floatingPool of network external", "describe", "floating-ip", public.Name)
}

func TestFloatingIPsOfAPoolWorkFromEverywhere(t *testing.T) {
	t.Parallel()
	forEachSuite(t, options{gateways: 2, hops: 2}, func(s *site) {
		s.NoError(s.upstream.Do(func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o600) }))
		s.addTenants(red, blue)
		public := s.addVM(red, 11)
		member := s.addVM(blue, 11)
		vip := blue.network().Address(200)
		s.Create(s.Ctx, "loadbalancer", testbed.Object{"name": "web", "networkId": blue.name(), "vip": vip, "members": []netip.Addr{member.ip},
			"rules": []testbed.Object{{"protocol": "TCP", "portRangeMin": servicePort, "portRangeMax": servicePort}}})
		ofVM := s.addFloatingIPOf(public)
		ofVIP := s.addFloatingIP("web", blue, "", vip)
		s.expectRoutes("over two hops", red.routes(), blue.routes(), red.routeTo(ofVM), blue.routeTo(ofVIP))
		for _, client := range []*lab.Host{s.upstream, s.addVM(red, 12).Host, s.addVM(blue, 12).Host} {
			s.expectAlive("from "+client.Name, s.connect(client, ofVM, ofVIP))
		}
	})
}

func TestOperatorsSeeEachPeeringButNoPassword(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSite(t, bird, options{})
	s.addTenants(red)
	public := s.addVM(red, 11)
	floating := s.addFloatingIPOf(public)
	s.connect(s.upstream, floating)
	peering := fmt.Sprintf("BGP peer %s of server %s: ", peerAddress, s.Server.Name)
	for kind, key := range map[string]string{"network": "external", "router": red.name(), "floating-ip": public.Name} {
		s.expectOutput(s.Server, peering+"established", "describe", kind, key)
	}
	trace := []string{"trace", "--from", "outside", "--to", floating.String(), "--tcp", fmt.Sprint(servicePort)}
	s.expectOutput(s.Server, "announces that route to BGP peer "+peerAddress, trace...)
	s.expectOutput(s.Server, "198.18.0.200", "get", "addresses", "--network", "external")
	if out := s.kvnet(s.Server, "check"); strings.Contains(out, "BGP") {
		t.Errorf("check finds fault with a peering that works:\n%s", out)
	}

	s.NoError(s.upstream.IP(s.Ctx, "route", "add", "blackhole", floating.String(), "metric", "1")) // as an import filter would
	s.expectOutput(s.Server, "import policy accepts the route "+floating.String()+"/32 via "+red.externalIP().String(), "check")

	const wrong = "wrong-battery"
	s.NoError(os.WriteFile(s.passwordFile, []byte(wrong), 0o600))
	s.restartPeer()
	s.expectOutput(s.Server, "BGP peer "+peerAddress+" is down: the peer does not respond", "check")
	s.expectOutput(s.Server, peering+"down: the peer does not respond", "describe", "router", red.name())
	s.expectOutput(s.Server, "cannot announce that route to BGP peer "+peerAddress, trace...)
	s.expectMetric(sessionUp, 0, s.Server)

	s.NoError(os.WriteFile(s.passwordFile, []byte(password), 0o600))
	s.expectMetric(sessionUp, 1, s.Server)

	// A support bundle has the settings, the log and the metrics of this response.
	_, internals, err := s.Do(s.Ctx, http.MethodPost, "/kvnet/v1/internals", nil)
	s.NoError(err)
	log, err := os.ReadFile(s.LogFile())
	s.NoError(err)
	for what, text := range map[string]string{"the internals": string(internals), "the log": string(log)} {
		if !strings.Contains(text, s.passwordFile) || strings.Contains(text, password) || strings.Contains(text, wrong) {
			t.Errorf("%s must name the password's file, and no password:\n%s", what, text)
		}
	}
}
