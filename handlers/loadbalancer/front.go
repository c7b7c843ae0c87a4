package loadbalancer

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/waitfor"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// config is what a load balancer's rules need on any switch. It has no members, and does not change when the
// router's gateway does, so that a failover recomputes no worker's rules.
type config struct {
	name   string
	family model.Family
	vip    netip.Addr
	served []service
	others []string // protocols that can't be balanced
	group  uint32
	rank   rank
	// clients are the sources that may connect. The zero prefix stands for all.
	clients []netip.Prefix
	// affinity is for how many seconds a client keeps its member; 0: it doesn't.
	affinity uint16
	missing  []*model.Problem

	network string
	tag     uint16       // the VLAN id of the network; 0: it has no tags
	prefix  netip.Prefix // of the network; invalid: not known
	gateIP  netip.Addr   // the gateway address of the network

	router     string
	mac        model.MAC // the router's
	workerZone uint16    // from which the router's zones on workers follow
	// allPorts gives a former member rules for whole protocols, and none for the recovery of connections.
	allPorts bool
}

var configs = state.NewFamilyFact(func(db state.View, name string) config {
	lb := db.LoadBalancer(name)
	if lb == nil {
		return config{}
	}
	f := config{name: name, family: db.Family(), vip: lb.VIP, network: lb.NetworkID, router: routers.Of(db, name), affinity: uint16(lb.SessionAffinity)}
	f.served, f.others = services(lb)
	f.rank = rankOf(db, lb)
	f.clients = slices.DeleteFunc(slices.Clone(lb.SourceRanges), func(p netip.Prefix) bool { return !f.family.Has(p.Addr()) })
	if len(lb.SourceRanges) == 0 || slices.ContainsFunc(f.clients, func(p netip.Prefix) bool { return p.Bits() == 0 }) {
		f.clients = []netip.Prefix{{}}
	}
	if !f.family.Has(lb.VIP) {
		f.missing = append(f.missing, waitfor.Field(model.KindLoadBalancer, name, "vip", "an IPv4 vip on load balancer %s", name))
	}
	tag, missing := handlers.VLANTag(db, lb.NetworkID)
	if missing != nil {
		f.missing = append(f.missing, missing)
	} else {
		n := handlers.NetworkOf(db, lb.NetworkID)
		f.tag, f.prefix, f.gateIP = tag, n.Prefix(), n.GatewayIP
	}
	if st := db.LoadBalancerStatus(name); st != nil {
		if f.group = st.GroupID; f.family == model.IPv6 {
			f.group = model.IPv6Group(f.group)
		}
	}
	if f.group == 0 {
		f.missing = append(f.missing, waitfor.Decision(model.KindLoadBalancer, name, "the leader to assign an OpenFlow group to load balancer %s", name))
	}
	if f.router == "" {
		f.missing = append(f.missing, waitfor.Any(model.KindRouter, "a router attached to network %s", lb.NetworkID))
		return f
	}
	site := handlers.SiteOf(db, f.router)
	f.mac, f.workerZone = site.MAC, site.WorkerZone
	f.missing = append(f.missing, site.Check(handlers.RequireMAC)...)
	return f
})

// front is a balancer on its router's gateway, without its members. The rules exist only if nothing is missing.
type front struct {
	location
	gateway  handlers.Gateway
	zone     uint16 // where the router's balancers track connections
	hairpin  uint16 // the same for connections that return to their network
	delivery handlers.Delivery
	// undelivered says why the router can't send packets to the members yet.
	undelivered *model.Problem
	inKernel    bool // the gateway has the kernel datapath
}

// frontOf returns the front of a balancer.
func frontOf(db state.View, lb string) front { return fronts.Of(db, lb) }

var fronts = state.NewFamilyFact(func(db state.View, name string) (f front) {
	if f.config = configs.Of(db, name); f.router == "" {
		return f
	}
	site := handlers.SiteOf(db, f.router)
	f.gateway = site.Gateway
	f.inKernel = hasKernelDatapath.Of(db, site.Hostname)
	f.missing = slices.Concat(f.missing, site.Check(handlers.RequireZone, handlers.RequireGateway))
	f.zone, f.hairpin = model.ZonesOfBalancers(site.Zone)
	f.sw, f.table, f.meter = site.Integration, flow.TableGwDrop, flow.MeterIDMin+uint32(site.Zone)
	f.unknown = flow.Match{CTState: unknownConnection, EthSrc: f.mac}
	// The reset comes back as if a member had sent it, and so with the tag of its network.
	f.beforeRefusal = handlers.PushTag(f.tag)
	f.delivery, f.undelivered = site.DeliveryIn(db, f.network)
	return f
})

var hasKernelDatapath = state.NewFact(func(db state.View, node string) bool {
	st := db.NodeStatus(node)
	return st != nil && st.KernelDatapath
})

// wait is what members and floating IPs wait for if the balancer lacks something; what
// that is, is told once, by the balancer's own owner.
func (f front) wait() []*model.Problem {
	if len(f.missing) == 0 {
		return nil
	}
	return []*model.Problem{waitfor.Ready(model.KindLoadBalancer, f.name, "load balancer %s to be ready", f.name)}
}

// routers are the routers that serve balancers: of those that have a balancer's network
// as an internal network, the first by name; empty: none.
var routers = state.NewFamilyFact(func(db state.View, name string) (first string) {
	lb := db.LoadBalancer(name)
	if lb == nil || lb.NetworkID == "" {
		return ""
	}
	for r := range db.RoutersByInternal(lb.NetworkID) {
		if first == "" || r.Name < first {
			first = r.Name
		}
	}
	return first
})

// inside is what a router has inside.
type inside struct {
	tags     []uint16 // the VLAN ids of its networks
	untagged bool     // packets of some carry none
	prefixes []netip.Prefix
}

var insides = state.NewFamilyFact(func(db state.View, router string) (in inside) {
	r := db.Router(router)
	if r == nil {
		return in
	}
	in.tags, in.untagged = handlers.Tags(db, r.Internal...)
	for _, id := range r.Internal {
		if n := handlers.NetworkOf(db, id); n != nil {
			if p := n.Prefix(); db.Family().Has(p.Addr()) && p.Bits() > 0 {
				in.prefixes = append(in.prefixes, p)
			}
		}
	}
	in.prefixes = dedup.List(in.prefixes)
	return in
})

// fromNetworks are the rules for packets to the router that match m, from each of its
// networks. They lose their tag, and come from the router then. A tag can be removed only by a
// rule that matches it (row S-3 of docs/develop/deviations.md): each VLAN has a rule, and that for all
// other networks is for untagged packets.
func (f front) fromNetworks(db state.View, priority uint16, m flow.Match, actions ...flow.Action) (rules []flow.Rule) {
	m.EthDst = f.mac
	in := insides.Of(db, f.router)
	for _, id := range in.tags {
		rules = append(rules, f.untagged(priority, m, id, f.fromRouter(actions...)...))
	}
	if in.untagged {
		rules = append(rules, f.untagged(priority, m, 0, f.fromRouter(actions...)...))
	}
	return rules
}

// untagged is a rule in the first table of routers for packets with a tag, which it takes away,
// or for those without one.
func (f front) untagged(priority uint16, m flow.Match, tag uint16, actions ...flow.Action) flow.Rule {
	m.VLAN = flow.NoVLAN
	if tag != 0 {
		m.VLAN = flow.VLANID(tag)
		actions = append([]flow.Action{flow.PopVLAN{}}, actions...)
	}
	return f.rule(flow.TableGwEntry, priority, m, actions...)
}

// fromRouter are actions for a packet that comes from the router now, and may return to the port
// that it came in by.
func (f front) fromRouter(actions ...flow.Action) []flow.Action {
	return append([]flow.Action{flow.SetMAC{Field: flow.FieldEthSrc, MAC: f.mac}, flow.FromNowhere}, actions...)
}

// track looks up the connection of a packet to the balancer. If it is known, the packet comes
// out with the address of its member.
func (f front) track() flow.Action {
	return flow.CT{Zone: f.zone, Table: flow.TableFlowService, NAT: flow.NAT{Kind: flow.NATKnown}}
}

// entering returns the actions that track a packet for the VIP, and the rules that they need. The length of IPv6 is
// checked first, so that "packet too big" needs no translation: the userspace conntrack would corrupt it.
func (f front) entering(db state.View) (actions []flow.Action, rules []flow.Rule) {
	s := narrowSubnets.Of(db, f.name)
	if s.MTU == 0 {
		return []flow.Action{f.track()}, nil
	}
	fits := flow.Match{Registers: handlers.RouterFlag(handlers.FlagTooLarge, false), EthSrc: f.mac, IPDst: flow.Host(f.vip)}
	return []flow.Action{handlers.SkipLengthCheck, s.CheckLength(handlers.RegRouterFlags), flow.Resubmit{Table: flow.TableGwLength}},
		[]flow.Rule{f.rule(flow.TableGwLength, flow.PriorityLB, fits, f.track())}
}

// narrowSubnets has the network of a load balancer's IPv6 VIP, if its router has another with a larger MTU.
var narrowSubnets = state.NewFamilyFact(func(db state.View, name string) handlers.Subnet {
	if c := configs.Of(db, name); c.family == model.IPv6 {
		table := handlers.RoutingTableOf(db, c.router)
		if s, ok := table.SubnetWith(c.vip); ok && s.ID == c.network && table.Narrows(s) {
			return s
		}
	}
	return handlers.Subnet{}
})
