package isolation

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

const (
	redFront, blueFront = 1001, 1002 // segment ids
	redVLAN, blueVLAN   = 101, 102

	etherTypeLLDP = 0x88cc
)

// switching is about which network a frame belongs to, and where it may go from there.
var switching = []scenario{
	{name: "equal addresses in tunnel networks", run: func(x *exchange) {
		local, remote := x.tcp("red/client", "10.0.1.12"), x.tcp("red/client", "10.0.1.13")
		x.delivers(local, "red/peer")
		x.delivers(remote, "red/remote")
		x.delivers(x.tcp("blue/client", "10.0.1.13"), "blue/remote")
		x.stops("to the other tenant's MAC", local.toMAC(x.mac("blue/peer")))
		x.stops("to its MAC on another worker", remote.toMAC(x.mac("blue/remote")))
		x.stops("to a MAC in another network of the tenant", x.tcp("red/client", "10.0.2.21").toMAC(x.mac("red/server")))
		x.stops("to a MAC in a FLAT network", local.toMAC(x.mac("blue/flat")))
		x.stops("with the other segment as packet mark", remote.toMAC(x.mac("blue/remote")).with(func(f *frame) { f.PktMark = blueFront }))
		x.stops("broadcast", local.broadcast(), "red/peer", "red/remote", "red/appliance")
	}},
	{name: "equal addresses in VLANs", run: func(x *exchange) {
		f := x.tcp("red/vlan1", "10.0.3.32")
		x.delivers(f, "red/vlan2", lan)
		expect(x, "the tag on the wire", x.stops("to the other tenant's MAC", f.toMAC(x.mac("blue/vlan2")), lan).VLAN, redVLAN)
		x.stops("to its MAC on the same worker", f.toMAC(x.mac("blue/vlan1")), lan)
		x.stops("from a FLAT network", x.tcp("red/flat", "10.0.3.31").toMAC(x.mac("blue/vlan1")), lan)
		x.stops("broadcast", f.broadcast(), "red/vlan2", "red/vlan-appliance", lan)
	}},
	{name: "uplinks", run: func(x *exchange) {
		f := x.tcp("red/vlan2", "10.0.3.31").enteringBy(x.interfaces[lan]).tagged(redVLAN)
		x.delivers(f, "red/vlan1")
		x.stops("with another tag", f.tagged(blueVLAN))
		x.stops("without a tag", f.tagged(0))
		x.stops("on another uplink", f.enteringBy(x.interfaces[external]))
		x.stops("to a VM of a tunnel network", f.tagged(redFront).toMAC(x.mac("red/client")))
		x.stops("a broadcast, which must not reach the other uplink", f.broadcast().tagged(0), "red/flat", "blue/flat")
		x.stops("a broadcast with the tag on another uplink", f.broadcast().enteringBy(x.interfaces[external]))
		probe := f.tagged(0).ofType(0x88b5).toMAC(model.MAC{0xfe, 0x6b})
		x.stops("a gateway's probe, which only gateways take", probe, leader, leader)
	}},
	{name: "tunnel sources", run: func(x *exchange) {
		f := x.tcp("red/client", "10.0.1.13")
		x.delivers(x.tunnelled(f, "10.0.0.1", "w2", redFront), "red/remote")
		x.stops("from a host that is no node", x.tunnelled(f, "10.0.0.99", "w2", redFront))
		x.stops("from the address before the nodes'", x.tunnelled(f, "10.0.0.0", "w2", redFront))
		x.stops("from the address after the nodes'", x.tunnelled(f, "10.0.0.5", "w2", redFront))
		x.stops("from the node's own address", x.tunnelled(f, "10.0.0.2", "w2", redFront))
		x.stops("with the other tenant's id", x.tunnelled(f, "10.0.0.1", "w2", blueFront))
		x.stops("with an unknown id", x.tunnelled(f, "10.0.0.1", "w2", 0))
		x.stops("in another type of tunnel", x.tunnelled(f, "10.0.0.1", "w2", redFront).enteringBy(x.tunnelPort("w2", "geneve")))
		x.stops("to be relayed to another worker", x.tunnelled(f, "10.0.0.3", "w1", redFront))

		out := x.tcp("red/client", "10.0.3.31")
		x.delivers(x.tunnelled(out, "10.0.0.1", x.gateway, redFront), "red/vlan1", lan)
		x.stops("to a gateway from a host that is no node", x.tunnelled(out, "10.0.0.99", x.gateway, redFront))
	}},
	{name: "unknown interfaces", run: func(x *exchange) {
		f := x.tcp("red/flat", "10.0.4.52")
		x.delivers(f, "blue/flat")
		x.stops("with a port's MAC and address", f.enteringBy(x.interfaces["stray"]))
	}},
	{name: "unbound ports", with: withUnboundPorts, run: func(x *exchange) {
		f := x.tcp("red/unbound", "10.0.3.31")
		x.delivers(f, "red/vlan1")
		x.delivers(x.tcp("red/vlan1", "10.0.3.35"), "red/unbound")
		x.stops("as a bound port", x.tcp("red/vlan2", "10.0.3.31").enteringBy(f.entry))
		x.stops("as an unbound port of another VLAN", x.tcp("blue/unbound", "10.0.3.31").enteringBy(f.entry))
		x.stops("with a MAC that no port has", f.fromMAC(model.MAC{2, 0, 0, 0, 0, 1}))
		x.stops("from another address", f.from(x.ip("10.0.3.32")))
		x.stops("a broadcast that is not IP", f.enteringBy(x.interfaces[lan]).tagged(redVLAN).broadcast().ofType(etherTypeLLDP))
	}},
	{name: "migration targets", only: "IPv6", with: withMigration, run: func(x *exchange) {
		f := x.solicit("red/remote", "10.0.1.11").enteringBy(x.interfaces["target"])
		x.delivers(f, "red/client")
		x.stops("from the pod's link-local address", f.from(x.port("red/remote").LinkLocalAddress()))
		x.stops("the pod's check for duplicates", f.from(netip.IPv6Unspecified()).namingMAC(model.MAC{}))
		x.stops("to the target before the VM runs there", x.tcp("red/client", "10.0.1.13"), "red/remote")
	}},
	{name: "marker MACs", with: withMarkerAsMAC, run: func(x *exchange) {
		got := x.delivers(x.tcp("red/vlan1", "10.0.1.13"), "red/remote", lan)
		expect(x, "the source MAC of a routed packet", got.EthSrc, x.mac("red"))
		x.stops("from a port whose MAC is the marker", x.tcp("red/marked", "10.0.1.13"))
	}},
	{name: "addresses of nodes on a shared uplink", only: "IPv4", run: func(x *exchange) {
		f, arp := x.tcp("red/vlan-appliance", "10.0.3.32"), x.solicit("red/vlan-appliance", "10.0.3.32")
		x.delivers(f.from(ip("10.0.0.99")), "red/vlan2", lan)
		x.delivers(arp, "red/vlan2", lan)
		x.stops("from a node's address", f.from(ip("10.0.0.2")))
		x.stops("ARP from it", arp.from(ip("10.0.0.2")), leader)
		x.stops("ARP whose addresses the switch cannot read", arp.from(netip.IPv4Unspecified()).to(netip.IPv4Unspecified()))
	}},
	{name: "a shared uplink without port security and groups", only: "IPv4", with: withoutProtection, run: func(x *exchange) {
		f := x.tcp("red/flat", "10.0.4.99").toMAC(hostMAC(99))
		x.delivers(f, lan)
		x.delivers(f.enteringBy(x.interfaces["portless"]).fromMAC(hostMAC(98)), lan, external)
		x.stops("from a node's address", f.from(ip("10.0.0.2")))
		x.stops("from a node's MAC", f.fromMAC(hostMAC(2)))
		x.stops("from a node's MAC, without a port", f.enteringBy(x.interfaces["portless"]).fromMAC(hostMAC(2)))
		x.stops("behind a second tag", f.ofType(0x8100))
		x.stops("behind a service tag", f.ofType(0x88a8))
	}},
	{name: "VMs without a port", with: withoutGroups, run: func(x *exchange) {
		f := x.tcp("red/flat", "10.0.4.52").enteringBy(x.interfaces["portless"])
		x.delivers(f.fromMAC(hostMAC(98)), "blue/flat")
		x.stops("with a port's MAC", f)
		x.stops("with a tag", f.fromMAC(hostMAC(98)).tagged(blueVLAN).toMAC(x.mac("blue/vlan2")))
	}},
}

func withUnboundPorts(c *cluster) {
	for i, tenant := range []string{"red", "blue"} {
		c.Put(c.newPort(tenant+"/unbound", tenant+"-vlan", model.MAC{0xfa, 0x16, 0x3e, 0, byte(i + 1), 35}, "w1"))
		c.addUnbound(tenant+"/unbound", redVLAN+uint16(i))
	}
}

func withMigration(c *cluster) {
	c.EditStatus(c.port("red/remote").Key(), func(st *model.PortStatus) {
		st.Targets = []model.Plug{{DeviceID: c.port("red/client").DeviceID, Interface: "target", Bridge: st.Bridge}}
	})
}

func withMarkerAsMAC(c *cluster) {
	p := c.newPort("red/marked", "red-front", handlers.GatewayMarker(c.DB.Snapshot().Router("red").MAC), "w1")
	p.IP = ip("10.0.1.15")
	c.plug(p)
}

func withoutGroups(c *cluster) {
	c.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOff, Guard: true})
	c.addUnbound("portless", 0)
}

func withoutProtection(c *cluster) {
	c.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOff})
	c.addUnbound("portless", 0)
}

// portSecurity is about what a VM may send into its own network.
var portSecurity = []scenario{
	{name: "source MAC and VLAN tag", run: func(x *exchange) {
		f := x.tcp("red/client", "10.0.1.12")
		x.delivers(f, "red/peer")
		x.delivers(f.ofType(flow.EthTypeRARP), "red/peer")
		x.stops("from another port's MAC", f.fromMAC(x.mac("red/remote")))
		x.stops("from its MAC and address", x.tcp("red/remote", "10.0.1.12").enteringBy(f.entry))
		x.stops("from the router's MAC", f.fromMAC(x.mac("red")))
		x.stops("RARP from another port's MAC", f.ofType(flow.EthTypeRARP).fromMAC(x.mac("red/remote")))
		x.stops("with a tag", x.tcp("red/flat", "10.0.3.32").toMAC(x.mac("blue/vlan2")).tagged(blueVLAN))
		x.stops("RARP with a tag", x.tcp("red/flat", "10.0.3.32").ofType(flow.EthTypeRARP).tagged(blueVLAN))
	}},
	{name: "source address", with: withAllowedAddresses, run: func(x *exchange) {
		f := x.tcp("red/client", "10.0.1.12")
		x.delivers(f.from(x.ip("10.0.1.200")), "red/peer")
		x.stops("from another port's address", f.from(x.ip("10.0.1.13")))
		x.stops("from beside the allowed addresses", f.from(x.ip("10.0.1.127")))
		x.stops("from an address that only the other tenant's VM is allowed", x.tcp("blue/client", "10.0.1.12").from(x.ip("10.0.1.200")))
		x.stops("from the address of a neighbour on the wire", x.tcp("red/flat", "10.0.4.99").from(x.ip("10.0.4.52")))
	}},
	{name: "ARP and neighbour discovery", run: func(x *exchange) {
		request, reply := x.solicit("red/flat", "10.0.4.52"), x.advertise("red/flat", "10.0.4.52", x.ip("10.0.4.51"))
		x.delivers(request, "blue/flat")
		x.delivers(reply, "blue/flat")
		x.stops("a request from another address", request.from(x.ip("10.0.4.1")))
		x.stops("a request that names another MAC", request.namingMAC(hostMAC(99)))
		x.stops("a reply that names another MAC", reply.namingMAC(hostMAC(99)))
		x.stops("a reply for another address", x.advertise("red/flat", "10.0.4.52", x.ip("10.0.4.99")))
	}},
	{name: "claims from allowed addresses", run: func(x *exchange) {
		x.delivers(x.advertise("red/appliance", "10.0.1.11", x.ip("10.0.1.14")), "red/client")
		x.delivers(x.advertise("red/appliance", "10.0.1.11", x.ip("10.0.1.200")), "red/client", leader)
		for owner, address := range map[string]string{"the router": "10.0.1.1", "another port": "10.0.1.13"} {
			x.stops("a reply for "+owner, x.advertise("red/appliance", "10.0.1.11", x.ip(address)))
			x.stops("a request from "+owner, x.solicit("red/appliance", "10.0.1.11").from(x.ip(address)))
		}
		x.stops("a reply for the router in a VLAN", x.advertise("red/vlan-appliance", "10.0.3.31", x.ip("10.0.3.1")))
	}},
	{name: "claims to a VIP", with: withApplianceAsMember, run: func(x *exchange) {
		x.delivers(x.advertise("red/server", "10.0.2.22", x.ip("10.0.2.21")), "red/db")
		x.stops("a reply for it", x.advertise("red/server", "10.0.2.22", x.ip("10.0.2.100")))
	}},
	{name: "link-local addresses", only: "IPv6", run: func(x *exchange) {
		f, random := x.tcp("red/client", "10.0.1.12"), ip("fe80::1234")
		x.delivers(f.from(random), "red/peer")
		x.delivers(x.advertise("red/client", "10.0.1.12", random), "red/peer")
		for _, taken := range []netip.Addr{x.DB.Snapshot().Network("red-front").LinkLocalGateway(), x.port("red/remote").LinkLocalAddress()} {
			x.stops("from the router's or another port's", f.from(taken))
			x.stops("an advertisement for it", x.advertise("red/client", "10.0.1.12", taken))
		}

		shared := x.tcp("red/flat", "10.0.4.52")
		x.delivers(shared.from(x.port("red/flat").LinkLocalAddress()), "blue/flat")
		x.stops("from a random one in a shared network", shared.from(random))
		x.stops("an advertisement for it", x.advertise("red/flat", "10.0.4.52", random))
		got := x.stops("a solicitation from it", x.solicit("red/flat", "10.0.4.52").from(random), "blue/flat")
		expect(x, "the source of that solicitation", got.Src, shared.Src)
	}},
	{name: "VRRP in a shared network", only: "IPv6", with: withVirtualAddress, run: func(x *exchange) {
		f := x.tcp("red/vlan1", "10.0.3.32").ports(0, 0).withFlags(0).to(ip("ff02::12")).with(func(f *frame) { f.Protocol = 112 })
		x.delivers(f.from(ip("fe80::1:2:3:4")), "red/vlan2", lan)
		x.stops("from the link-local address of a LAN host", f.from(model.WithMAC(model.LinkLocal, hostMAC(99))))
		x.stops("from another port's link-local address", f.from(x.port("red/vlan2").LinkLocalAddress()))
		x.stops("from one that a router may have", f.from(ip("fe80::1")))
	}},
	{name: "another port's allowed link-local address", only: "IPv6", with: withAllowedLinkLocal, run: func(x *exchange) {
		vrrp := func(from, to string) frame {
			return x.tcp(from, to).ports(0, 0).withFlags(0).from(listedLinkLocal).with(func(f *frame) { f.Protocol = 112 })
		}
		for _, allowed := range []string{"red/remote", "red/appliance"} {
			x.delivers(vrrp(allowed, "10.0.1.12"), "red/peer")
			x.delivers(x.advertise(allowed, "10.0.1.12", listedLinkLocal), "red/peer", leader)
		}
		x.delivers(vrrp("red/client", "10.0.1.12").from(listedLinkLocal.Next()), "red/peer")
		x.delivers(vrrp("blue/client", "10.0.1.12"), "blue/peer")
		x.stops("VRRP from it", vrrp("red/client", "10.0.1.12"))
		x.stops("a solicitation from it", x.solicit("red/client", "10.0.1.12").from(listedLinkLocal))
		x.stops("an advertisement for it", x.advertise("red/client", "10.0.1.12", listedLinkLocal))
		x.stops("VRRP from it in a shared network", vrrp("red/vlan1", "10.0.3.32").to(ip("ff02::12")))
		x.stops("an advertisement for it there", x.advertise("red/vlan1", "10.0.3.32", listedLinkLocal))
	}},
	{name: "messages of routers and servers", only: "IPv6", run: func(x *exchange) {
		message := func(icmpType uint8) frame {
			return x.icmp("red/flat", "10.0.4.52", icmpType).from(x.port("red/flat").LinkLocalAddress())
		}
		udp := x.tcp("red/flat", "10.0.4.52").asUDP()
		x.delivers(message(trace.EchoRequest6), "blue/flat")
		x.delivers(udp, "blue/flat")
		x.stops("a router advertisement", message(flow.RouterAdvertisement))
		x.stops("a router advertisement to all", message(flow.RouterAdvertisement).broadcast())
		x.stops("a redirect", message(flow.Redirect))
		x.stops("to a DHCPv6 client", udp.ports(40000, 546))
		x.stops("from a DHCPv6 server", udp.ports(547, 40000))
	}},
	{name: "malformed neighbour discovery", only: "IPv6", run: func(x *exchange) {
		solicitation, unspecified := x.solicit("red/appliance", "10.0.1.11"), netip.IPv6Unspecified()
		advertisement := x.advertise("red/appliance", "10.0.1.11", solicitation.Src)
		toRouters := x.icmp("red/appliance", "10.0.1.11", flow.RouterSolicitation)
		x.delivers(solicitation.from(unspecified).namingMAC(model.MAC{}), "red/client", leader)
		x.delivers(toRouters.from(unspecified), leader)
		x.stops("a solicitation without a target", solicitation.about(unspecified))
		x.stops("an advertisement without a target", advertisement.about(unspecified))
		x.stops("an advertisement without a source", advertisement.from(unspecified))
		x.stops("an advertisement with a code", advertisement.about(x.ip("10.0.1.1")).with(func(f *frame) { f.Code = 1 }))
		x.stops("a router solicitation from a global address", toRouters)
		x.stops("a ping without a source", x.icmp("red/client", "10.0.1.12", trace.EchoRequest6).from(unspecified))
	}},
	{name: "fragments that hide a message", only: "IPv6", run: func(x *exchange) {
		udp := x.tcp("red/flat", "10.0.4.52").asUDP().firstFragment()
		ping := x.icmp("red/flat", "10.0.4.52", trace.EchoRequest6).firstFragment().withTTL(64)
		x.delivers(udp, "blue/flat")
		x.delivers(ping, "blue/flat")
		x.stops("a router advertisement", x.icmp("red/flat", "10.0.4.52", flow.RouterAdvertisement).firstFragment())
		x.stops("to a DHCPv6 client", udp.ports(547, 546))
		x.stops("to a DHCPv6 server", udp.ports(546, 547))
		x.stops("one that ends before its UDP header", udp.ports(0, 0))
		x.stops("one that ends before its ICMPv6 header", ping.with(func(f *frame) { f.ICMPType = 0 }))
		x.stops("one that ends in an extension header, in userspace", udp.withTTL(0))
		x.stops("the same in the kernel", udp.with(func(f *frame) { f.Protocol = 59 }))
	}},
}

func withVirtualAddress(c *cluster) {
	edit(c, c.port("red/vlan1"), func(p *model.Port) { p.AllowedAddresses = bothFamilies("10.0.3.100/32") })
}

var listedLinkLocal = ip("fe80::5:6:7:8")

func withAllowedLinkLocal(c *cluster) {
	withVirtualAddress(c)
	for _, name := range []string{"red/remote", "red/vlan2"} {
		edit(c, c.port(name), func(p *model.Port) { p.AllowedAddresses = []netip.Prefix{flow.Host(listedLinkLocal)} })
	}
}

func withAllowedAddresses(c *cluster) {
	edit(c, c.port("red/client"), func(p *model.Port) { p.AllowedAddresses = bothFamilies("10.0.1.128/25") })
}

func withApplianceAsMember(c *cluster) {
	edit(c, c.port("red/server"), func(p *model.Port) { p.AllowedAddresses = bothFamilies("10.0.2.0/24") })
}

var securityGroups = []scenario{
	{name: "ingress rules and remote groups", run: func(x *exchange) {
		toDB := func(from string) frame { return x.tcp(from, "10.0.2.22").ports(40000, 5432) }
		x.delivers(toDB("red/client"), "red/db")
		x.delivers(toDB("blue/peer"), "blue/db")
		x.stops("from the address of a member of the other tenant's group", toDB("red/peer"))
		x.stops("the same for the other tenant", toDB("blue/client"))
		x.stops("from a neighbour on the same bridge", toDB("red/server"))
		x.stops("to another port", toDB("red/client").ports(40000, 22))
		x.stops("with another protocol", toDB("red/client").asUDP())
		x.stops("by broadcast", toDB("red/server").broadcast())
		x.stops("as a response to nothing", toDB("red/server").withFlags(flow.TCPSyn|flow.TCPAck))
	}},
	{name: "egress rules", run: func(x *exchange) {
		response := x.response("red/db", x.delivers(x.tcp("red/client", "10.0.2.22").ports(40000, 5432), "red/db"))
		x.delivers(response, "red/client")
		x.stops("a new connection", x.tcp("red/db", "10.0.2.21"))
		x.stops("a broadcast", x.tcp("red/db", "10.0.2.21").broadcast())
		x.stops("a response to another port", response.ports(5432, 40001))
		twin := response.enteringBy(x.interfaces["blue/db"]).fromMAC(x.mac("blue/db")).toMAC(x.mac("blue"))
		x.stops("a response on the other tenant's connection", twin)

		refused := x.tcp("red/server", "10.0.2.22").asUDP()
		x.stops("a request that the receiver's groups refuse", refused)
		x.stops("a response to it", x.response("red/db", refused.Packet))
	}},
	{name: "protocols that groups do not know", only: "IPv4", run: func(x *exchange) {
		out := x.tcp("red/vlan1", "10.0.3.32")
		in := x.tcp("red/vlan2", "10.0.3.31").enteringBy(x.interfaces[lan]).tagged(redVLAN)
		x.delivers(out, "red/vlan2", lan)
		x.stops("from a VM", out.ofType(etherTypeLLDP))
		x.stops("to a VM", in.ofType(etherTypeLLDP))
	}},
	{name: "connections of an address's former port", run: func(x *exchange) {
		response := x.response("red/remote", x.delivers(x.tcp("red/client", "10.0.1.13").asUDP(), "red/remote"))
		x.delivers(response, "red/client")

		c := newCluster(x.T, x.layout)
		c.Delete(model.KindPort, c.port("red/client").Key())
		c.addGroup("red-egress", model.SecurityGroupRule{Direction: "egress"})
		successor := c.newPort("red/successor", "red-front", model.MAC{0xfa, 0x16, 0x3e, 0, 9, 11}, "w1")
		successor.SecurityGroups = []string{"red-egress"}
		c.plug(successor)
		x.fabric = newFabric(c)
		x.stops("a response to the former port", response.enteringBy(x.interfaces["red/remote"]).toMAC(successor.MAC))
		own := x.delivers(x.tcp("red/successor", "10.0.1.13"), "red/remote")
		x.delivers(x.response("red/remote", own), "red/successor")
	}},
}
