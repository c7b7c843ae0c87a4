package loadbalancer

import (
	"maps"
	"slices"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// After a migration, the member's worker does not know whether an idle TCP connection is direct or balanced. If
// the member sends first, the client gets the segment both ways: directly, and from the VIP through the gateway.
// It acknowledges one copy, which records the path, and resets the other. So a client's reset reaches a served port
// only if its connection is known to arrive by the same path.

var resetting = flow.Masked16{Value: flow.TCPRst, Mask: flow.TCPRst}

// The states of packets whose connection conntrack has seen in both directions, and of all others.
var (
	established    = flow.Masked32{Value: flow.CTTrk, Mask: flow.CTTrk | flow.CTNew | flow.CTInv}
	notEstablished = []flow.Masked32{unknownConnection, {Value: flow.CTTrk | flow.CTInv, Mask: flow.CTTrk | flow.CTInv}}
)

// unknownPath returns the rules for that on br-tun, which all members of a router share.
func (w worker) unknownPath(db state.View) []flow.Rule {
	direct, fromGateway := flow.Register(handlers.RegDirect, handlers.MarkDirect), flow.Register(handlers.RegDirect, handlers.MarkGateway)
	pass := func(m flow.Match) flow.Rule {
		return then(w.rule(flow.TableArrivalReset, flow.PriorityException, m), flow.TableOutput)
	}
	rules := []flow.Rule{
		{Table: flow.TableArrivalReset, Goto: flow.TableOutput},
		w.rule(flow.TableArrivalReset, flow.PrioritySpecific, flow.Match{Registers: direct}),
		pass(flow.Match{Registers: direct, CTMark: marked(handlers.MarkDirect)}),
		pass(flow.Match{Registers: fromGateway, CTState: established, CTMark: marked(handlers.MarkGateway)}),
	}
	// Other senders get no second copy. Their resets may refuse a connection that a member opens, which is not recorded.
	subnets := distinctSubnets.Of(db, w.router)
	for _, id := range slices.Sorted(maps.Keys(subnets)) {
		rules = append(rules, w.rule(flow.TableArrivalReset, flow.PrioritySpecific, flow.Match{EthSrc: w.mac, IPSrc: subnets[id].Prefix}))
		for _, vip := range handlers.VIPsOf(db, id) {
			if subnets[id].Prefix.Contains(vip) {
				rules = append(rules, pass(flow.Match{Registers: fromGateway, EthSrc: w.mac, IPSrc: flow.Host(vip)}))
			}
		}
	}
	toGateway, _ := flow.CloneOf(handlers.ToGateway)
	for _, s := range notEstablished {
		rules = append(rules, then(w.rule(flow.TableRouteTracked, flow.PriorityGeneral, flow.Match{CTState: s, IPProto: flow.ProtoTCP}, toGateway), flow.TableRoute))
	}
	return dedup.By(rules, flow.Rule.Key)
}
