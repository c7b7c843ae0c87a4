package loadbalancer

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Workers route between tunnel networks, but a member's replies to the balancer's clients have to return
// through the gateway. So the member's worker records in the conntrack mark whether a connection to a served
// port arrived directly, and routes only the replies of those. A connection that it doesn't know, from before
// an upgrade or a migration, takes the gateway until the client's next packet says otherwise.

// memberPorts are the protocols and ports at which members serve, each once.
func (f front) memberPorts() []service {
	out := make([]service, len(f.served))
	for i, x := range f.served {
		if out[i].protocol = x.protocol; !f.allPorts {
			out[i].ports = x.atMembers().ports
		}
	}
	return dedup.List(out)
}

// onWorkers are the rules for that on the br-tun of a member's workers. They stay while the router has no
// gateway, or the replies would reach the clients untranslated, and be reset.
func (f front) onWorkers(db state.View, ip netip.Addr) (rules []flow.Rule) {
	if !f.workersReady || !ip.Is4() || !routedOnWorkers.Of(db, routerNetwork{f.router, f.network}) {
		return nil
	}
	p := portOf(db, f.network, ip)
	if p == nil {
		return nil
	}
	segment := handlers.TunnelSegment(handlers.TunnelOf(db, f.network).Segment).Exactly()
	to := flow.Match{Registers: segment, EthType: flow.EthTypeIPv4, EthSrc: f.mac, IPDst: flow.Host(p.IP)}
	from := flow.Match{Registers: segment, EthType: flow.EthTypeIPv4, EthDst: f.mac, IPSrc: flow.Host(p.IP)}
	record := flow.CT{Commit: true, Zone: f.arrivalZone, MarkFrom: flow.FieldReg3}
	var own []flow.Rule
	track := func(narrow func(request, reply *flow.Match)) {
		request, reply := to, from
		narrow(&request, &reply)
		own = append(own,
			flow.Rule{
				Table: flow.TableArrival, Priority: flow.PrioritySpecific, Match: request,
				Actions: []flow.Action{record}, Goto: flow.TableOutput,
			},
			flow.Rule{Table: flow.TableRouteMember, Priority: flow.PrioritySpecific, Match: reply, Actions: []flow.Action{flow.CT{Zone: f.arrivalZone, Table: flow.TableRouteTracked}}})
	}
	// Errors and fragments show no ports, and only conntrack knows their connection.
	track(func(request, reply *flow.Match) { request.IPProto, reply.IPProto = flow.ProtoICMP, flow.ProtoICMP })
	track(func(request, reply *flow.Match) {
		request.Fragment, reply.Fragment = flow.FragmentYes, flow.FragmentYes
	})
	for _, x := range f.memberPorts() {
		if x.protocol == flow.ProtoICMP {
			continue
		}
		track(func(request, reply *flow.Match) {
			request.IPProto, request.TPDst = x.protocol, x.ports
			reply.IPProto, reply.TPSrc = x.protocol, x.ports
		})
		if x.protocol == flow.ProtoTCP { // a connection that the member opens from this port is direct, and its SYN-ACK cannot record that
			syn := from
			syn.IPProto, syn.TCPFlags, syn.TPSrc = flow.ProtoTCP, opening, x.ports
			own = append(own, flow.Rule{
				Table: flow.TableRouteMember, Priority: flow.PriorityException + 1, Match: syn,
				Actions: []flow.Action{handlers.Load(handlers.RegDirect, 1), record}, Goto: flow.TableRoute,
			})
		}
	}
	ping, syn := from, from
	ping.IPProto, ping.ICMPType = flow.ProtoICMP, flow.Uint8(icmpEchoRequest)
	syn.IPProto, syn.TCPFlags = flow.ProtoTCP, opening
	for _, m := range []flow.Match{ping, syn} { // what a member begins is no reply
		own = append(own, flow.Rule{Table: flow.TableRouteMember, Priority: flow.PriorityException, Match: m, Goto: flow.TableRoute})
	}
	var done []model.DPID
	for _, place := range handlers.PlacesOf(db, p) {
		if n := db.Node(place.Worker); n != nil && n.TunnelDPID() != 0 && !slices.Contains(done, n.TunnelDPID()) {
			done, rules = append(done, n.TunnelDPID()), append(rules, handlers.On(n.TunnelDPID(), own...)...)
		}
	}
	return rules
}

type routerNetwork struct{ router, network string }

var routedOnWorkers = state.NewFact(func(db state.View, k routerNetwork) bool {
	return slices.ContainsFunc(handlers.RoutingTableOf(db, k.router).Tunnels(), func(s handlers.Subnet) bool { return s.ID == k.network })
})
