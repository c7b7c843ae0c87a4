package tenants

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"strings"

	"kvnet/integration/lab"
)

// vrrpMAC returns the MAC of virtual router 51 in the family of a network.
func vrrpMAC(n *network) net.HardwareAddr {
	if n.ipv6 {
		return net.HardwareAddr{0, 0, 0x5e, 0, 2, 51}
	}
	return net.HardwareAddr{0, 0, 0x5e, 0, 1, 51}
}

// virtualRouter allows a port that MAC, and the address 100.
func virtualRouter(n *network) vmOption {
	return func(v *vmSpec) {
		allowed(hostPrefix(n.address(100)))(v)
		maps.Copy(v.port, allowedMACs(vrrpMAC(n)))
	}
}

// floodProviderSegment makes a hub of its Linux bridge, which would learn one place for a MAC in all VLANs.
func (s *site) floodProviderSegment() {
	setAgeing := func(centiseconds string) {
		s.ip(s.physicalSwitch(), "link", "set", lab.SegmentProvider, "type", "bridge", "ageing_time", centiseconds)
	}
	setAgeing("0")
	s.t.Cleanup(func() { setAgeing("30000") })
}

func (s *site) awaitMACHolder(holder, standby *host) {
	s.t.Helper()
	s.eventually(holder.name+" holds the virtual MAC", func() error {
		if r := s.request(http.MethodGet, "/kvnet/v1/describe/port/"+standby.mac.String(), nil); !strings.Contains(r.body, "(held by "+holder.name+")") {
			return fmt.Errorf("%d %s", r.status, r.body)
		}
		return nil
	})
	s.settle()
}

func virtualMAC(s *site, l layout) {
	s.floodProviderSegment()
	red, blue := s.addNetwork("red", l, firstSubnet), s.addNetwork("blue", l, firstSubnet)
	virtual := endpoint{vrrpMAC(red), red.address(100)}
	stranger := s.addVM("blue", blue, w1, 11, virtualRouter(blue))
	a, b := s.addVM("a", red, w1, 11, virtualRouter(red)), s.addVM("b", red, w2, 12, virtualRouter(red))
	client, blueClient := s.addVM("client", red, w1, 13), s.addVM("client", blue, w2, 13)
	s.settle()
	for _, roles := range []hosts{{b, a}, {a, b}} {
		holder, standby := roles[0], roles[1]
		s.expectDelivery("the first frame", holder.udpAs(virtual, client.endpoint()), hosts{client}, hosts{blueClient})
		s.awaitMACHolder(holder, standby)
		s.expectDrop("from a port that does not list the MAC", client.udpAs(endpoint{virtual.mac, client.ip}, holder.endpoint()), holder)
		s.expectDrop("from the VM's own address", holder.udpAs(endpoint{virtual.mac, holder.ip}, client.endpoint()), client)
		s.expectDelivery("from the other tenant", stranger.udpAs(virtual, blueClient.endpoint()), hosts{blueClient}, hosts{client})
		s.expectDelivery("to the MAC", client.udpTo(virtual), hosts{holder}, hosts{standby, stranger})
		s.expectDelivery("to the other tenant's", blueClient.udpTo(virtual), hosts{stranger}, roles)
	}
}

// firewallPair is a pair that runs keepalived with a virtual MAC. Its VM a can migrate.
type firewallPair struct {
	*pair
	mobile *mobileVM
	routed *host
}

func (s *site) addFirewallPair(t *tenant) firewallPair {
	n := t.first
	p := firewallPair{pair: &pair{site: s, address: n.address(100)}}
	p.b = s.addVM("b", n, w2, 12, virtualRouter(n))
	p.mobile = s.addMobile(n, w1, 11, virtualRouter(n))
	p.a = p.mobile.host
	p.neighbour = s.addVM("peer", n, w1, 13)
	p.routed = s.addVM("routed", t.second, w2, 21)
	p.clients = []client{{"from the network", p.neighbour, p.address}, {"through the router", p.routed, p.address}}
	if !n.ipv6 {
		floating, _ := s.addFloatingIP("fip", t.router, p.b.name, p.address)
		p.clients = append(p.clients, client{"through the floating IP", s.ext, floating})
	}
	return p
}

func (p firewallPair) expectMaster(master, backup *host) {
	p.t.Helper()
	p.eventually("one master", func() error {
		has := func(vm *host) bool { return strings.Contains(p.output(vm, "ip", "addr"), p.address.String()+"/") }
		if m, b := has(master), has(backup); !m || b {
			return fmt.Errorf("the master has the address: %t, the backup: %t", m, b)
		}
		return nil
	})
	p.awaitMACHolder(master, backup)
	p.expectOwner(master)
	p.expectDelivery("to the virtual MAC", p.neighbour.udpTo(endpoint{vrrpMAC(p.mobile.network), p.address}), hosts{master}, hosts{backup})
	trace := fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", p.routed.name, p.address, tcpPort)
	if r := p.request(http.MethodGet, trace, nil); !strings.Contains(r.body, `"works":true`) || !strings.Contains(r.body, master.name) {
		p.t.Errorf("%s: %d %s", trace, r.status, r.body)
	}
}

func firewallPairs(s *site, l layout) { firewallPairsIn(s, layoutPair{l, l}) }

// firewallPairsIn gives two tenants the same VRID and addresses.
func firewallPairsIn(s *site, l layoutPair) {
	s.floodProviderSegment()
	red, blue := s.addFirewallPair(s.addMixedTenant("red", l)), s.addFirewallPair(s.otherTenant(l))
	pairs := []firewallPair{red, blue}
	s.settle()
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
			s.ip(p.a, "link", "del", "vmac")
			p.expectMaster(p.b, p.a)
		}
		red.expectOwner(red.b)
	}
}
