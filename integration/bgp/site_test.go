package bgp

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/model"
)

const (
	kvnetASN = 4200000001
	siteASN  = 64500
	password = "correct-horse"
	// peerAddress is the upstream router's in the management network. distantAddress is two hops from there.
	peerAddress    = "192.0.2.254"
	distantAddress = "10.99.0.2"
	servicePort    = 8080
)

var externalPrefix6 = netip.MustParsePrefix("2001:db8::/64")

// options describe a site. The zero value has one server and one gateway.
type options struct {
	servers, gateways int
	restartTime       string
	// hops is 2 for a router between the servers and the peer.
	hops int
	// shortHoldTime makes the peer give up a silent server after 3 s.
	shortHoldTime bool
}

// site is a lab whose upstream router is a BGP peer of all servers.
type site struct {
	*testsite.Site
	options
	upstream     *lab.Host
	restartPeer  func()
	passwordFile string
}

// forEachSuite runs a long test against FRR and BIRD.
func forEachSuite(t *testing.T, o options, test func(*site)) {
	harness.Long(t)
	for _, suite := range suites {
		t.Run(suite.name, func(t *testing.T) { test(newSite(t, suite, o)) })
	}
}

func newSite(t *testing.T, suite routingSuite, o options) *site {
	t.Helper()
	harness.NeedRoot(t)
	s := &site{options: o, passwordFile: filepath.Join(t.TempDir(), "password")}
	if err := os.WriteFile(s.passwordFile, []byte(password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	peer := fmt.Sprintf("address: %s, hops: 1", peerAddress)
	if o.hops > 1 {
		peer = fmt.Sprintf("address: %s, hops: %d", distantAddress, o.hops)
	}
	flag := fmt.Sprintf("--bgp={asn: %d, restartTime: %q, peers: [{%s, asn: %d, network: external, passwordFile: %q}]}",
		kvnetASN, o.restartTime, peer, siteASN, s.passwordFile)
	hosts := lab.BareConfig{Gateways: cmp.Or(o.gateways, 1), Workers: 1}
	s.Site = testsite.NewEmpty(t, harness.Context(t, 10*time.Minute), hosts, harness.Options{Members: o.servers, Args: []string{flag}})
	s.upstream = s.Lab.Host(lab.External)
	s.connectUpstream()
	s.restartPeer = suite.start(s)
	s.WriteNodes(s.Ctx)
	s.Create(s.Ctx, "network", externalNetwork(nil))
	return s
}

// connectUpstream gives the upstream router IPv6, and a path to the servers.
func (s *site) connectUpstream() {
	s.T.Helper()
	s.NoError(s.upstream.Batch(s.Ctx, "addr add fe80::1/64 dev eth0 nodad\naddr add 2001:db8::1/64 dev eth0 nodad\n"))
	neighbour := s.upstream.NS
	if s.hops > 1 {
		var err error
		neighbour, err = s.AddNamespace(s.Ctx, "hop")
		s.NoError(err)
		s.NoError(lab.Veth(s.Ctx, neighbour, "far", s.upstream.NS, "far"))
		s.NoError(neighbour.IP(s.Ctx, "addr", "add", "10.99.0.1/24", "dev", "far"))
		s.NoError(neighbour.Do(func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o600) }))
		s.NoError(s.upstream.Batch(s.Ctx, "addr add "+distantAddress+"/24 dev far\nroute add 192.0.2.0/24 via 10.99.0.1\n"))
		for _, srv := range s.Servers {
			s.NoError(srv.NS.IP(s.Ctx, "route", "add", distantAddress, "via", peerAddress))
		}
	}
	fabric, port := s.SegmentPort("peer", lab.SegmentManagement)
	s.NoError(lab.Veth(s.Ctx, neighbour, "management", fabric, port))
	s.NoError(fabric.IP(s.Ctx, "link", "set", port, "master", lab.SegmentManagement))
	s.NoError(neighbour.IP(s.Ctx, "addr", "add", peerAddress+"/24", "dev", "management"))
	toServers := "management"
	if s.hops > 1 {
		toServers = "far"
	}
	s.NoError(s.upstream.IP(s.Ctx, "addr", "add", "fe80::1/64", "dev", toServers, "nodad")) // or FRR refuses a session for IPv6
}

func (s *site) serverAddresses() (out []string) {
	if s.servers == 0 {
		return []string{lab.ServerIP}
	}
	for _, srv := range s.Servers {
		out = append(out, srv.Host)
	}
	return out
}

// externalNetwork grants the addresses of all tenants, unless fields say otherwise.
func externalNetwork(fields testbed.Object) testbed.Object {
	body := testbed.External.Body()
	maps.Copy(body, testbed.Object{
		"cidr6": externalPrefix6, "ipv6Mode": model.ModeExternal,
		"routedPrefixes": []string{"10.64.0.0/16", "2001:db8:100::/48"}, "floatingPool": floatingPool(1, 200),
	})
	maps.Copy(body, fields)
	return body
}

func floatingPool(first, last int) testbed.Object {
	return testbed.Object{"start": fmt.Sprint("198.18.0.", first), "end": fmt.Sprint("198.18.0.", last)}
}

// tenant is the number of a router with one routed, dual-stack network. All its names and addresses follow from that.
type tenant int

const red, blue, green tenant = 1, 2, 3

func (n tenant) name() string { return fmt.Sprint("t", int(n)) }

func (n tenant) network() testbed.Network {
	return testbed.Network{ID: n.name(), CIDR: fmt.Sprintf("10.64.%d.0/24", n), Type: model.NetworkVXLAN, Segment: uint32(100 + n), MTU: testbed.TunnelMTU}
}

func (n tenant) prefix6() netip.Prefix {
	return netip.MustParsePrefix(fmt.Sprintf("2001:db8:100:%d::/64", n))
}

func (n tenant) externalIP() netip.Addr { return testbed.External.Address(100 + int(n)) }

// routerFor returns the body of the tenant's router, with the network of a tenant.
func (n tenant) routerFor(owner tenant) testbed.Object {
	body := testbed.RouterBody(n.name(), fmt.Sprintf("02:00:00:00:%02d:01", n), "external", n.externalIP().String(), owner.name())
	maps.Copy(body, testbed.Object{"routeExternal": true, "routeExternal6": true})
	return body
}

// routesVia returns the routes to the tenant's network through the router of a tenant.
func (n tenant) routesVia(router tenant) routes {
	return routes{
		netip.MustParsePrefix(n.network().CIDR): router.externalIP(),
		n.prefix6():                             model.WithIPv4(externalPrefix6, router.externalIP()),
	}
}

func (n tenant) routes() routes { return n.routesVia(n) }

func (n tenant) routeTo(floating netip.Addr) routes {
	return routes{netip.PrefixFrom(floating, floating.BitLen()): n.externalIP()}
}

func (s *site) addTenants(tenants ...tenant) {
	s.T.Helper()
	for _, n := range tenants {
		network := n.network().Body()
		network["cidr6"] = n.prefix6()
		s.Create(s.Ctx, "network", network)
		s.Create(s.Ctx, "router", n.routerFor(n))
	}
}

// vm is a guest with a TCP service in both families.
type vm struct {
	*lab.Host
	tenant  tenant
	ip, ip6 netip.Addr
	port    testbed.Object
}

func (s *site) addVM(n tenant, host int) *vm {
	s.T.Helper()
	v := &vm{tenant: n, ip: n.network().Address(host)}
	v.ip6 = model.WithIPv4(n.prefix6(), v.ip)
	name := fmt.Sprintf("%s-%d", n.name(), host)
	mac := fmt.Sprintf("02:00:00:00:%02d:%02d", n, host)
	v.port = testbed.PortBody(name, n.name(), mac, v.ip.String(), "w1")
	s.Create(s.Ctx, "port", v.port)
	v.Host = s.PlugVM(s.Ctx, "w1", n.network().Bridge(), n.network().Guest(name, mac, v.ip.String()))
	s.NoError(v.Batch(s.Ctx, fmt.Sprintf("addr add %s/64 dev eth0 nodad\nroute replace default via %s\n", v.ip6, n.prefix6().Addr().Next())))
	harness.ServeTCP(s.T, v.NS, netip.AddrPortFrom(netip.IPv4Unspecified(), servicePort))
	harness.ServeTCP(s.T, v.NS, netip.AddrPortFrom(netip.IPv6Unspecified(), servicePort))
	return v
}

// addFloatingIP has kvnet allocate the address. vmName is empty for a VIP.
func (s *site) addFloatingIP(id string, n tenant, vmName string, fixed netip.Addr) netip.Addr {
	s.T.Helper()
	s.Create(s.Ctx, "floating-ip?allocate=true", testbed.Object{"id": id, "routerName": n.name(), "networkName": "external", "fixedIp": fixed, "vmName": vmName})
	var stored struct{ FloatingIP netip.Addr }
	s.NoError(s.Read(s.Ctx, server.ObjectPath("floating-ip", id), &stored))
	return stored.FloatingIP
}

func (s *site) addFloatingIPOf(v *vm) netip.Addr {
	s.T.Helper()
	return s.addFloatingIP(v.Name, v.tenant, v.Name, v.ip)
}

// connect opens a connection from a host to each address.
func (s *site) connect(from *lab.Host, addresses ...netip.Addr) (out []*probe.Connection) {
	s.T.Helper()
	for _, ip := range addresses {
		out = append(out, s.Dial(from, netip.AddrPortFrom(ip, servicePort)))
	}
	return out
}

func (s *site) expectAlive(when string, connections []*probe.Connection) {
	s.T.Helper()
	for i, c := range connections {
		if err := c.Echo("ping", harness.Timeout); err != nil {
			s.T.Fatalf("connection %d, %s: %v", i, when, err)
		}
	}
}

// expectMetric waits until a metric of the peering has a value on each server.
func (s *site) expectMetric(name string, want float64, servers ...*server.Server) {
	s.T.Helper()
	address := peerAddress
	if s.hops > 1 {
		address = distantAddress
	}
	for _, srv := range servers {
		s.Eventually(fmt.Sprintf("%s of %s is %v", name, srv.Name, want), func() error {
			got, ok, err := srv.Metric(s.Ctx, fmt.Sprintf("%s{peer=%q}", name, address))
			if err == nil && (!ok || got != want) {
				err = fmt.Errorf("it is %v, exists: %t", got, ok)
			}
			return err
		})
	}
}

const (
	sessionUp     = "kvnet_bgp_session_up"
	sessionsTotal = "kvnet_bgp_sessions_total"
)

// kvnet runs a client command against a server, and returns its output, also if it fails.
func (s *site) kvnet(srv *server.Server, args ...string) string {
	out, _ := s.Client(srv, args...).CombinedOutput() // check and trace fail for what they find
	return string(out)
}

// expectOutput waits until a command prints a text, with any white space.
func (s *site) expectOutput(srv *server.Server, want string, args ...string) {
	s.T.Helper()
	var out string
	s.Eventually(fmt.Sprintf("kvnet %s prints %q", args, want), func() error {
		if out = s.kvnet(srv, args...); !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			return fmt.Errorf("it prints\n%s", out)
		}
		return nil
	})
	s.T.Logf("$ kvnet %s\n%s", strings.Join(args, " "), out)
}
