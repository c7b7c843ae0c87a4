package explain

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"kvnet/handlers"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/vmname"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/tap"
	"kvnet/southbound/trace"
	"kvnet/southbound/vswitch"
)

// Sources are what a trace is made from.
type Sources struct {
	DB     state.Snapshot
	Engine *reconcile.Engine
	// Inventory is never called: DB has the interfaces of the hosts.
	Inventory func(context.Context, *model.Node) (vswitch.Inventory, error)
	// Session and Taps are for live traces. Session returns nil for a switch that is not connected.
	Session func(model.DPID) *openflow.Session
	Taps    *tap.Runner
	// BGPPeerings are the sessions of the server that traces.
	BGPPeerings []model.BGPPeering
}

const (
	usualSourcePort = 40000
	maxMembers      = 32 // of a balancer that are traced
)

// Trace traces the first packet of a connection, and its answer. The error is a *model.InvalidError
// if the query names nobody.
func Trace(ctx context.Context, s Sources, q api.TraceQuery) (api.Trace, error) {
	planned := s.waitForRules(ctx)
	out, err := traceQuery(ctx, s, q)
	if err == nil && !planned {
		out.Notes = append(out.Notes, "The leader is still computing the rules of a recent change, so this trace may not show its effect. Trace again in a moment.")
	}
	return out, err
}

// waitForRules reports whether the desired rules include all writes in DB. An edit that concerns many VMs takes a while.
func (s Sources) waitForRules(ctx context.Context) bool {
	const timeout, interval = 3 * time.Second, 5 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for !s.Engine.HasPlanned(s.DB.Revision()) {
		if !pause.For(ctx, interval) {
			return false
		}
	}
	return true
}

func traceQuery(ctx context.Context, s Sources, q api.TraceQuery) (api.Trace, error) {
	if q.Protocol == model.ProtocolUDP {
		q.SourcePort = cmp.Or(q.SourcePort, dhcpClientPorts[q.Port])
	}
	if q.Live { // conntrack may still know an earlier trace
		q.SourcePort = cmp.Or(q.SourcePort, uint16(61000+rand.IntN(4000)))
	}
	chosen := withInterfaces(s.DB, q)
	if namesPlainPort(s.DB, chosen.From) || namesPlainPort(s.DB, chosen.To) {
		return newFabric(ctx, s).tracePlain(chosen)
	}
	from, p, err := resolve(s.DB, chosen)
	if err != nil {
		return api.Trace{}, err
	}
	f := newFabric(ctx, s)
	all := f.exchanges(from, p)
	var out api.Trace
	if q.Live {
		out = f.live(all)
	} else {
		out = f.report(all, worst(all))
	}
	f.answerDHCP(&out, all[0][0])
	why := f.wrongReceiver(q.To, all[0][0])
	if !q.Live || !out.Works { // a real response counts for more than the agent's probe
		why = cmp.Or(why, f.noWayOut(all[0]))
	}
	if why != "" {
		failRequest(&out, ", "+why)
	}
	switch why, named := f.missedPeering(q.To, all[0][0]); {
	case why == "":
		if lost := f.withoutRoute(q.To, all[0][0]); lost != "" && (!q.Live || !out.Works) {
			f.failUnrouted(&out, all[0][0], lost)
		}
	case named || !out.Request.Arrives:
		f.failUnrouted(&out, all[0][0], why)
	default: // a host outside may have that address too
		out.Notes = append(out.Notes, "The packet does not go to a peer: "+why+".")
	}
	out.Notes = append(out.Notes, namesakes(s.DB, q.To, p.Dst, out.Works)...)
	if err := ctx.Err(); err != nil {
		return api.Trace{}, fmt.Errorf("trace %s: %w", p, err)
	}
	return out, nil
}

// failRequest marks a request as failed, and adds the reason to its end.
func failRequest(out *api.Trace, why string) {
	out.Works = false
	out.Request.Arrives = false
	out.Answer = nil
	out.Request.End += why
}

// failUnrouted marks a request as failed because its router has no route to the destination. If the request has come
// as far as the router, that is the first cause, and its end on another route is only a consequence.
func (f *fabric) failUnrouted(out *api.Trace, request leg, why string) {
	end := out.Request.End
	failRequest(out, "; "+why)
	if slices.ContainsFunc(request.path.Steps, func(s trace.Step) bool {
		return f.routes(s.Bridge) || s.Bridge.Name == model.BridgeTunnel && s.Table == flow.TableRouteDestination
	}) {
		out.Request.End = fmt.Sprintf("not routed to the destination: %s; as a result: %s", why, end)
	}
}

// wrongReceiver explains that a request reaches a VM other than the destination that was named, as
// happens when tenants use equal addresses. It returns "" otherwise.
func (f *fabric) wrongReceiver(name string, request leg) string {
	got := f.receiver(request.path).port
	if !request.arrives() || got == nil {
		return ""
	}
	if ports := vmname.Ports(f.DB, name); len(ports) > 0 {
		if !slices.ContainsFunc(ports, func(p *model.Port) bool { return p.MAC == got.MAC }) {
			return fmt.Sprintf("in network %s, not at %s in network %s", got.NetworkID, vmName(ports[0]), ports[0].NetworkID)
		}
	} else if lb := loadBalancerNamed(f.DB, name); lb != nil && lb.NetworkID != got.NetworkID {
		return fmt.Sprintf("in network %s, not at load balancer %s in network %s", got.NetworkID, lb.Name, lb.NetworkID)
	}
	return ""
}

// withoutRoute explains that a request for a named VM or load balancer has only the default route, although its
// tunnel network is not routed to the outside. It returns "" otherwise.
func (f *fabric) withoutRoute(name string, request leg) string {
	if request.sender.network == nil || request.arrives() && f.receiver(request.path).port != nil {
		return ""
	}
	dst := request.packet.Dst
	db := viewOf(f.DB, dst)
	own := routerOf(f.DB.View, request.sender.network.ID)
	target := db.Network(networkOfName(f.DB, name))
	if own == nil || target == nil || !target.Type.IsTunnel() || !target.Prefix().Contains(dst) || slices.Contains(own.Internal, target.ID) {
		return ""
	}
	if own.PeeringFor(dst) != nil || own.EVPN.Lists(dst) || slices.ContainsFunc(own.Routes, func(r model.Route) bool { return r.Destination.Contains(dst) }) {
		return ""
	}
	for r := range db.RoutersByInternal(target.ID) {
		if _, routed := handlers.RoutingTableOf(db, r.Name).RoutedWith(dst); routed {
			return ""
		}
	}
	return fmt.Sprintf("%s is in network %s, to which router %s has neither an interface nor a peering", dst, target.ID, own.Name)
}

// leg is the way of one packet.
type leg struct {
	sender machine
	packet trace.Packet
	path   trace.Path // without steps if the packet comes to no bridge
	// stuck says why it doesn't.
	stuck string
	// astray reports whether the receiver of an answer doesn't expect it.
	astray bool
}

func (l leg) arrives() bool { return l.stuck == "" && l.path.End == trace.Arrived && !l.astray }

// exchange is a request, and its answer if a machine gets the request.
type exchange []leg

func (x exchange) works() bool { return x[len(x)-1].arrives() }

// worst returns the first exchange that doesn't work, or else the first.
func worst(all []exchange) exchange {
	return all[max(0, slices.IndexFunc(all, func(x exchange) bool { return !x.works() }))]
}

// exchanges traces a packet once for each member that a balancer may choose.
func (f *fabric) exchanges(from machine, p trace.Packet) (all []exchange) {
	f.sender = from.port
	for bucket, buckets := 0, 1; bucket < min(buckets, maxMembers); bucket++ {
		t := trace.New(f)
		t.Bucket = bucket
		x := exchange{f.send(t, from, p)}
		// A switch answers pings of a router by itself.
		if got := x[0].path.Packet; x.works() && got.ICMPType == p.ICMPType {
			answer := f.send(t, f.receiver(x[0].path), got.Answer())
			back := answer.path.Packet
			answer.astray = answer.arrives() && (back.Source() != p.Destination() || back.Destination() != p.Source())
			x = append(x, answer)
		}
		if all, buckets = append(all, x), t.Buckets; buckets > maxMembers {
			f.note("The load balancer has %d active members. Only the first %d were traced.", buckets, maxMembers)
		}
	}
	return all
}

// send traces a packet of a machine. Of its copies the one counts that comes nearest to a receiver.
func (f *fabric) send(t *trace.Tracer, from machine, p trace.Packet) leg {
	l := leg{sender: from, packet: p, path: trace.Path{Packet: p}}
	first := f.start(from, p)
	if first.Bridge == nil {
		l.stuck = first.Text
		return l
	}
	l.path = f.withNeighbours(f.nearest(t.Trace(first.Bridge, first.In, first.Packet)))
	return l
}

func (f *fabric) nearest(paths []trace.Path) trace.Path {
	return slices.MaxFunc(paths, func(a, b trace.Path) int {
		return cmp.Or(cmp.Compare(f.nearness(a), f.nearness(b)), cmp.Compare(len(a.Steps), len(b.Steps)))
	})
}

func (f *fabric) nearness(p trace.Path) int {
	switch last := p.Last(); {
	case p.End == trace.Arrived:
		return 3
	case last.Hop != nil && last.Hop.Stray:
		return 1
	case p.End == trace.OtherVLAN && p.Port.MAC.IsZero() && f.behind(last.Bridge, p.Port, p.Packet.EthDst) == nil:
		return 1
	case p.End == trace.Dropped && last.In.Name == flow.PortTunToInt && last.Table == flow.TableClassify: // NORMAL floods there, too
		return 0
	case p.End == trace.Dropped && f.atTarget(last.Bridge, p.Packet.EthDst):
		return 1
	}
	return 2
}

// report puts one of the exchanges into words.
func (f *fabric) report(all []exchange, x exchange) api.Trace {
	out := api.Trace{Works: worst(all).works(), Request: f.way(x[0], x[0].packet)}
	if len(x) > 1 {
		out.Answer = new(f.way(x[1], x[0].packet))
	}
	for _, o := range all {
		switch member := o[0].path.Packet.Dst; {
		case len(all) == 1:
		case o.works():
			f.note("Via member %s: the rules let the packet and its reply pass.", member)
		default:
			f.note("Via member %s: %s.", member, f.end(o[len(o)-1], o[0].packet))
		}
	}
	f.noteNextHop(x[0])
	f.noteLocalNames(x[0])
	for _, p := range []*model.Port{x[0].sender.port, x[0].sender.podOf, f.DB.Port(x[0].path.Packet.EthDst)} {
		if p != nil {
			f.noteForeignInterfaces(p)
		}
	}
	f.noteTrouble(x)
	out.Notes = f.notes
	out.Unreachable = f.unreachableNodes(all...)
	return out
}
