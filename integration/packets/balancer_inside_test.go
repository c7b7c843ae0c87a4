package packets

import (
	"net/http"
	"net/netip"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// Clients in two other networks, behind another patch port of the gateway, reach the
// VIP of a balancer through their router and are answered with the VIP (LB-18), while
// a floating IP is bound to it and while none is. Behind the members' own port the
// gateway's bridge would have to send a packet back to where it came from.
func TestLB18(t *testing.T) {
	repeatInTunnels(t)
	t.Parallel()
	cases := map[string]struct {
		config   lab.FlatConfig
		internal []network
		members  []vm
		other    vm
		clients  []vm
	}{
		"FLAT": {
			lab.FlatConfig{Workers: 2, ControlledPhysical: true, SideNetwork: true},
			[]network{
				{id: "flat1", subnet: "192.168.10", physical: "flt"}, {id: "flat2", subnet: "192.168.20", physical: "flt"},
				{id: "flat3", subnet: "192.168.30", physical: lab.SideNetwork}, {id: "flat4", subnet: "192.168.40", physical: lab.SideNetwork},
			},
			flatMembers, vmC,
			[]vm{
				{"client3", "flat3", gw1, "fa:16:3e:00:00:77", "192.168.30.77", "192.168.30.1"},
				{"client4", "flat4", gw1, "fa:16:3e:00:00:78", "192.168.40.77", "192.168.40.1"},
			},
		},
		"VLAN": {
			lab.FlatConfig{Workers: 2, ExternalVLAN: externalVLAN, SideNetwork: true},
			[]network{vlan1, vlan2, {id: "vlan3", subnet: "192.168.13", vlan: 103}}, vlanMembers, vmVC,
			[]vm{
				{"client2", "vlan2", gw1, "fa:16:3e:00:00:77", "192.168.12.77", "192.168.12.1"},
				{"client3", "vlan3", gw1, "fa:16:3e:00:00:78", "192.168.13.77", "192.168.13.1"},
			},
		},
	}
	if *inside == "FLAT" {
		c := cases["FLAT"]
		c.internal = ofType("VXLAN", c.internal)
		cases["VXLAN"] = c
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			harness.LongUnless(t, name == "VLAN")
			t.Parallel()
			plain := newWorldOf(t, c.config, harness.Options{}, c.internal...)
			plain.connect(append(c.members[:len(c.members):len(c.members)], c.other)...)
			w := newBalancerWorld(plain, c.members, c.other)
			w.lb18(w.sideClients(c.clients...))
		})
	}
}

func (w *balancerWorld) lb18(clients map[netip.Addr]*lab.Host) {
	b := w.balancer()
	w.create(b)
	w.waitGroups(gw1, b.members)
	vip := netip.MustParseAddr(b.vip)
	var lasting []*probe.Connection
	for _, client := range clients {
		c, err := probe.OpenTCP(w.within(soon), client.NS, netip.AddrPortFrom(vip, 80))
		if err != nil {
			w.t.Fatal(err)
		}
		w.t.Cleanup(func() { _ = c.Close() })
		lasting = append(lasting, c)
	}
	served := func(when string) {
		w.t.Helper()
		w.expectServedInside(when, clients, vip)
		for _, c := range lasting {
			if err := c.Echo(when, soon); err != nil {
				w.t.Errorf("%s: a connection that lasts: %v", when, err)
			}
		}
	}
	served("without a floating IP")
	w.bind("f1", firstFIP, b.vip)
	w.waitFloating(gw1, firstFIP)
	served("with a floating IP")
	w.expectSpread(w.askOutside(many, firstFIP), many/4, w.members[:2]...)
	if err := w.ping(w.within(soon), w.ext.NS, firstFIP); err != nil {
		w.t.Error(err)
	}
	w.expectServedEverywhere(vip)
	w.delete("floating-ip", "f1")
	w.waitRules("no way out with the floating IP", noRule(func(f ovs.Flow) bool { return f.Has("nw_src=" + firstFIP.String()) }))
	served("without a floating IP again")

	// In its own network the VIP is found, at the router's MAC.
	v := w.members[2]
	reply, err := probe.RequestARP(w.within(soon), w.Host(v.name).NS, "eth0", mustMAC(v.mac), netip.MustParseAddr(v.ip), vip)
	if err != nil || reply.SenderMAC != routerMAC {
		w.t.Errorf("the VIP is at %+v, %v, want %s", reply, err, routerMAC)
	}

	w.delete("loadbalancer", b.name)
	w.expectNothingLeft()
	w.bind("f2", secondFIP, b.vip)
	w.create(b)
	w.waitGroups(gw1, b.members)
	w.waitFloating(gw1, secondFIP)
	w.expectServedInside("with a floating IP that was there before", clients, vip)
	w.expectSpread(w.askOutside(40, secondFIP), 4, w.members[:2]...)
	w.delete("loadbalancer", b.name)
	w.expectNothingLeft()
}

// expectServedEverywhere has VMs of each network behind the router reach a balancer: one in the
// members' network, a member, and one whose network is behind the same port of the gateway. By the
// VIP and by the floating IP.
func (w *balancerWorld) expectServedEverywhere(vip netip.Addr) {
	w.t.Helper()
	gateway := netip.MustParseAddr(w.members[0].gateway)
	for _, c := range []struct {
		client vm
		seen   netip.Addr // by a member that is asked at the VIP
	}{{w.members[2], gateway}, {w.members[0], gateway}, {w.other, netip.MustParseAddr(w.other.ip)}} {
		host := w.Host(c.client.name)
		w.expectSpread(w.ask(40, host, c.seen, netip.AddrPortFrom(vip, 80)), 4, w.members[:2]...)
		w.expectSpread(w.ask(40, host, snatIP, netip.AddrPortFrom(firstFIP, 80)), 4, w.members[:2]...)
		for _, address := range []netip.Addr{vip, firstFIP} {
			if err := w.askUDP(w.within(soon), host.NS, 0, netip.AddrPortFrom(address, 53)); err != nil {
				w.t.Errorf("%s asks %s by UDP: %v", c.client.name, address, err)
			}
			if err := w.ping(w.within(soon), host.NS, address); err != nil {
				w.t.Errorf("%s pings %s: %v", c.client.name, address, err)
			}
		}
	}
}

// expectServedInside has clients reach a VIP by TCP, which spreads over the members,
// UDP and ICMP.
func (w *balancerWorld) expectServedInside(when string, clients map[netip.Addr]*lab.Host, vip netip.Addr) {
	w.t.Helper()
	for address, client := range clients {
		w.expectSpread(w.ask(40, client, address, netip.AddrPortFrom(vip, 80)), 4, w.members[:2]...)
		if err := w.askUDP(w.within(soon), client.NS, 0, netip.AddrPortFrom(vip, 53)); err != nil {
			w.t.Errorf("%s: %v", when, err)
		}
		if err := w.ping(w.within(soon), client.NS, vip); err != nil {
			w.t.Errorf("%s: %v", when, err)
		}
	}
}

// sideClients are machines on the side bridge, by address. Those of tunnel networks are VMs
// as all others.
func (w *balancerWorld) sideClients(vms ...vm) map[netip.Addr]*lab.Host {
	w.t.Helper()
	clients := map[netip.Addr]*lab.Host{}
	for _, v := range vms {
		if w.bridges[v.network] != "" {
			v.worker = "w1"
			w.startVM(v)
			clients[netip.MustParseAddr(v.ip)] = w.Host(v.name)
			continue
		}
		guest := lab.HostConfig{Name: v.name, MAC: v.mac, Address: v.ip + "/24", Gateway: v.gateway, VLAN: w.vlans[v.network]}
		client := w.PlugVM(w.ctx, gw1, lab.BrSide, guest)
		w.writePort(http.MethodPost, server.NetworkingPath+"/port", v, lab.BridgeDPID(v.worker, lab.BrInt).String())
		clients[netip.MustParseAddr(v.ip)] = client
	}
	return clients
}
