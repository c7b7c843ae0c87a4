package agent

import (
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

// outageSite has agents, and a dual-stack tunnel network behind a router. The upstream router forwards nothing, so it
// hides no failure to resolve a host of the LAN.
type outageSite struct {
	*site
	network  testbed.Network
	upstream *netns.NS
	lanHosts int
}

var outageSNAT = testbed.External.Address(10)

// onExternal6 returns the IPv6 address that goes with an IPv4 address of the external network.
func onExternal6(ip netip.Addr) netip.Addr { return netip.MustParseAddr("2001:db8:e::" + ip.String()) }

func newOutageSite(t testing.TB, hosts lab.BareConfig, o harness.Options) *outageSite {
	t.Helper()
	testenv.Need(t, testenv.KernelDatapath)
	testenv.NeedPrograms(t, "dhclient", "wg")
	o.SecurityGroups = server.Default
	o.Args = append(o.Args, agentListen, tlsOnly)
	s := &outageSite{site: &site{Site: testsite.NewEmpty(t, harness.Context(t, 2*time.Hour), hosts, o)}}
	s.Must(s.Ctx, http.MethodPost, server.NodePath, s.NodeBody())
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)

	peer := netip.MustParseAddr(lab.PeerIP)
	s.upstream = s.Lab.Host(lab.External).NS
	s.runIn(s.upstream, "echo 0 >/proc/sys/net/ipv4/ip_forward; echo 0 >/proc/sys/net/ipv6/conf/all/forwarding")
	s.addExternalIPv6(s.upstream, peer)
	create := func(kind string, body, more testbed.Object) {
		maps.Copy(body, more)
		s.Create(s.Ctx, kind, body)
	}
	create("network", testbed.External.Body(), testbed.Object{"cidr6": "2001:db8:e::/64", "gatewayIp6": onExternal6(peer), "ipv6Mode": model.ModeExternal})
	s.network = tenantNetwork("net", 100)
	create("network", s.network.Body(), testbed.Object{"cidr6": tenantPrefix6, "mtu": 1450, "dedicatedBridge": false})
	create("router", testbed.RouterBody("router", "fa:16:3e:01:00:01", "external", outageSNAT.String(), s.network.ID), testbed.Object{"routeExternal6": true})
	s.Create(s.Ctx, "security-group", testbed.GroupBody("egress", inBothFamilies(testbed.Object{"direction": "egress"})...))
	return s
}

func (s *outageSite) runIn(ns *netns.NS, script string) string {
	s.T.Helper()
	out, err := ns.Command(s.Ctx, "sh", "-ec", script).CombinedOutput()
	if err != nil {
		s.T.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (s *outageSite) addExternalIPv6(ns *netns.NS, ip netip.Addr) {
	s.T.Helper()
	s.NoError(ns.Batch(s.Ctx, fmt.Sprintf("address add fe80::%s/64 dev eth0 nodad\naddress add %s/64 dev eth0 nodad\nroute add %s via %s\n",
		ip, onExternal6(ip), tenantPrefix6, onExternal6(outageSNAT))))
}

// addSilentHost adds a host to the external network, and returns its two addresses.
func (s *outageSite) addSilentHost() []netip.Addr {
	s.T.Helper()
	s.lanHosts++
	ip := testbed.External.Address(100 + s.lanHosts)
	h, err := s.AddSegmentHost(s.Ctx, lab.SegmentExternal, lab.HostConfig{
		Name: fmt.Sprint("lan", s.lanHosts), MAC: fmt.Sprintf("52:54:00:00:01:%02x", s.lanHosts), Address: ip.String() + "/24",
	})
	s.NoError(err)
	s.addExternalIPv6(h.NS, ip)
	return []netip.Addr{ip, onExternal6(ip)}
}

func (s *outageSite) killServers() {
	s.T.Helper()
	for _, srv := range s.Servers {
		s.NoError(srv.Kill())
	}
}

// dhclientScript logs each event. It gives addresses the lifetime of their lease, so a guest that cannot renew loses them.
const dhclientScript = `#!/bin/sh
case $reason in
BOUND | RENEW)
	ip link set eth0 mtu "$new_interface_mtu"
	ip address replace "$new_ip_address/$new_subnet_mask" dev eth0 valid_lft "$new_dhcp_lease_time" preferred_lft "$new_dhcp_lease_time"
	ip route replace default via "$new_routers" ;;
BOUND6 | RENEW6)
	ip address replace "$new_ip6_address/128" dev eth0 nodad valid_lft "$new_max_life" preferred_lft "$new_max_life" ;;
esac
echo "$reason" >>"${0%/*}/events"
`

// leasedGuest is a VM that dhclient and router advertisements configure.
type leasedGuest struct {
	*lab.Host
	s       *outageSite
	ip      netip.Addr
	dir     string
	clients []*exec.Cmd
}

func (s *outageSite) addLeasedGuest(name, worker string, host int) *leasedGuest {
	s.T.Helper()
	g := &leasedGuest{s: s, ip: s.network.Address(host), dir: s.T.TempDir()}
	s.NoError(os.WriteFile(g.path("script"), []byte(dhclientScript), 0o700))
	s.NoError(os.WriteFile(g.path("config"), []byte("initial-interval 1; request subnet-mask, routers, interface-mtu;\n"), 0o600))
	g.Host = s.PlugVM(s.Ctx, worker, lab.BrInt, lab.HostConfig{Name: name, MAC: guestMAC(host), InterfaceID: name})
	s.Create(s.Ctx, "port", testbed.PortBody(name, s.network.ID, guestMAC(host), g.ip.String(), "", "egress"))
	s.T.Cleanup(g.killClients)
	g.reboot()
	return g
}

// addVPNGuests returns a guest behind SNAT, and one with a floating IP.
func (s *outageSite) addVPNGuests() []*leasedGuest {
	s.T.Helper()
	floating := testbed.External.Address(20)
	s.Create(s.Ctx, "floating-ip", testbed.Object{
		"id": "vpn", "routerName": "router", "networkName": "external", "floatingIp": floating, "fixedIp": s.network.Address(12), "vmName": "floating",
	})
	guests := []*leasedGuest{s.addLeasedGuest("snat", w1, 11), s.addLeasedGuest("floating", w2, 12)}
	s.WaitInstalled(s.Ctx)
	return guests
}

func (g *leasedGuest) path(name string) string { return filepath.Join(g.dir, name) }

func (g *leasedGuest) killClients() {
	for _, c := range g.clients {
		_ = c.Process.Kill() // it may have ended with the context
		_ = c.Wait()         // reports the signal
	}
	g.clients = nil
}

// reboot drops the guest's addresses, routes, neighbours and leases, and waits until both families work again.
func (g *leasedGuest) reboot() {
	s := g.s
	s.T.Helper()
	g.killClients()
	s.runIn(g.NS, `ip link set eth0 down; ip address flush dev eth0
		cd /proc/sys/net/ipv6/conf/eth0; echo 0 >addr_gen_mode; echo 1 >accept_ra; ip link set eth0 up`)
	// dhclient needs the link-local address, from which the kernel solicits this route.
	g.waitOutput("ip -6 address show dev eth0 -tentative", "fe80:")
	g.waitOutput("ip -6 route show default", "proto ra")
	for _, family := range []string{"-4", "-6"} {
		leases := g.path("leases" + family)
		s.NoError(os.WriteFile(leases, nil, 0o600))
		c := g.Command(s.Ctx, "dhclient", family, "-d", "--no-pid", "-sf", g.path("script"), "-cf", g.path("config"), "-lf", leases, "eth0")
		s.NoError(netns.Spawn(c))
		g.clients = append(g.clients, c)
	}
	g.waitOutput("ip -4 route show default", "via")
	for _, family := range model.Families {
		g.waitOutput("ip address show dev eth0", inFamily(family, g.ip).String()+"/")
	}
	g.reach(internet, onExternal6(netip.MustParseAddr(lab.PeerIP)))
}

func (g *leasedGuest) waitOutput(script, want string) {
	g.s.T.Helper()
	g.s.Eventually(script+" in "+g.Name, func() error {
		err := testsite.Contains(g.s.runIn(g.NS, script), want)
		if err != nil {
			time.Sleep(time.Second) // a process costs real time, and waiting does not
		}
		return err
	})
}

func (g *leasedGuest) reach(addresses ...netip.Addr) {
	g.s.T.Helper()
	for _, ip := range addresses {
		if err := probe.Ping(g.s.Within(5*time.Second), g.NS, ip); err != nil {
			g.s.T.Errorf("%s does not reach %s: %v", g.Name, ip, err)
		}
	}
}

// takeEvents returns dhclient's events since the last call.
func (g *leasedGuest) takeEvents() []string {
	g.s.T.Helper()
	text, err := os.ReadFile(g.path("events"))
	g.s.NoError(err)
	g.s.NoError(os.Truncate(g.path("events"), 0))
	return strings.Fields(string(text))
}
