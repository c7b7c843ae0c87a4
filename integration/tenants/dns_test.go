package tenants

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/miekg/dns"

	"kvnet/integration/internal/dnstest"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/internal/test/testenv"
)

// These sites have no agents, so the leader answers.

var upstreamDNS = netip.MustParseAddr(lab.InternetIP)

func withNames() object { return object{"dnsDomain": "internal", "dnses": []netip.Addr{upstreamDNS}} }

func named(name string) testsite.VMOption {
	return func(v *testsite.VMSpec) { v.Port["vmName"] = name }
}

// namedTenant has the VMs web and db in two networks.
type namedTenant struct {
	*testsite.Tenant
	web, db *host
}

func (s *site) addNamedTenant(prefix string, l layout, dbHost int) namedTenant {
	s.T.Helper()
	first, second := s.AddNetwork(prefix, l, testsite.FirstSubnet, withNames()), s.AddNetwork(prefix, l, testsite.SecondSubnet, withNames())
	return namedTenant{
		&testsite.Tenant{Router: s.AddRouter(prefix, s.NewMAC(), first, second), First: first, Second: second},
		s.AddVM("web", first, w1, 11, named("web")), s.AddVM("db", second, w2, dbHost, named("db")),
	}
}

func (s *site) expectNameAt(from *host, at netip.Addr, name string, kind uint16, want string) {
	s.T.Helper()
	s.Eventually("a name", func() error {
		return dnstest.Expect(s.Within(ovs.Patience(time.Second)), from.NS, at, name, kind, want)
	})
}

func (s *site) expectName(from *host, name string, kind uint16, want string) {
	s.T.Helper()
	s.expectNameAt(from, upstreamDNS, name, kind, want)
}

func (s *site) updateNetwork(n *testsite.Network, fields object) {
	s.T.Helper()
	maps.Copy(n.Body, fields)
	s.Update("network", n.ID, n.Body)
}

func reverse(ip netip.Addr) string {
	name, _ := dns.ReverseAddr(ip.String())
	return name
}

func localNames(s *site, l layout) {
	dnstest.Serve(s.T, s.Upstream.NS, upstreamDNS)
	red, blue := s.addNamedTenant("red", l, 12), s.addNamedTenant("blue", l, 13)
	cache := s.AddVM("cache", blue.Second, w1, 12, named("Cache.v2"))
	s.Add("loadbalancer", "shop", object{
		"name": "shop", "networkId": red.First.ID, "vip": red.First.Address(250), "members": []netip.Addr{red.web.Addr},
		"rules": []object{{"protocol": "TCP", "portRangeMin": testsite.TCPPort, "portRangeMax": testsite.TCPPort}},
	})
	for _, t := range []namedTenant{red, blue} {
		s.expectName(t.web, "db.internal", dns.TypeA, t.db.Addr.String())
		s.expectName(t.db, "WEB.Internal", dns.TypeA, t.web.Addr.String())
		s.expectName(t.web, "db.internal", dns.TypeAAAA, "")
		s.expectName(t.web, dnstest.OutsideName, dns.TypeA, dnstest.OutsideAddress)
	}
	s.expectName(red.db, "shop.internal", dns.TypeA, red.First.Address(250).String())
	s.expectName(blue.db, "shop.internal", dns.TypeA, dnstest.NXDomain)
	s.expectName(blue.web, "cache.internal", dns.TypeA, cache.Addr.String())
	s.expectName(red.web, "cache.internal", dns.TypeA, dnstest.NXDomain)
	s.expectName(red.web, reverse(cache.Addr), dns.TypePTR, "db.internal.")
	s.expectName(blue.web, reverse(cache.Addr), dns.TypePTR, "cache.internal.")

	// Groups decide about other names, and not about local ones.
	s.UpdatePort(red.web, object{"securityGroups": []string{testsite.IngressOnly}})
	s.Settle()
	s.expectName(red.web, "db.internal", dns.TypeA, red.db.Addr.String())
	s.ExpectDrop("a query that the groups refuse", func(payload []byte) error {
		query, err := new(dns.Msg).SetQuestion("example.org.", dns.TypeA).Pack()
		s.NoError(err)
		return red.web.SendUDP(red.web.Endpoint(), endpoint{MAC: red.MAC, IP: upstreamDNS}, testsite.UDPPort, 53, append(query, payload...))
	}, s.Upstream)

	// A guest keeps the former server until it renews its lease.
	other := netip.MustParseAddr("192.0.2.53")
	s.updateNetwork(blue.First, object{"dnses": []netip.Addr{other}})
	s.expectNameAt(blue.web, other, "db.internal", dns.TypeA, blue.db.Addr.String())
	s.expectName(blue.web, "db.internal", dns.TypeA, blue.db.Addr.String())

	s.DeleteVM(cache)
	s.expectName(blue.web, "cache.internal", dns.TypeA, dnstest.NXDomain)
	s.Update("router", blue.Name, testbed.RouterBody(blue.Name, blue.MAC.String(), "external", blue.SNAT.String(), blue.First.ID))
	s.expectName(blue.web, "db.internal", dns.TypeA, dnstest.NXDomain)
	s.updateNetwork(blue.First, object{"dnsDomain": ""})
	s.expectName(blue.web, "web.internal", dns.TypeA, dnstest.NXDomain)
}

// namesOfNamedServers has a server of the site and a domain controller, which both have names in the local domain.
func namesOfNamedServers(s *site, l layout) {
	red := s.addNamedTenant("red", l, 12)
	dc := s.AddVM("dc1", red.First, w2, 53, named("dc1"))
	listener := red.First.Address(99)
	zone := []string{
		"corp.internal A " + dc.Addr.String(), "registry.internal A 192.0.2.81", "db.internal A 192.0.2.82",
		"corp.internal SOA dc1.corp.internal. . 1 1 1 1 1", reverse(dc.Addr) + " SOA dc1.corp.internal. . 1 1 1 1 1",
		reverse(dc.Addr) + " PTR dc1.corp.internal.", reverse(listener) + " PTR listener.corp.internal.",
	}
	dnstest.Serve(s.T, s.Upstream.NS, upstreamDNS, zone...)
	dnstest.Serve(s.T, dc.NS, dc.Addr, zone...)
	for _, n := range []*testsite.Network{red.First, red.Second} {
		s.updateNetwork(n, object{"dnses": []netip.Addr{dc.Addr, upstreamDNS}})
	}
	for _, vm := range []*host{red.web, red.db} {
		for at, pointer := range map[netip.Addr]string{upstreamDNS: "dc1.internal.", dc.Addr: "dc1.corp.internal."} {
			s.expectNameAt(vm, at, "db.internal", dns.TypeA, red.db.Addr.String()) // so kvnet sees the queries that follow
			s.expectNameAt(vm, at, "corp.internal", dns.TypeA, dc.Addr.String())
			s.expectNameAt(vm, at, "corp.internal", dns.TypeSOA, "dc1.corp.internal.")
			s.expectNameAt(vm, at, "registry.internal", dns.TypeA, "192.0.2.81")
			s.expectNameAt(vm, at, reverse(dc.Addr), dns.TypePTR, pointer)
			s.expectNameAt(vm, at, reverse(dc.Addr), dns.TypeSOA, "dc1.corp.internal.")
			s.expectNameAt(vm, at, reverse(listener), dns.TypePTR, "listener.corp.internal.")
		}
	}
}

func localNamesWithoutRouter(s *site, l layout) {
	n := s.AddNetwork("red", l, testsite.FirstSubnet, withNames())
	web, db := s.AddVM("web", n, w1, 11, named("web")), s.AddVM("db", n, w2, 12, named("db"))
	s.expectName(web, "db.internal", dns.TypeA, db.Addr.String())
	s.expectName(web, "mail.internal", dns.TypeA, dnstest.NXDomain)
	s.expectName(web, reverse(n.Address(99)), dns.TypePTR, dnstest.NXDomain)

	// The MAC with which the switch answers for the gateway gives its owner nothing.
	thief := s.AddVM("thief", n, w1, 13, testsite.WithMAC([]byte{0xfe, 0, 0, 0, 0, 2}))
	s.Settle()
	s.ExpectDrop("to the gateway", web.UDPTo(endpoint{MAC: thief.MAC, IP: upstreamDNS}), thief)

	gateway := s.AddVM("gateway", n, w2, 1)
	s.Settle()
	s.RunIP(web, "neighbour", "flush", "all")
	s.ExpectReach(web, gateway)
	s.expectName(web, "db.internal", dns.TypeA, db.Addr.String())
}

func localNamesWithoutDefaultRoute(s *site, l layout) {
	testenv.NeedPrograms(s.T, "getent", "busybox")
	n := s.AddNetwork("red", l, testsite.FirstSubnet, withNames(), object{"defaultRoute": false})
	if !l.IsTunnel() {
		s.AddRouter("red", s.NewMAC(), n)
	}
	name := s.NewName("web")
	web := s.AddVM("web", n, w1, 11, named(name))
	db := s.AddVM("db", n, w2, 12, named("db"))
	s.Settle()
	s.expectOutput(web, s.resolvConf(web), db.Addr.String(), "getent", "ahostsv4", "db")
	if _, err := dnstest.Query(s.Within(time.Minute), web.NS, upstreamDNS, "db.internal", dns.TypeA); !errors.Is(err, syscall.ENETUNREACH) {
		s.T.Errorf("the guest has a route to its server: %v", err)
	}
	s.expectNameAt(web, n.Address(1), "mail.internal", dns.TypeA, dnstest.NXDomain)
	s.expectNameAt(web, n.Address(1), dnstest.OutsideName, dns.TypeA, "REFUSED")

	s.AddVM("uplink", s.AddNetwork("red", l, testsite.SecondSubnet, withNames()), w1, 11, named(name))
	s.Settle()
	if got := s.udhcpcLease(web)["dns"]; got != upstreamDNS.String() {
		s.T.Errorf("a VM with a default route on another interface gets the servers %s", got)
	}
}

func localNamesOverIPv6(s *site, l layout) {
	server6 := netip.MustParseAddr("2001:db8:53::53")
	prefix := netip.PrefixFrom(testsite.IPv6Of(netip.MustParseAddr(testsite.FirstSubnet+".0")), 64).Masked()
	n := s.AddNetwork("red", l, testsite.FirstSubnet, object{"dnsDomain": "internal", "dnses": []netip.Addr{upstreamDNS, server6}, "cidr6": prefix})
	s.AddRouter("red", s.NewMAC(), n)
	web6, db6 := prefix.Addr().Next().Next(), prefix.Addr().Next().Next().Next()
	with6 := func(ip netip.Addr) testsite.VMOption { return func(v *testsite.VMSpec) { v.Port["ipAddress6"] = ip } }
	web := s.AddVM("web", n, w1, 11, named("web"), with6(web6))
	db := s.AddVM("db", n, w2, 12, named("db"), with6(db6))
	s.SetIPv6Option(web, "conf/eth0/disable_ipv6", "0")
	s.RunIP(web, "address", "add", web6.String()+"/64", "dev", "eth0", "nodad")
	s.RunIP(web, "-6", "route", "replace", server6.String(), "via", prefix.Addr().Next().String())
	for _, at := range []netip.Addr{upstreamDNS, server6} {
		s.expectNameAt(web, at, "db.internal", dns.TypeAAAA, db6.String())
		s.expectNameAt(web, at, reverse(db6), dns.TypePTR, "db.internal.")
	}

	s.SetIPv6Option(db, "conf/eth0/disable_ipv6", "0")
	s.RunIP(db, "address", "add", db6.String()+"/64", "dev", "eth0", "nodad")
	group := s.NewName("ipv6")
	s.Add("security-group", group, testbed.GroupBody(group,
		object{"direction": "ingress", "etherType": "IPv6"}, object{"direction": "egress", "etherType": "IPv6"}))
	for _, vm := range []*host{web, db} {
		s.UpdatePort(vm, object{"securityGroups": []string{group}})
	}
	dnstest.Serve(s.T, db.NS, db6, "corp.internal AAAA "+db6.String(), reverse(web6)+" PTR web.corp.internal.")
	s.updateNetwork(n, object{"dnses": []netip.Addr{db6}})
	s.expectNameAt(web, db6, "db.internal", dns.TypeAAAA, db6.String())
	s.expectNameAt(web, db6, "corp.internal", dns.TypeAAAA, db6.String())
	s.expectNameAt(web, db6, reverse(web6), dns.TypePTR, "web.corp.internal.")
}

// expectOutput waits until a command prints a text in a guest with a resolv.conf.
func (s *site) expectOutput(vm *host, resolvConf, want string, command ...string) {
	s.T.Helper()
	file := s.writeFile(vm.Name+".resolv.conf", resolvConf)
	switches := s.writeFile(vm.Name+".nsswitch.conf", "hosts: dns\n")
	const script = `mount -n -t tmpfs none /etc; cp "$1" /etc/resolv.conf; cp "$2" /etc/nsswitch.conf; shift 2; exec "$@"`
	s.Eventually(strings.Join(command, " "), func() error {
		out, err := vm.Command(s.Ctx, "unshare", append([]string{"--mount", "sh", "-ec", script, "sh", file, switches}, command...)...).CombinedOutput()
		if !strings.Contains(string(out), want) {
			return errors.Join(fmt.Errorf("%s prints %q, want %s", vm.Name, out, want), err)
		}
		return nil
	})
}

// resolvConf returns what a client makes of its lease.
func (s *site) resolvConf(vm *host) string {
	s.T.Helper()
	lease := s.udhcpcLease(vm)
	return fmt.Sprintf("nameserver %s\nsearch %s\n", strings.ReplaceAll(lease["dns"], " ", "\nnameserver "), lease["search"])
}

func realResolvers(s *site, l layout) {
	testenv.NeedPrograms(s.T, "dig", "getent", "busybox")
	dnstest.Serve(s.T, s.Upstream.NS, upstreamDNS)
	for _, t := range []namedTenant{s.addNamedTenant("red", l, 12), s.addNamedTenant("blue", l, 13)} {
		config := s.resolvConf(t.web)
		for _, client := range [][]string{{"dig", "+short", "+search"}, {"getent", "ahostsv4"}, {"busybox", "nslookup"}} {
			s.expectOutput(t.web, config, t.db.Addr.String(), append(client, "db")...)
			s.expectOutput(t.web, config, dnstest.OutsideAddress, append(client, dnstest.OutsideName)...)
		}
		s.expectOutput(t.web, config, "db.internal", "getent", "hosts", t.db.Addr.String())
		s.expectOutput(t.web, config, "flags: do;", "dig", "+dnssec", "db.internal")
		s.expectOutput(t.web, config, "status: BADVERS", "dig", "+edns=1", "+noednsnegotiation", "db.internal")
	}
}

func systemdResolved(s *site, l layout) {
	dir, err := filepath.Abs("../../bin/resolved")
	s.NoError(err)
	if _, err := os.Stat(dir); err != nil {
		testenv.Missing(s.T, "systemd-resolved, which make guest unpacks")
	}
	dnstest.Serve(s.T, s.Upstream.NS, upstreamDNS)
	for _, t := range []namedTenant{s.addNamedTenant("red", l, 12), s.addNamedTenant("blue", l, 13)} {
		s.RunIP(t.web, "link", "set", "lo", "up")
		s.startConfined(t.web, map[string]string{
			"passwd":                "systemd-resolve:x:997:997::/:/bin/false\n",
			"machine-id":            fmt.Sprintf("%032x\n", s.Next()),
			"systemd/resolved.conf": fmt.Sprintf("[Resolve]\nDNS=%s\nFallbackDNS=\nDomains=internal\n", upstreamDNS),
		}, "env", "SYSTEMD_LOG_TARGET=console", "LD_LIBRARY_PATH="+dir, filepath.Join(dir, "systemd-resolved"))
		const stub = "nameserver 127.0.0.53\nsearch internal\noptions edns0\n"
		s.expectOutput(t.web, stub, t.db.Addr.String(), "getent", "ahostsv4", "db")
		s.expectOutput(t.web, stub, dnstest.OutsideAddress, "getent", "ahostsv4", dnstest.OutsideName)
		s.expectOutput(t.web, stub, "db.internal", "getent", "hosts", t.db.Addr.String())
	}
}

// malformedQueries go to the network's server as they are, and disturb nobody.
func malformedQueries(s *site, l layout) {
	red := s.addNamedTenant("red", l, 12)
	s.expectName(red.web, "db.internal", dns.TypeA, red.db.Addr.String())
	query, err := new(dns.Msg).SetQuestion("db.internal.", dns.TypeA).Pack()
	s.NoError(err)
	random := rand.New(rand.NewPCG(1, 2))
	to := endpoint{MAC: red.MAC, IP: upstreamDNS}
	for range 100 {
		damaged := append([]byte(nil), query[:random.IntN(len(query))+1]...)
		damaged[random.IntN(len(damaged))] = byte(random.Uint32())
		s.NoError(red.web.SendUDP(red.web.Endpoint(), to, testsite.UDPPort, 53, damaged))
	}
	s.ExpectDelivery("text to port 53", func(payload []byte) error {
		return red.web.SendUDP(red.web.Endpoint(), to, testsite.UDPPort, 53, payload)
	}, hosts{s.Upstream}, nil)
	s.expectName(red.web, "db.internal", dns.TypeA, red.db.Addr.String())
}
