package tenants

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"strings"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
)

// vrrpMAC returns the MAC of virtual router 51 in the family of a network.
func vrrpMAC(n *testsite.Network) net.HardwareAddr {
	if n.IPv6 {
		return net.HardwareAddr{0, 0, 0x5e, 0, 2, 51}
	}
	return net.HardwareAddr{0, 0, 0x5e, 0, 1, 51}
}

// virtualRouter allows a port that MAC, and the address 100.
func virtualRouter(n *testsite.Network) testsite.VMOption {
	return func(v *testsite.VMSpec) {
		testsite.Allowed(testsite.HostPrefix(n.Address(100)))(v)
		maps.Copy(v.Port, allowedMACs(vrrpMAC(n)))
	}
}

// floodProviderSegment makes a hub of its Linux bridge, which would learn one place for a MAC in all VLANs.
func (s *site) floodProviderSegment() {
	setAgeing := func(centiseconds string) {
		s.RunIP(s.physicalSwitch(), "link", "set", lab.SegmentProvider, "type", "bridge", "ageing_time", centiseconds)
	}
	setAgeing("0")
	s.T.Cleanup(func() { setAgeing("30000") })
}

func (s *site) awaitMACHolder(holder, standby *host) {
	s.T.Helper()
	s.Eventually(holder.Name+" holds the virtual MAC", func() error {
		if r := s.Request(http.MethodGet, "/kvnet/v1/describe/port/"+standby.MAC.String(), nil); !strings.Contains(r.Body, "(held by "+holder.Name+")") {
			return fmt.Errorf("%d %s", r.Status, r.Body)
		}
		return nil
	})
	s.Settle()
}

func virtualMAC(s *site, l layout) {
	s.floodProviderSegment()
	red, blue := s.AddNetwork("red", l, testsite.FirstSubnet), s.AddNetwork("blue", l, testsite.FirstSubnet)
	virtual := endpoint{MAC: vrrpMAC(red), IP: red.Address(100)}
	stranger := s.AddVM("blue", blue, w1, 11, virtualRouter(blue))
	a, b := s.AddVM("a", red, w1, 11, virtualRouter(red)), s.AddVM("b", red, w2, 12, virtualRouter(red))
	client, blueClient := s.AddVM("client", red, w1, 13), s.AddVM("client", blue, w2, 13)
	s.Settle()
	for _, roles := range []hosts{{b, a}, {a, b}} {
		holder, standby := roles[0], roles[1]
		s.ExpectDelivery("the first frame", holder.UDPAs(virtual, client.Endpoint()), hosts{client}, hosts{blueClient})
		s.awaitMACHolder(holder, standby)
		s.ExpectDrop("from a port that does not list the MAC", client.UDPAs(endpoint{MAC: virtual.MAC, IP: client.Addr}, holder.Endpoint()), holder)
		s.ExpectDrop("from the VM's own address", holder.UDPAs(endpoint{MAC: virtual.MAC, IP: holder.Addr}, client.Endpoint()), client)
		s.ExpectDelivery("from the other tenant", stranger.UDPAs(virtual, blueClient.Endpoint()), hosts{blueClient}, hosts{client})
		s.ExpectDelivery("to the MAC", client.UDPTo(virtual), hosts{holder}, hosts{standby, stranger})
		s.ExpectDelivery("to the other tenant's", blueClient.UDPTo(virtual), hosts{stranger}, roles)
	}
}

// firewallPair is a pair that runs keepalived with a virtual MAC. Its VM a can migrate.
type firewallPair struct {
	*pair
	mobile *mobileVM
	routed *host
}

func (s *site) addFirewallPair(t *testsite.Tenant) firewallPair {
	n := t.First
	p := firewallPair{pair: &pair{site: s, address: n.Address(100)}}
	p.b = s.AddVM("b", n, w2, 12, virtualRouter(n))
	p.mobile = s.addMobile(n, w1, 11, virtualRouter(n))
	p.a = p.mobile.host
	p.neighbour = s.AddVM("peer", n, w1, 13)
	p.routed = s.AddVM("routed", t.Second, w2, 21)
	p.clients = []client{{"from the network", p.neighbour, p.address}, {"through the router", p.routed, p.address}}
	if !n.IPv6 {
		floating, _ := s.AddFloatingIP("fip", t.Router, p.b.Name, p.address)
		p.clients = append(p.clients, client{"through the floating IP", s.Upstream, floating})
	}
	return p
}

func (p firewallPair) expectMaster(master, backup *host) {
	p.T.Helper()
	p.Eventually("one master", func() error {
		has := func(vm *host) bool { return strings.Contains(p.Output(vm, "ip", "addr"), p.address.String()+"/") }
		if m, b := has(master), has(backup); !m || b {
			return fmt.Errorf("the master has the address: %t, the backup: %t", m, b)
		}
		return nil
	})
	p.awaitMACHolder(master, backup)
	p.expectOwner(master)
	p.ExpectDelivery("to the virtual MAC", p.neighbour.UDPTo(endpoint{MAC: vrrpMAC(p.mobile.network), IP: p.address}), hosts{master}, hosts{backup})
	trace := fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", p.routed.Name, p.address, testsite.TCPPort)
	if r := p.Request(http.MethodGet, trace, nil); !strings.Contains(r.Body, `"works":true`) || !strings.Contains(r.Body, master.Name) {
		p.T.Errorf("%s: %d %s", trace, r.Status, r.Body)
	}
}

func firewallPairs(s *site, l layout) { firewallPairsIn(s, layoutPair{l, l}) }

// firewallPairsIn gives two tenants the same VRID and addresses.
func firewallPairsIn(s *site, l layoutPair) {
	s.floodProviderSegment()
	red, blue := s.addFirewallPair(s.addMixedTenant("red", l)), s.addFirewallPair(s.otherTenant(l))
	pairs := []firewallPair{red, blue}
	s.Settle()
	const useVMAC = "use_vmac vmac"
	for _, p := range pairs {
		p.startKeepalived(p.b, 100, useVMAC)
	}
	for _, migrates := range []bool{false, true} {
		kill := []func(){red.startKeepalived(red.a, 200, useVMAC), blue.startKeepalived(blue.a, 200, useVMAC)}
		for i, p := range pairs {
			p.expectMaster(p.a, p.b) // blue's, after red has failed over
			if migrates {
				s.migrate(p.mobile, w2)
				p.expectMaster(p.a, p.b)
			}
			kill[i]()
			s.RunIP(p.a, "link", "del", "vmac")
			p.expectMaster(p.b, p.a)
		}
		red.expectOwner(red.b)
	}
}
