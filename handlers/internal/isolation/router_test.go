package isolation

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// routers is about who may use a router, and with which source.
var routers = []scenario{
	{name: "equal gateway addresses", run: func(x *exchange) {
		request := trace.Ping(x.family).ICMPType
		expect(x, "the router that responds", x.delivers(x.icmp("blue/client", "10.0.1.1", request), "blue/client").EthSrc, x.mac("blue"))
		ping := x.icmp("red/vlan1", "10.0.3.1", request)
		expect(x, "the router that responds in a VLAN", x.delivers(ping, "red/vlan1", lan, lan).EthSrc, x.mac("red"))
		x.stops("a ping of the other tenant's router", ping.toMAC(x.mac("blue")), lan)
	}},
	{name: "routing on workers", run: func(x *exchange) {
		f := x.tcp("red/appliance", "10.0.2.21")
		x.delivers(f, "red/server")
		x.delivers(x.tcp("blue/appliance", "10.0.2.21"), "blue/server")
		x.stops("through the other tenant's router", f.toMAC(x.mac("blue")))
		x.stops("from an address of another network of the router", f.from(x.ip("10.0.3.31")))
		x.stops("from an address of the receiver's network", f.from(x.ip("10.0.2.22")))
		x.rejects("from an address of no network", f.from(x.ip("192.0.2.77")))
		x.stops("to an address that no port has", x.tcp("red/appliance", "10.0.2.99"))
	}},
	{name: "admission from tunnels", run: func(x *exchange) {
		f := x.tcp("red/appliance", "10.0.3.31")
		x.delivers(f, "red/vlan1", lan)
		x.stops("from an address of another network of the router", f.from(x.ip("10.0.2.21")))
		x.stops("with the id of the other tenant's network", x.tunnelled(f, "10.0.0.1", x.gateway, blueFront))
		out := x.tcp("red/appliance", "192.0.2.9").from(x.ip("192.0.2.77"))
		x.stops("the same from an address of no network", x.tunnelled(out, "10.0.0.1", x.gateway, blueFront))
	}},
	{name: "admission from uplinks", run: func(x *exchange) {
		f := x.tcp("red/vlan-appliance", "10.0.2.21")
		x.delivers(f, "red/server", lan)
		x.stops("through the other tenant's router", f.toMAC(x.mac("blue")), lan)
		x.stops("from an address of another network of the router", f.from(x.ip("10.0.1.11")), lan)
		x.stops("from the external network", f.enteringBy(x.interfaces[external]))
		x.stops("from there with the network's tag", f.enteringBy(x.interfaces[external]).tagged(redVLAN))
		x.stops("from a FLAT network to the internet", x.tcp("blue/flat", "192.0.2.9").toMAC(x.mac("red")), lan)
		x.stops("from the router's MAC, as if it were routed", x.tcp(external, "10.0.2.21").fromMAC(x.mac("red")))
	}},
	{name: "link-local packets", only: "IPv6", run: func(x *exchange) {
		f := x.tcp("red/vlan-appliance", "10.0.2.21")
		x.delivers(f, "red/server", lan)
		x.stops("from a link-local address", f.from(ip("fe80::1234")), lan)
		x.stops("from no address", f.from(netip.IPv6Unspecified()), lan)
		out := x.tcp("red/public", "192.0.2.9")
		x.delivers(out, external)
		x.stops("to a link-local address", out.to(ip("fe80::1234")))
		x.stops("to a multicast group", out.to(ip("ff05::2")))
	}},
	{name: "link-local sources behind a default route", only: "IPv6", with: withDefaultRoute, run: func(x *exchange) {
		f := x.tcp("red/vlan-appliance", "10.0.2.21")
		x.delivers(f.from(x.ip("192.0.2.77")), "red/server", lan)
		x.stops("from a link-local address", f.from(ip("fe80::1234")), lan)
		x.stops("from no address", f.from(netip.IPv6Unspecified()), lan)
		x.stops("to an address that no port has", x.tcp("red/vlan-appliance", "10.0.2.99"), lan)
	}},
	{name: "IPv6 from networks that have only IPv4", only: "IPv6", with: withoutIPv6, run: func(x *exchange) {
		f := x.tcp("red/public", "10.0.2.21")
		x.delivers(f, "red/server")
		forged := x.tcp("red/public", "10.0.2.100").from(x.ip("192.0.2.77"))
		ping := x.icmp("red/public", "10.0.2.1", trace.EchoRequest6).from(forged.Src)
		x.stops("from a VLAN", ping.enteringBy(x.interfaces[lan]).tagged(redVLAN))
		x.stops("from a tunnel", x.tunnelled(forged, "10.0.0.1", x.gateway, redFront))
	}},
	{name: "sources that leave a routed prefix", with: withoutSNAT, run: func(x *exchange) {
		f := x.tcp("red/public-appliance", "192.0.2.9")
		expect(x, "the source outside", x.delivers(f, external).Src, f.Src)
		x.rejects("from the other tenant's prefix", f.from(x.ip("203.0.113.41")))
		x.rejects("from the other tenant's external address", f.from(x.ip("172.16.0.20")))
		x.rejects("from a network that is not routed", x.tcp("red/client", "192.0.2.9"))
		x.stops("from there with a routed source", x.tcp("red/appliance", "192.0.2.9").from(f.Src))
	}},
	{name: "a router without SNAT and IPv6", only: "IPv4", with: withoutSNATAndIPv6, run: func(x *exchange) {
		f := x.tcp("red/public-appliance", "192.0.2.9")
		x.delivers(f, external)
		x.stops("from the other tenant's prefix", f.from(ip("203.0.113.41")))
		x.stops("from a network that is not routed", x.tcp("red/client", "192.0.2.9"))
	}},
	{name: "destinations that stay on their link", only: "IPv4", run: func(x *exchange) {
		f := x.tcp("red/client", "192.0.2.9").asUDP()
		x.delivers(f, external)
		x.stops("a limited broadcast", f.to(ip("255.255.255.255")))
		x.stops("a multicast", f.to(ip("239.1.1.1")))
	}},
	{name: "sources that enter a routed prefix", run: func(x *exchange) {
		f := x.tcp(external, "198.51.100.41")
		x.delivers(f, "red/public")
		x.delivers(x.tcp(external, "203.0.113.41"), "blue/public")
		x.stops("from the prefix itself", f.from(x.ip("198.51.100.44")))
		x.stops("from another network of the router", f.from(x.ip("10.0.1.11")))
		x.stops("for another MAC than the gateway's", f.toMAC(hostMAC(99)))
		x.stops("on another uplink", f.enteringBy(x.interfaces[lan]))
		x.stops("to a network that is not routed", x.tcp(external, "10.0.1.11"))
		if x.family == model.IPv6 {
			x.stops("from a link-local address", f.from(ip("fe80::1234")))
			x.stops("from no address", f.from(netip.IPv6Unspecified()))
		}
	}},
	{name: "probes of connection recovery", run: func(x *exchange) {
		f := x.tcp("red/client", "10.0.1.13")
		response := x.response("red/remote", x.delivers(f, "red/remote"))
		x.delivers(response, "red/client")
		probe := response.withFlags(flow.TCPAck).withTTL(handlers.RecoveryProbeTTL)
		x.delivers(probe, "red/client")
		x.stops("at a VM without the connection", probe.to(x.ip("10.0.1.12")).toMAC(x.mac("red/peer")))
	}},
	{name: "blocked destinations", with: withBlockedPrefixes, run: func(x *exchange) {
		senders := []string{"red/public", "blue/public"}
		if x.family == model.IPv4 {
			senders = append(senders, "red/client", "red/remote") // by SNAT and with a floating IP
		}
		for _, vm := range senders {
			x.delivers(x.tcp(vm, "192.0.2.200"), external)
			x.delivers(x.tcp(vm, "192.0.2.70"), external)
			x.delivers(x.tcp(vm, "192.0.2.53").asUDP().ports(40000, 53), external)
			x.stops("to a blocked address", x.tcp(vm, "192.0.2.9"))
			x.stops("to the network's DNS server on another port", x.tcp(vm, "192.0.2.53"))
			x.stops("to another DNS server", x.tcp(vm, "192.0.2.9").asUDP().ports(40000, 53))
		}
	}},
	{name: "a router with a node's address", only: "IPv4", with: withNodeAtSNATAddress, run: func(x *exchange) {
		x.delivers(x.tcp("red/client", "192.0.2.9").asUDP(), external)
		x.stops("a tunnel packet to a node", x.tcp("red/client", "10.0.0.2").asUDP().ports(40000, 4789))
	}},
}

func withBlockedPrefixes(c *cluster) {
	edit(c, c.DB.Snapshot().Network("ext-net"), func(n *model.Network) {
		n.BlockedPrefixes, n.AllowedPrefixes = bothFamilies("192.0.2.0/25"), bothFamilies("192.0.2.64/26")
		n.DNSes = []netip.Addr{ip("192.0.2.53"), in6(ip("192.0.2.53"))}
	})
}

func withoutRoutedPrefixes(c *cluster) {
	for _, name := range tenants {
		c.Edit(name, func(r *model.Router) { r.RouteExternal, r.RouteExternal6 = false, false })
	}
}

func withoutSNAT(c *cluster) { c.Edit("red", func(r *model.Router) { r.EnableSNAT = false }) }

func withoutSNATAndIPv6(c *cluster) {
	withoutSNAT(c)
	for _, id := range c.DB.Snapshot().Router("red").Internal {
		edit(c, c.DB.Snapshot().Network(id), func(n *model.Network) { n.CIDR6, n.GatewayIP6 = netip.Prefix{}, netip.Addr{} })
	}
}

func withDefaultRoute(c *cluster) {
	c.Edit("red", func(r *model.Router) {
		r.Routes = []model.Route{{Destination: prefix("::/0"), Nexthop: in6(ip("10.0.3.34"))}}
	})
}

func withoutIPv6(c *cluster) {
	for _, id := range []string{"red-front", "red-vlan"} {
		edit(c, c.DB.Snapshot().Network(id), func(n *model.Network) { n.CIDR6, n.GatewayIP6 = netip.Prefix{}, netip.Addr{} })
	}
}

func withNodeAtSNATAddress(c *cluster) {
	edit(c, c.DB.Snapshot().Node("w1"), func(n *model.Node) { n.ManagementIP = ip("172.16.0.10") })
}

// translation is about SNAT and floating IPs. Red has the addresses from 172.16.0.10 on, and blue those from 172.16.0.20.
var translation = []scenario{
	{name: "SNAT of equal connections", only: "IPv4", run: func(x *exchange) {
		red := x.delivers(x.tcp("red/client", "192.0.2.9").asUDP(), external)
		response := x.response(external, red)
		x.stops("the response at the other tenant's address", response.to(ip("172.16.0.20")))
		blue := x.delivers(x.tcp("blue/client", "192.0.2.9").asUDP(), external)
		x.delivers(response, "red/client")
		x.delivers(x.response(external, blue), "blue/client")
		x.stops("a response from another host", response.from(ip("192.0.2.10")))
		x.stops("a response on another uplink", response.enteringBy(x.interfaces[lan]))
		fromVLAN := response.enteringBy(x.interfaces["blue/vlan-appliance"]).fromMAC(x.mac("blue/vlan-appliance"))
		x.stops("a response from the other tenant's VLAN", fromVLAN, lan)
	}},
	{name: "sources that pass SNAT", only: "IPv4", run: func(x *exchange) {
		f, own := x.tcp("red/appliance", "192.0.2.9").asUDP(), ip("172.16.0.10")
		expect(x, "the source outside", x.delivers(f, external).Src, own)
		for what, forged := range map[string]frame{
			"the other tenant's routed prefix":           f.from(ip("203.0.113.41")),
			"a neighbour with a floating IP":             f.from(ip("10.0.1.13")),
			"a packet that conntrack does not translate": x.icmp("red/appliance", "192.0.2.9", trace.EchoReply).from(ip("172.16.0.20")),
		} {
			expect(x, "the source outside of "+what, x.stops(what, forged, external).Src, own)
		}
	}},
	{name: "floating IPs", only: "IPv4", run: func(x *exchange) {
		f := x.tcp(external, "172.16.0.12")
		expect(x, "the source of the response", x.delivers(x.response("red/remote", x.delivers(f, "red/remote")), external).Src, f.Dst)
		x.delivers(x.tcp(external, "172.16.0.22"), "blue/remote")
		expect(x, "the source of the other tenant's VM", x.delivers(x.tcp("blue/remote", "192.0.2.9"), external).Src, ip("172.16.0.22"))
		x.stops("on another uplink", f.enteringBy(x.interfaces[lan]))
		x.stops("from an internal address", f.from(ip("10.0.1.11")))
	}},
	{name: "internal sources at external addresses", only: "IPv4", with: withoutRoutedPrefixes, run: func(x *exchange) {
		for address, vm := range map[string]string{"172.16.0.12": "red/remote", "172.16.0.10": "red/server"} {
			f := x.tcp(external, address).asUDP()
			x.delivers(f, vm)
			x.delivers(f.from(ip("172.16.0.77")), vm)
			for _, source := range []string{"10.0.1.11", "10.0.2.1", "10.0.3.31"} {
				x.stops("from an internal address", f.from(ip(source)))
				x.stops("the same in a fragment", f.from(ip(source)).firstFragment())
			}
		}
	}},
	{name: "the next holder of an address", only: "IPv4", run: func(x *exchange) {
		f := x.tcp("red/client", "192.0.2.9")
		stream, synAck := x.response(external, x.delivers(f.asUDP(), external)), x.response(external, x.delivers(f, external))
		other := x.response(external, x.delivers(x.tcp("red/peer", "192.0.2.10").asUDP(), external))
		x.delivers(stream, "red/client")
		x.change(func(c *cluster) {
			former := c.port("red/client")
			c.Delete(model.KindPort, former.Key())
			c.plug(c.newPort("red/client", former.NetworkID, former.MAC, "w2"))
		})
		stream.entry, synAck.entry, other.entry = x.interfaces[external], x.interfaces[external], x.interfaces[external]
		x.stops("the former VM's stream", stream)
		x.stops("the response to its SYN", synAck)
		x.delivers(other, "red/peer")
		samePorts := x.delivers(x.tcp("red/client", "192.0.2.9"), external, leader) // the gateway cannot tell whether SNAT has kept the port
		x.delivers(x.response(external, samePorts), "red/client")
	}},
	{name: "the last packet of a deleted VM", only: "IPv4", run: func(x *exchange) {
		f := x.tcp("red/vlan1", "192.0.2.9").asUDP()
		stream := x.response(external, x.delivers(f, external, lan))
		former := x.port("red/vlan1")
		remove := func(c *cluster) {
			c.Delete(model.KindPort, former.Key())
			c.Delete(model.KindPort, c.port("red/vlan-appliance").Key()) // it is allowed the address
		}
		x.change(remove)
		x.delivers(f.tagged(101).enteringBy(x.interfaces[lan]), external) // its worker still has the old rules
		x.change(func(c *cluster) {
			remove(c)
			c.plug(c.newPort("red/vlan1", former.NetworkID, former.MAC, "w2"))
		})
		x.stops("the former VM's stream", stream.enteringBy(x.interfaces[external]))
	}},
	{name: "forwarded ports", only: "IPv4", run: func(x *exchange) {
		in, out := x.tcp(external, "172.16.0.10"), x.tcp("red/client", "192.0.2.10").ports(8080, 443)
		x.delivers(in, "red/server")
		x.delivers(x.tcp(external, "172.16.0.20"), "blue/server")
		x.stops("to a port that is not forwarded", in.asUDP().ports(40000, 8081))
		for _, got := range []trace.Packet{
			x.stops("TCP from the forwarded port, whose new port is reported", out, external, leader),
			x.stops("UDP from there, likewise", out.asUDP(), external, leader),
		} {
			expect(x, "that it keeps the forwarded port", got.SrcPort == 8080, false)
			x.delivers(x.response(external, got), "red/client")
		}
	}},
}

var balancers = []scenario{
	{name: "equal VIPs on workers", run: func(x *exchange) {
		f := x.tcp("red/appliance", "10.0.2.100")
		response := x.response("red/server", x.delivers(f, "red/server"))
		expect(x, "the source of the response", x.delivers(response, "red/appliance").Src, f.Dst)
		x.delivers(x.tcp("blue/appliance", "10.0.2.100"), "blue/server")
		x.stops("through the other tenant's router", f.toMAC(x.mac("blue")))
		x.stops("from an address of another network of the router", f.from(x.ip("10.0.3.31")))
		x.stops("to a port that is not served", f.ports(40000, 22))
	}},
	{name: "equal VIPs on gateways", run: func(x *exchange) {
		f := x.tcp("red/vlan-appliance", "10.0.2.100")
		x.delivers(f, "red/server", lan)
		x.delivers(x.tcp("blue/vlan-appliance", "10.0.2.100"), "blue/server", lan)
		x.stops("through the other tenant's router", f.toMAC(x.mac("blue")), lan)
		x.stops("from an address of another network of the router", f.from(x.ip("10.0.1.11")), lan)
		x.stops("from the external network", x.tcp(external, "10.0.2.100"))
	}},
	{name: "source ranges on workers", run: func(x *exchange) {
		x.delivers(x.tcp("red/client", "10.0.2.101"), "red/server")
		f := x.tcp("red/peer", "10.0.2.101")
		x.stops("from outside the ranges", f)
		x.stops("the same with UDP", f.asUDP())
		x.stops("the same in the middle of a connection", f.withFlags(flow.TCPAck))
		x.stops("from a range in another network", x.tcp("red/appliance", "10.0.2.101").from(x.ip("10.0.3.31")))
	}},
	{name: "source ranges on gateways", run: func(x *exchange) {
		x.delivers(x.tcp("red/vlan1", "10.0.2.101"), "red/server", lan)
		f := x.tcp("red/vlan2", "10.0.2.101")
		x.stops("from outside the ranges", f, lan)
		x.stops("the same with UDP", f.asUDP(), lan)
		x.stops("the same in the middle of a connection", f.withFlags(flow.TCPAck), lan)
		x.delivers(x.tcp("red/server", "10.0.2.100"), "red/server")
		x.stops("from the members' network, whose gateway address is in a range", x.tcp("red/server", "10.0.2.101"))
		x.stops("the same in the middle of a connection", x.tcp("red/server", "10.0.2.101").withFlags(flow.TCPAck))
	}},
	{name: "source ranges at a floating IP", only: "IPv4", run: func(x *exchange) {
		f := x.tcp(external, "172.16.0.11")
		x.delivers(f, "red/server")
		x.stops("from outside the ranges", f.from(ip("192.0.2.16")))
		x.stops("the same in the middle of a connection", f.from(ip("192.0.2.16")).withFlags(flow.TCPAck))
		x.stops("from the other tenant's VM with an address of the ranges", x.tcp("blue/client", "172.16.0.11"))
	}},
}
