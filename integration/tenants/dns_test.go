package tenants

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/miekg/dns"

	"kvnet/integration/internal/dnstest"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/internal/testenv"
)

// These sites have no agents, so the leader answers.

var upstreamDNS = netip.MustParseAddr(lab.InternetIP)

func withNames() object { return object{"dnsDomain": "internal", "dnses": []netip.Addr{upstreamDNS}} }

func named(name string) vmOption { return func(v *vmSpec) { v.port["vmName"] = name } }

// namedTenant has the VMs web and db in two networks.
type namedTenant struct {
	*tenant
	web, db *host
}

func (s *site) addNamedTenant(prefix string, l layout, dbHost int) namedTenant {
	s.t.Helper()
	first, second := s.addNetwork(prefix, l, firstSubnet, withNames()), s.addNetwork(prefix, l, secondSubnet, withNames())
	return namedTenant{
		&tenant{s.addRouter(prefix, s.newMAC(), first, second), first, second},
		s.addVM("web", first, w1, 11, named("web")), s.addVM("db", second, w2, dbHost, named("db")),
	}
}

func (s *site) expectNameAt(from *host, at netip.Addr, name string, kind uint16, want string) {
	s.t.Helper()
	s.eventually("a name", func() error {
		return dnstest.Expect(s.within(ovs.Patience(time.Second)), from.NS, at, name, kind, want)
	})
}

func (s *site) expectName(from *host, name string, kind uint16, want string) {
	s.t.Helper()
	s.expectNameAt(from, upstreamDNS, name, kind, want)
}

func (s *site) updateNetwork(n *network, fields object) {
	s.t.Helper()
	maps.Copy(n.body, fields)
	s.write(http.MethodPut, server.ObjectPath("network", n.id), n.body)
}

func reverse(ip netip.Addr) string {
	name, _ := dns.ReverseAddr(ip.String())
	return name
}

func localNames(s *site, l layout) {
	dnstest.Serve(s.t, s.ext.NS, upstreamDNS)
	red, blue := s.addNamedTenant("red", l, 12), s.addNamedTenant("blue", l, 13)
	cache := s.addVM("cache", blue.second, w1, 12, named("Cache.v2"))
	s.create("loadbalancer", "shop", object{
		"name": "shop", "networkId": red.first.id, "vip": red.first.address(250), "members": []netip.Addr{red.web.ip},
		"rules": []object{{"protocol": "TCP", "portRangeMin": tcpPort, "portRangeMax": tcpPort}},
	})
	for _, t := range []namedTenant{red, blue} {
		s.expectName(t.web, "db.internal", dns.TypeA, t.db.ip.String())
		s.expectName(t.db, "WEB.Internal", dns.TypeA, t.web.ip.String())
		s.expectName(t.web, "db.internal", dns.TypeAAAA, "")
		s.expectName(t.web, dnstest.OutsideName, dns.TypeA, dnstest.OutsideAddress)
	}
	s.expectName(red.db, "shop.internal", dns.TypeA, red.first.address(250).String())
	s.expectName(blue.db, "shop.internal", dns.TypeA, dnstest.NXDomain)
	s.expectName(blue.web, "cache.internal", dns.TypeA, cache.ip.String())
	s.expectName(red.web, "cache.internal", dns.TypeA, dnstest.NXDomain)
	s.expectName(red.web, reverse(cache.ip), dns.TypePTR, "db.internal.")
	s.expectName(blue.web, reverse(cache.ip), dns.TypePTR, "cache.internal.")

	// Groups decide about other names, and not about local ones.
	s.updatePort(red.web, object{"securityGroups": []string{ingressOnly}})
	s.settle()
	s.expectName(red.web, "db.internal", dns.TypeA, red.db.ip.String())
	s.expectDrop("a query that the groups refuse", func(payload []byte) error {
		query, err := new(dns.Msg).SetQuestion("example.org.", dns.TypeA).Pack()
		s.must(err)
		return red.web.sendUDP(red.web.endpoint(), endpoint{red.mac, upstreamDNS}, udpPort, 53, append(query, payload...))
	}, s.ext)

	// A guest keeps the former server until it renews its lease.
	other := netip.MustParseAddr("192.0.2.53")
	s.updateNetwork(blue.first, object{"dnses": []netip.Addr{other}})
	s.expectNameAt(blue.web, other, "db.internal", dns.TypeA, blue.db.ip.String())
	s.expectName(blue.web, "db.internal", dns.TypeA, blue.db.ip.String())

	s.deleteVM(cache)
	s.expectName(blue.web, "cache.internal", dns.TypeA, dnstest.NXDomain)
	s.write(http.MethodPut, server.ObjectPath("router", blue.name), testbed.RouterBody(blue.name, blue.mac.String(), "external", blue.snat.String(), blue.first.id))
	s.expectName(blue.web, "db.internal", dns.TypeA, dnstest.NXDomain)
	s.updateNetwork(blue.first, object{"dnsDomain": ""})
	s.expectName(blue.web, "web.internal", dns.TypeA, dnstest.NXDomain)
}

// namesOfNamedServers has a server of the site and a domain controller, which both have names in the local domain.
func namesOfNamedServers(s *site, l layout) {
	red := s.addNamedTenant("red", l, 12)
	dc := s.addVM("dc1", red.first, w2, 53, named("dc1"))
	listener := red.first.address(99)
	zone := []string{
		"corp.internal A " + dc.ip.String(), "registry.internal A 192.0.2.81", "db.internal A 192.0.2.82",
		"corp.internal SOA dc1.corp.internal. . 1 1 1 1 1", reverse(dc.ip) + " SOA dc1.corp.internal. . 1 1 1 1 1",
		reverse(dc.ip) + " PTR dc1.corp.internal.", reverse(listener) + " PTR listener.corp.internal.",
	}
	dnstest.Serve(s.t, s.ext.NS, upstreamDNS, zone...)
	dnstest.Serve(s.t, dc.NS, dc.ip, zone...)
	for _, n := range []*network{red.first, red.second} {
		s.updateNetwork(n, object{"dnses": []netip.Addr{dc.ip, upstreamDNS}})
	}
	for _, vm := range []*host{red.web, red.db} {
		for at, pointer := range map[netip.Addr]string{upstreamDNS: "dc1.internal.", dc.ip: "dc1.corp.internal."} {
			s.expectNameAt(vm, at, "db.internal", dns.TypeA, red.db.ip.String()) // so kvnet sees the queries that follow
			s.expectNameAt(vm, at, "corp.internal", dns.TypeA, dc.ip.String())
			s.expectNameAt(vm, at, "corp.internal", dns.TypeSOA, "dc1.corp.internal.")
			s.expectNameAt(vm, at, "registry.internal", dns.TypeA, "192.0.2.81")
			s.expectNameAt(vm, at, reverse(dc.ip), dns.TypePTR, pointer)
			s.expectNameAt(vm, at, reverse(dc.ip), dns.TypeSOA, "dc1.corp.internal.")
			s.expectNameAt(vm, at, reverse(listener), dns.TypePTR, "listener.corp.internal.")
		}
	}
}

func localNamesWithoutRouter(s *site, l layout) {
	n := s.addNetwork("red", l, firstSubnet, withNames())
	web, db := s.addVM("web", n, w1, 11, named("web")), s.addVM("db", n, w2, 12, named("db"))
	s.expectName(web, "db.internal", dns.TypeA, db.ip.String())
	s.expectName(web, "mail.internal", dns.TypeA, dnstest.NXDomain)
	s.expectName(web, reverse(n.address(99)), dns.TypePTR, dnstest.NXDomain)

	// The MAC with which the switch answers for the gateway gives its owner nothing.
	thief := s.addVM("thief", n, w1, 13, withMAC([]byte{0xfe, 0, 0, 0, 0, 2}))
	s.settle()
	s.expectDrop("to the gateway", web.udpTo(endpoint{thief.mac, upstreamDNS}), thief)

	gateway := s.addVM("gateway", n, w2, 1)
	s.settle()
	s.ip(web, "neighbour", "flush", "all")
	s.expectReach(web, gateway)
	s.expectName(web, "db.internal", dns.TypeA, db.ip.String())
}

func localNamesWithoutDefaultRoute(s *site, l layout) {
	testenv.NeedPrograms(s.t, "getent", "busybox")
	n := s.addNetwork("red", l, firstSubnet, withNames(), object{"defaultRoute": false})
	if !l.isTunnel() {
		s.addRouter("red", s.newMAC(), n)
	}
	name := s.newName("web")
	web := s.addVM("web", n, w1, 11, named(name))
	db := s.addVM("db", n, w2, 12, named("db"))
	s.settle()
	s.expectOutput(web, s.resolvConf(web), db.ip.String(), "getent", "ahostsv4", "db")
	if _, err := dnstest.Query(s.within(time.Minute), web.NS, upstreamDNS, "db.internal", dns.TypeA); !errors.Is(err, syscall.ENETUNREACH) {
		s.t.Errorf("the guest has a route to its server: %v", err)
	}
	s.expectNameAt(web, n.address(1), "mail.internal", dns.TypeA, dnstest.NXDomain)
	s.expectNameAt(web, n.address(1), dnstest.OutsideName, dns.TypeA, "REFUSED")

	s.addVM("uplink", s.addNetwork("red", l, secondSubnet, withNames()), w1, 11, named(name))
	s.settle()
	if got := s.udhcpcLease(web)["dns"]; got != upstreamDNS.String() {
		s.t.Errorf("a VM with a default route on another interface gets the servers %s", got)
	}
}

func localNamesOverIPv6(s *site, l layout) {
	server6 := netip.MustParseAddr("2001:db8:53::53")
	prefix := netip.PrefixFrom(ipv6Of(netip.MustParseAddr(firstSubnet+".0")), 64).Masked()
	n := s.addNetwork("red", l, firstSubnet, object{"dnsDomain": "internal", "dnses": []netip.Addr{upstreamDNS, server6}, "cidr6": prefix})
	s.addRouter("red", s.newMAC(), n)
	web6, db6 := prefix.Addr().Next().Next(), prefix.Addr().Next().Next().Next()
	with6 := func(ip netip.Addr) vmOption { return func(v *vmSpec) { v.port["ipAddress6"] = ip } }
	web := s.addVM("web", n, w1, 11, named("web"), with6(web6))
	db := s.addVM("db", n, w2, 12, named("db"), with6(db6))
	s.setIPv6Option(web, "conf/eth0/disable_ipv6", "0")
	s.ip(web, "address", "add", web6.String()+"/64", "dev", "eth0", "nodad")
	s.ip(web, "-6", "route", "replace", server6.String(), "via", prefix.Addr().Next().String())
	for _, at := range []netip.Addr{upstreamDNS, server6} {
		s.expectNameAt(web, at, "db.internal", dns.TypeAAAA, db6.String())
		s.expectNameAt(web, at, reverse(db6), dns.TypePTR, "db.internal.")
	}

	s.setIPv6Option(db, "conf/eth0/disable_ipv6", "0")
	s.ip(db, "address", "add", db6.String()+"/64", "dev", "eth0", "nodad")
	group := s.newName("ipv6")
	s.create("security-group", group, testbed.GroupBody(group,
		object{"direction": "ingress", "etherType": "IPv6"}, object{"direction": "egress", "etherType": "IPv6"}))
	for _, vm := range []*host{web, db} {
		s.updatePort(vm, object{"securityGroups": []string{group}})
	}
	dnstest.Serve(s.t, db.NS, db6, "corp.internal AAAA "+db6.String(), reverse(web6)+" PTR web.corp.internal.")
	s.updateNetwork(n, object{"dnses": []netip.Addr{db6}})
	s.expectNameAt(web, db6, "db.internal", dns.TypeAAAA, db6.String())
	s.expectNameAt(web, db6, "corp.internal", dns.TypeAAAA, db6.String())
	s.expectNameAt(web, db6, reverse(web6), dns.TypePTR, "web.corp.internal.")
}

// expectOutput waits until a command prints a text in a guest with a resolv.conf.
func (s *site) expectOutput(vm *host, resolvConf, want string, command ...string) {
	s.t.Helper()
	file := s.writeFile(vm.name+".resolv.conf", resolvConf)
	switches := s.writeFile(vm.name+".nsswitch.conf", "hosts: dns\n")
	const script = `mount -n -t tmpfs none /etc; cp "$1" /etc/resolv.conf; cp "$2" /etc/nsswitch.conf; shift 2; exec "$@"`
	s.eventually(strings.Join(command, " "), func() error {
		out, err := vm.Command(s.ctx, "unshare", append([]string{"--mount", "sh", "-ec", script, "sh", file, switches}, command...)...).CombinedOutput()
		if !strings.Contains(string(out), want) {
			return errors.Join(fmt.Errorf("%s prints %q, want %s", vm.name, out, want), err)
		}
		return nil
	})
}

// resolvConf returns what a client makes of its lease.
func (s *site) resolvConf(vm *host) string {
	s.t.Helper()
	lease := s.udhcpcLease(vm)
	return fmt.Sprintf("nameserver %s\nsearch %s\n", strings.ReplaceAll(lease["dns"], " ", "\nnameserver "), lease["search"])
}

func realResolvers(s *site, l layout) {
	testenv.NeedPrograms(s.t, "dig", "getent", "busybox")
	dnstest.Serve(s.t, s.ext.NS, upstreamDNS)
	for _, t := range []namedTenant{s.addNamedTenant("red", l, 12), s.addNamedTenant("blue", l, 13)} {
		config := s.resolvConf(t.web)
		for _, client := range [][]string{{"dig", "+short", "+search"}, {"getent", "ahostsv4"}, {"busybox", "nslookup"}} {
			s.expectOutput(t.web, config, t.db.ip.String(), append(client, "db")...)
			s.expectOutput(t.web, config, dnstest.OutsideAddress, append(client, dnstest.OutsideName)...)
		}
		s.expectOutput(t.web, config, "db.internal", "getent", "hosts", t.db.ip.String())
		s.expectOutput(t.web, config, "flags: do;", "dig", "+dnssec", "db.internal")
		s.expectOutput(t.web, config, "status: BADVERS", "dig", "+edns=1", "+noednsnegotiation", "db.internal")
	}
}

func systemdResolved(s *site, l layout) {
	dir, err := filepath.Abs("../../bin/resolved")
	s.must(err)
	if _, err := os.Stat(dir); err != nil {
		testenv.Missing(s.t, "systemd-resolved, which make guest unpacks")
	}
	dnstest.Serve(s.t, s.ext.NS, upstreamDNS)
	for _, t := range []namedTenant{s.addNamedTenant("red", l, 12), s.addNamedTenant("blue", l, 13)} {
		s.ip(t.web, "link", "set", "lo", "up")
		s.startConfined(t.web, map[string]string{
			"passwd":                "systemd-resolve:x:997:997::/:/bin/false\n",
			"machine-id":            fmt.Sprintf("%032x\n", s.next()),
			"systemd/resolved.conf": fmt.Sprintf("[Resolve]\nDNS=%s\nFallbackDNS=\nDomains=internal\n", upstreamDNS),
		}, "env", "SYSTEMD_LOG_TARGET=console", "LD_LIBRARY_PATH="+dir, filepath.Join(dir, "systemd-resolved"))
		const stub = "nameserver 127.0.0.53\nsearch internal\noptions edns0\n"
		s.expectOutput(t.web, stub, t.db.ip.String(), "getent", "ahostsv4", "db")
		s.expectOutput(t.web, stub, dnstest.OutsideAddress, "getent", "ahostsv4", dnstest.OutsideName)
		s.expectOutput(t.web, stub, "db.internal", "getent", "hosts", t.db.ip.String())
	}
}

// malformedQueries go to the network's server as they are, and disturb nobody.
func malformedQueries(s *site, l layout) {
	red := s.addNamedTenant("red", l, 12)
	s.expectName(red.web, "db.internal", dns.TypeA, red.db.ip.String())
	query, err := new(dns.Msg).SetQuestion("db.internal.", dns.TypeA).Pack()
	s.must(err)
	random := rand.New(rand.NewPCG(1, 2))
	to := endpoint{red.mac, upstreamDNS}
	for range 100 {
		damaged := append([]byte(nil), query[:random.IntN(len(query))+1]...)
		damaged[random.IntN(len(damaged))] = byte(random.Uint32())
		s.must(red.web.sendUDP(red.web.endpoint(), to, udpPort, 53, damaged))
	}
	s.expectDelivery("text to port 53", func(payload []byte) error {
		return red.web.sendUDP(red.web.endpoint(), to, udpPort, 53, payload)
	}, hosts{s.ext}, nil)
	s.expectName(red.web, "db.internal", dns.TypeA, red.db.ip.String())
}
