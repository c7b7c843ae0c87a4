package icmp

import (
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/ndp"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/offload"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// The switch sends a packet for an unknown next hop to the upstream router, which is the only path to a host behind port
// isolation. Many of those routers do not forward it back into the same network. So the resolver keeps its copy, and
// sends that when the next hop responds.

const (
	// Each router keeps so many packets for so long. The oldest makes room.
	maxUnresolved     = 64
	unresolvedTimeout = 3 * time.Second

	// requestInterval is the least time between two requests for a next hop (RFC 1122, 2.3.2.1).
	requestInterval = time.Second
	// cacheLag is how long cached flows may go on punting after the switch has learned a reply.
	cacheLag = time.Second

	// After so many packets without a reply, the punts for a next hop are suppressed. They would use up the router's meter.
	suppressAfter = 32
	suppressFor   = 10 * time.Second

	// maxNextHops bounds a gateway whose switch refuses meters. Those allow a router about 400.
	maxNextHops = 1 << 16
)

// resolver finds the MACs of a gateway's next hops. The switch learns them from the replies, and is the cache.
type resolver struct {
	hops    map[hopKey]*hop
	waiting map[model.MAC][]waiting // by router, oldest first
}

type hopKey struct {
	network uint32
	ip      netip.Addr
}

type hop struct {
	// The last packet's router sends the requests. If it leaves the gateway, no rule forwards them.
	router, gatewayMAC model.MAC
	source             netip.Addr

	mac                                  model.MAC // of the last reply
	used, requested, replied, suppressed time.Time
	unanswered                           int // packets since the last reply or suppression
}

type waiting struct {
	punted
	since time.Time
}

func (p punted) hopKey() hopKey { return hopKey{p.Network, p.nextHop} }

// resolve takes a packet whose next hop is unknown or stale.
func (r *resolver) resolve(p punted, now time.Time) (out offload.Reaction) {
	h := r.use(p, now)
	if h == nil {
		return out
	}
	sentToStaleMAC := p.Argument != [4]byte{}
	if now.Sub(h.replied) < cacheLag {
		if !sentToStaleMAC {
			out.Outputs = toNextHop(p, h.mac)
		}
		return out
	}
	if !sentToStaleMAC {
		r.keep(p, now)
	}
	out.Outputs = h.request(p.nextHop, now)
	h.unanswered++
	if h.unanswered >= suppressAfter && now.Sub(h.suppressed) > cacheLag {
		h.unanswered = 0
		h.suppressed = now
		out.Rules = []flow.TemporaryRule{suppression(p)}
	}
	return out
}

// use returns the next hop of a packet, or nil if there is no room for it.
func (r *resolver) use(p punted, now time.Time) *hop {
	if r.hops == nil {
		r.hops = map[hopKey]*hop{}
		r.waiting = map[model.MAC][]waiting{}
	}
	h := r.hops[p.hopKey()]
	if h == nil {
		if len(r.hops) >= maxNextHops {
			return nil
		}
		h = &hop{}
		r.hops[p.hopKey()] = h
	}
	h.used = now
	h.router = p.Router
	h.gatewayMAC = p.ExternalMAC
	h.source = p.ExternalIP
	if !p.ip.family().Has(h.source) {
		h.source, _ = p.ip.ends()
	}
	return h
}

func (r *resolver) keep(p punted, now time.Time) {
	queue := r.waiting[p.Router]
	if len(queue) == maxUnresolved {
		queue = slices.Delete(queue, 0, 1)
	}
	r.waiting[p.Router] = append(queue, waiting{p, now})
}

// request returns an ARP request or a neighbour solicitation, unless the last one is too recent.
func (h *hop) request(ip netip.Addr, now time.Time) []output {
	if now.Sub(h.requested) < requestInterval {
		return nil
	}
	h.requested = now
	return []output{{Actions: toUplink(h.router), Frame: packet.ResolveFrame(h.gatewayMAC, h.source, ip)}}
}

// learn takes a reply from the external network with a key, and returns the packets that have waited for it.
func (r *resolver) learn(network uint32, from reply, now time.Time) (out []output) {
	key := hopKey{network, from.ip}
	h := r.hops[key]
	if h == nil || from.link.Dst != h.gatewayMAC || from.link.Src.IsMulticast() {
		return nil
	}
	h.mac = from.link.Src
	h.replied = now
	h.suppressed = time.Time{}
	h.unanswered = 0
	for _, w := range r.take(func(w waiting) bool { return w.hopKey() == key }) {
		if now.Sub(w.since) <= unresolvedTimeout {
			out = append(out, toNextHop(w.punted, h.mac)...)
		}
	}
	return out
}

// take removes some of the waiting packets, and returns them.
func (r *resolver) take(selects func(waiting) bool) (taken []waiting) {
	for router, queue := range r.waiting {
		for _, w := range queue {
			if selects(w) {
				taken = append(taken, w)
			}
		}
		r.waiting[router] = slices.DeleteFunc(queue, selects)
		if len(r.waiting[router]) == 0 {
			delete(r.waiting, router)
		}
	}
	return taken
}

// tick forgets what has expired. It repeats the requests for suppressed next hops, and for those whose packets may still wait.
func (r *resolver) tick(now time.Time) (out []output) {
	r.take(func(w waiting) bool { return now.Sub(w.since) > unresolvedTimeout })
	for key, h := range r.hops {
		switch {
		case now.Sub(h.suppressed) < suppressFor, h.unanswered > 0 && now.Sub(h.used) < unresolvedTimeout:
			out = append(out, h.request(key.ip, now)...)
		case now.Sub(h.used) > unresolvedTimeout:
			delete(r.hops, key)
		}
	}
	return out
}

// suppression is the rule that lets the packets for a next hop pass as resolved, to its stale MAC or else to the
// upstream router. What the switch learns from a reply has a higher priority.
func suppression(p punted) flow.TemporaryRule {
	return flow.TemporaryRule{Timeout: uint16(suppressFor / time.Second), Rule: flow.Rule{
		Switch: p.sw, Table: flow.TableGwLearned, Match: NextHopIs(p.Network, p.nextHop),
		Actions: []flow.Action{reg.External.Is(StaleKey(p.Network)).Load(), act.Resubmit(flow.TableGwLearned), reg.Resolved.Load()},
	}}
}

func toNextHop(p punted, mac model.MAC) []output {
	if mac == p.UpstreamMAC { // it has the packet already
		return nil
	}
	return frames(packet.Ethernet{Src: p.sourceMAC, Dst: mac}, toUplink(p.Router), p.ip)
}

func toUplink(router model.MAC) []flow.Action {
	return []flow.Action{handlers.SubjectOf(router).Load(), flow.Resubmit{Table: flow.TableGwExternal}}
}

// arpReplies sends the leader and the agent the responses to a gateway's requests. Package routerarp has the rules for IPv6.
func arpReplies(gateway rule.Draft, site handlers.Site) {
	if site.Patch == "" || site.External == "" {
		return
	}
	replies := gateway.InPort(flow.NamedPort(site.Patch)).ToMAC(site.ExternalMAC).ARP(flow.ARPReply)
	replies.In(flow.TableGwEntry, flow.PriorityARPDefault+1).Goto(flow.TableGwMetered)
	replies.In(flow.TableGwMetered, flow.PriorityGeneral).
		Do(flow.Meter{ID: flow.MeterIDMin}, handlers.HeadersToController, flow.ToControllerID{ID: offload.RoutersID})
}

// reply is an ARP reply or a neighbour advertisement that has reached a gateway.
type reply struct {
	sw     model.DPID
	inPort uint32
	link   packet.Ethernet
	ip     netip.Addr
}

func replyIn(p desired.Packet) (reply, bool) {
	if arp, err := packet.ParseARP(p.Frame); err == nil {
		link := packet.Ethernet{Src: arp.SenderMAC, Dst: model.MAC(p.Frame[:6]), VLAN: arp.VLAN}
		return reply{p.Switch, p.InPort, link, arp.SenderIP}, arp.Op == packet.ARPReply
	}
	d, _ := packet.ParseIP(p.Frame)
	if m, ok := d.ND().(*ndp.NeighborAdvertisement); ok {
		return reply{p.Switch, p.InPort, d.Link, m.TargetAddress}, true
	}
	return reply{}, false
}
