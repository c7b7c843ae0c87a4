// Package external connects routers to their external network, which is on-link: packets go to its hosts
// and to other routers directly, and only the rest to the upstream router.
package external

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/counted"
	"kvnet/handlers/icmp"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

const name = "external"

// New makes the handler. It has an owner for each router and each of its peers, each floating IP, and each external network.
// Where floating IPs are distributed, routers and networks also have one for each node.
func New() desired.Handler {
	return desired.Handler{Name: name, Each: []desired.Each{
		rule.ForFamilies(router), rule.For(floatingIP), rule.ForFamilies(blocked), rule.ForEach(handlers.PeerNames, peering),
		shared.ForFloatingNodes(routerOnNode), rule.ForSubjects(relayingNodes, relay),
	}}
}

// link is a router on its external network.
type link struct {
	handlers.Site
	// key identifies the network in reg.External, by its uplink and tag. The gateway cannot tell networks apart
	// that have both in common. Their routers share what is learned.
	key       uint32
	rates     model.Rates
	blockList uint32 // 0: the network blocks nothing
}

// linkOf returns the link of a router's site. ok is false if nothing can leave by it; others say why.
func linkOf(db state.View, site handlers.Site) (l link, ok bool) {
	key := icmp.NetworkKey(site.Patch, site.ExternalTag)
	l = link{site, key, ratesOf.Of(db, site.Router), blockLists.Of(db, site.External)}
	return l, site.Router != "" && len(site.Check(handlers.RequireGateway, handlers.RequireMAC, handlers.RequirePatch, handlers.RequireExternalTag)) == 0
}

// writer writes the rules of a link into a set. Its drafts are on the gateway of the link's site.
type writer struct {
	link
	set     *rule.Set
	gateway rule.Draft
	// outgoing are the IP packets that the router sends outside.
	outgoing rule.Draft
	// fromUplink are the frames of the external network as they enter.
	fromUplink rule.Draft
	// network is loaded for the packets from that network, and for those that look for a neighbour there. stale
	// replaces it to select the neighbours with staleTimeout.
	network, stale reg.Value
}

func (l link) writeTo(set *rule.Set) writer {
	gateway := set.On(l.Integration)
	return writer{
		link:       l,
		set:        set,
		gateway:    gateway,
		outgoing:   gateway.About(l.MAC).IP(),
		fromUplink: gateway.InPort(flow.NamedPort(l.Patch)).Tagged(l.ExternalTag),
		network:    reg.External.Is(l.key),
		stale:      reg.External.Is(icmp.StaleKey(l.key)),
	}
}

func router(db state.View, r *model.Router, out *rule.Output) {
	l, ok := linkOf(db, handlers.SiteOf(db, r.Name))
	if !ok || l.External == "" && !l.PeerIP.IsValid() {
		return
	}
	table := handlers.RoutingTableOf(db, r.Name)
	set := out.Owner(db, name, "router", r.Name)
	if db.Family() == model.IPv6 && set.WaitFor(handlers.RequireSNATIP(l.Site)) {
		return
	}
	w := l.writeTo(set)
	w.arrivals()
	if db.Family() == model.IPv6 {
		w.neighbours6(table)
	} else {
		w.neighbours(db, table)
		w.keepOnLink()
		w.shortcutFrom()
	}
	w.length(table)
	w.blocking()
	w.resolution(db.Family())
	w.outputs()
	w.routed(db, r, table)
	w.dropSpoofed(db.Family(), table)
	if r.UsesExternalAddress() && l.SNATIP.IsValid() {
		w.remoteAddress(db, l.SNATIP, l.ExternalMAC, l.Integration)
		w.localAddress(db, l.SNATIP, reenterTracked)
	}
	w.meters()
}

func floatingIP(db state.View, f *model.FloatingIP, out *rule.Output) {
	sites := handlers.FloatingSites(db, f)
	l, ok := linkOf(db, sites[0])
	if !ok || !isInUse(db, f) {
		return
	}
	vm, reenter := db.PortOfFloatingIP(f), reenterTracked
	if vm != nil {
		reenter = reenterStateless
	}
	set := out.Owner(db, name, "fip", f.ID)
	answering := l.writeTo(set)
	answering.remoteAddress(db, f.FloatingIP, l.FloatingMAC(db, f, vm), bridgesOf(sites)...)
	for i, site := range sites {
		there, _ := linkOf(db, site)
		w := there.writeTo(set)
		w.localAddress(db, f.FloatingIP, reenter)
		if i > 0 {
			w.acceptOnlyOwnMAC(f, vm)
		}
		// On the SNAT address, the load balancer's own rules take only packets that show a port.
		if (vm != nil || f.FloatingIP == w.SNATIP) && !w.Secondary && routesExternally.Of(db, w.Router) {
			w.hairpin(f.FloatingIP)
		}
	}
	if vm == nil {
		answering.shortcutTo(f.FloatingIP)
	}
	if d := handlers.DistributionOf(db, f.ID); d.Enabled {
		answering.distributedAddress(db, f.FloatingIP, d, sites)
	}
}

func bridgesOf(sites []handlers.Site) []model.DPID {
	bridges := make([]model.DPID, len(sites))
	for i, s := range sites {
		bridges[i] = s.Integration
	}
	return bridges
}

// On a combined node, the groups of client and member cost a recirculation each. A load balancer's member that
// connects to another router's load balancer would then need seven. But a load balancer's floating IP opens no
// connection, so what goes there is no reply, and skips the lookup for members. A conjunction joins the routers
// of an external network with these addresses, which mean nothing to other routers.
const priorityShortcut = flow.PriorityLBInside + 1

// shortcutID is the id of the conjunction.
func (l link) shortcutID() uint32 { return max(l.key, 1) }

// shortcutTo adds the floating IP of a load balancer to the conjunction.
func (w *writer) shortcutTo(ip netip.Addr) {
	if !w.Combined {
		return
	}
	toBalancer := w.gateway.In(flow.TableGwMembers, priorityShortcut).ToIP(ip)
	if ip == w.SNATIP { // it does open connections, but a SYN is no reply
		toBalancer = toBalancer.Opening()
	}
	toBalancer.Do(flow.Conjunction{ID: w.shortcutID(), Dimension: 2, Of: 2})
}

// shortcutFrom adds the router to the conjunction.
func (w *writer) shortcutFrom() {
	if !w.Combined {
		return
	}
	members := w.gateway.In(flow.TableGwMembers, priorityShortcut).IP()
	members.ToMAC(w.MAC).Do(flow.Conjunction{ID: w.shortcutID(), Dimension: 1, Of: 2})
	skip := members.Conjunction(w.shortcutID())
	skip.Goto(flow.TableGwEntry)
	if w.Zone == 0 {
		return
	}
	// Only the SYN to a forwarded port skips the lookup. Without an entry, the rest of a connection from a served
	// port would be taken for a load balancer's.
	balancers, _ := model.ZonesOfBalancers(w.Zone)
	skip.Priority(priorityShortcut + 1).ToMAC(w.MAC).Opening().After(flow.CT{Commit: true, Zone: balancers}).Goto(flow.TableGwEntry)
}

// These actions pass a packet to an external address of its own gateway. The lookup in the empty zone discards
// its conntrack state. Rules see a source that SNAT has translated only after a recirculation.
var (
	// reenterStateless is for the floating IP of a VM, and recirculates.
	reenterStateless flow.Action = flow.CT{Zone: flow.ZoneEmpty, Table: flow.TableGwReenter}
	// reenterTracked is for addresses whose own rules begin with a recirculation. The clone keeps their
	// translation from a packet that is also reported to the leader.
	reenterTracked flow.Action = flow.Clone{flow.CT{Zone: flow.ZoneEmpty}, flow.Resubmit{Table: flow.TableGwReenter}}
)

// remoteAddress makes an external address of the router a known neighbour on all gateways of its network, except those
// that translate it. So it needs no ARP, also right after a failover. mac is what ARP would answer.
func (w *writer) remoteAddress(db state.View, ip netip.Addr, mac model.MAC, except ...model.DPID) {
	for _, key := range keysOf.Of(db, w.External) {
		remote := gatewaysByKey.On(w.set, networkKey{w.External, key}, except...).Matching(icmp.NextHopIs(key, ip))
		remote.In(flow.TableGwNeighbour, flow.PrioritySpecific).After(act.SetEthDst(mac)).Goto(flow.TableGwExternal)
	}
}

// localAddress writes the rules for an external address on a gateway that translates it. reenter is what that does with
// its own routers' packets for it.
func (w *writer) localAddress(db state.View, ip netip.Addr, reenter flow.Action) {
	if slices.Contains(keysOf.Of(db, w.External), w.key) {
		local := w.gateway.In(flow.TableGwNeighbour, flow.PrioritySpecific).Matching(icmp.NextHopIs(w.key, ip))
		if ip.Is4() {
			w.limitIngress(local).Do(reenter)
			if !handlers.NetworkOf(db, w.External).Prefix().Contains(ip) { // many upstream routers send nothing back
				w.onLink(flow.Host(ip))
			}
		} else { // the upstream router sends it back
			local.Goto(flow.TableGwExternal)
		}
	}
	w.limitArrivals(flow.Host(ip))
	w.unblocked(w.gateway, ip)
	w.learnFromRequests(ip)
	if handlers.IsProtected(db, w.Hostname, ip) { // the nodes would take the router's packets for a node's
		for _, prefix := range handlers.ProtectedPrefixes(db, w.Hostname) {
			w.outgoing.In(flow.TableGwExternal, flow.PriorityException).To(prefix).Drop()
		}
	}
	w.puntExpired(w.gateway.In(flow.TableGwTTL, flow.PrioritySpecific+1).ToIP(ip))
}

// puntExpired punts those of some packets that come from the external network with a TTL that runs out.
func (w *writer) puntExpired(packets rule.Draft) {
	punt := handlers.Punt{Router: w.MAC, Reason: handlers.PuntExpiredOutside}.Actions()
	for _, expired := range packets.If(w.network).Expired() {
		expired.After(punt...).Goto(flow.TableGwMetered)
	}
}

// Counters count the traffic with the external network.
var Counters = []handlers.Counter{
	{Kind: model.KindRouter, Table: flow.TableDrops, As: counted.Blocked, If: func(r flow.Rule) bool { return len(r.Actions) == 0 }},
	{Kind: model.KindRouter, Table: flow.TableGwNextHop, As: counted.Sent, If: func(r flow.Rule) bool { return r.Goto != flow.TableGwMetered }},
	{Kind: model.KindRouter, Table: flow.TableGwEntry, As: counted.Received, If: isInbound},
	{Kind: model.KindFloatingIP, Table: flow.TableGwEntry, As: counted.Received, If: isInbound},
	{Kind: model.KindFloatingIP, Table: flow.TableGwEntry, As: counted.Sent, If: func(r flow.Rule) bool {
		return !r.Match.EthSrc.IsZero() || r.Priority == flow.PriorityLBAnswer
	}},
}

// isInbound reports whether a rule takes packets from the external uplink for an address or prefix of a router.
func isInbound(r flow.Rule) bool { return r.Match.InPort.Name != "" && r.Match.IPDst.IsValid() }
