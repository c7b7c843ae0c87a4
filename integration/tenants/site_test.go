package tenants

import (
	"net/netip"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
)

// Nodes of a site.
const (
	gw1 = lab.Gateway
	w1  = "w1"
	w2  = "w2"
)

// Short names for what nearly every test uses.
type (
	object   = testbed.Object
	host     = testsite.Host
	hosts    = []*host
	endpoint = testsite.Endpoint
	layout   = testsite.Layout
)

var (
	flat         = testsite.Flat
	vlan         = testsite.VLAN
	vxlan        = testsite.VXLAN
	vxlanOnBrInt = testsite.VXLANOnBrInt
	gre          = testsite.GRE
	geneveBrInt  = testsite.GeneveOnBrInt

	timeout = testsite.Timeout
)

// site is by default a gateway, two workers and a server.
type site struct {
	*testsite.Site
	*serials
}

// serials outlive a subtest.
type serials struct {
	sourcePorts int // see newSourcePort
	peers       int // see connectAnew
}

// newSite builds a site, whose server gets args.
func newSite(t testing.TB, args ...string) *site {
	t.Helper()
	return newSiteOf(t, lab.BareConfig{Gateways: 1, Workers: 2}, args...)
}

// newSiteOf is newSite with other hosts, which include two workers.
func newSiteOf(t testing.TB, hosts lab.BareConfig, args ...string) *site {
	t.Helper()
	return newSiteWith(t, hosts, harness.Options{Args: args})
}

func newSiteWith(t testing.TB, hosts lab.BareConfig, o harness.Options) *site {
	t.Helper()
	return &site{testsite.New(t, hosts, o), &serials{}}
}

// run runs a subtest. Under -short it runs only if short is set.
func (s *site) run(name string, short bool, test func(*site)) {
	s.Run(name, short, func(inner *testsite.Site) { test(&site{inner, s.serials}) })
}

func (s *site) overIPv6() *site {
	s.T.Helper()
	s.UseIPv6()
	return s
}

// pairPrefix covers an even address and the next.
func pairPrefix(ip netip.Addr) string { return netip.PrefixFrom(ip, ip.BitLen()-1).String() }

func etherType(ip netip.Addr) string {
	if ip.Is4() {
		return "IPv4"
	}
	return "IPv6"
}
