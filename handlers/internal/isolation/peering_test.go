package isolation

import "kvnet/model"

// peerings is about routers that name each other. Only the tenants' public networks have different prefixes.
var peerings = []scenario{
	{name: "peering", with: withPeering, run: func(x *exchange) {
		f := x.tcp("red/public-appliance", "203.0.113.41")
		got := x.delivers(f, "blue/public")
		expect(x, "the source at the peer", got.Src, f.Src)
		expect(x, "the TTL at the peer", got.TTL, f.TTL-1)
		x.delivers(x.response("blue/public", got), "red/public-appliance")
		x.stops("straight to the peer's router", f.toMAC(x.mac("blue")))
		x.stops("from a network that overlaps one of the peer's", x.tcp("red/client", "203.0.113.41"))
		x.stops("from there with a listed source", x.tcp("red/appliance", "203.0.113.41").from(f.Src))
		x.stops("from an address of the receiver's network", f.from(x.ip("203.0.113.44")))
		x.stops("from a VLAN", x.tcp("red/vlan1", "203.0.113.41"), lan)
		x.stops("to an address that no port holds, which is reported", x.tcp("red/public", "203.0.113.99"), leader)
		x.delivers(x.tcp("red/client", "10.0.2.21"), "red/server")
	}},
	{name: "sources behind a peer's static route", with: withPeeringAndRoute, run: func(x *exchange) {
		f := x.tcp("red/public-appliance", "203.0.113.41")
		x.delivers(f, "blue/public")
		x.stops("from a host behind the route", f.from(x.ip("10.9.0.5")))
	}},
	{name: "a peer's address from outside", with: withPeering, run: func(x *exchange) {
		f := x.tcp(external, "203.0.113.41")
		x.delivers(f, "blue/public")
		x.stops("to a routed network", f.from(x.ip("198.51.100.41")))
		if x.family == model.IPv4 {
			f = x.tcp(external, "172.16.0.22")
			x.delivers(f, "blue/remote")
			x.stops("to a floating IP", f.from(ip("198.51.100.41")))
		}
	}},
	{name: "the address of a host behind a VM from outside", with: withPeeringAndRoute, run: func(x *exchange) {
		f := x.tcp(external, "198.51.100.41")
		x.delivers(f, "red/public")
		x.stops("to a routed network", f.from(x.ip("10.9.0.5")))
	}},
	{name: "a peer's address from behind a static route", with: withPeeringAndDefaultRoute, run: func(x *exchange) {
		f := x.tcp("red/vlan-appliance", "198.51.100.41")
		x.delivers(f.from(x.ip("192.0.2.77")), "red/public", lan)
		x.stops("through the gateway", f.from(x.ip("203.0.113.41")), lan)
	}},
	{name: "peering without consent", with: withAnotherKey, run: func(x *exchange) {
		x.delivers(x.tcp("red/public", "192.0.2.9"), external)
		x.stops("to the other router", x.tcp("red/public", "203.0.113.41"))
		x.stops("from the other router", x.tcp("blue/public", "198.51.100.41"))
	}},
}

func withPeering(c *cluster) {
	c.Edit("red", func(r *model.Router) {
		r.Peerings = []model.Peering{{Router: "blue", Key: "4f9c27d1", CIDRs: bothFamilies("203.0.113.0/24", "10.0.1.0/24")}}
	})
	c.Edit("blue", func(r *model.Router) {
		r.Peerings = []model.Peering{{Router: "red", Key: "4f9c27d1", CIDRs: bothFamilies("198.51.100.0/24", "10.0.1.0/24", "10.9.0.0/24")}}
	})
}

func withPeeringAndRoute(c *cluster) {
	withPeering(c)
	behind := bothFamilies("10.9.0.0/24")
	appliance := ip("198.51.100.44")
	c.Edit("red", func(r *model.Router) {
		r.Routes = []model.Route{{Destination: behind[0], Nexthop: appliance}, {Destination: behind[1], Nexthop: in6(appliance)}}
	})
}

func withPeeringAndDefaultRoute(c *cluster) {
	withPeering(c)
	appliance := ip("10.0.3.34")
	c.Edit("red", func(r *model.Router) {
		r.Routes = []model.Route{{Destination: prefix("0.0.0.0/0"), Nexthop: appliance}, {Destination: prefix("::/0"), Nexthop: in6(appliance)}}
	})
}

func withAnotherKey(c *cluster) {
	withPeering(c)
	c.Edit("blue", func(r *model.Router) {
		r.Peerings = []model.Peering{{Router: "red", Key: "another key", CIDRs: r.Peerings[0].CIDRs}}
	})
}
