package loadbalancer

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/southbound/flow"
)

// A member's replies must return by the path of their connection. So its worker records in the conntrack mark how a
// connection to a served port arrives. One that it doesn't know, from before an upgrade or a migration, takes the
// gateway until the client's next packet says otherwise. TCP then takes both paths (unknown.go).

// The marks in the arrival zone. The first two are the values of handlers.RegDirect.
const (
	markGateway  = 0
	markDirect   = 1
	markBalanced = 2 // the client's worker has chosen the member
)

func marked(mark uint32) flow.Masked32 { return flow.Masked32{Value: mark, Mask: allBits} }

// recordArrival commits the mark in handlers.RegDirect.
func (w worker) recordArrival() flow.Action {
	return flow.CT{Commit: true, Zone: w.zones.arrival, MarkFrom: flow.FieldReg3}
}

// memberPorts are the protocols and ports at which members serve, each once.
func (f config) memberPorts() []service {
	out := make([]service, len(f.served))
	for i, x := range f.served {
		if out[i].protocol = x.protocol; !f.allPorts {
			out[i].ports = x.atMembers().ports
		}
	}
	return dedup.List(out)
}

// arrivals are the rules for that on the br-tun of a member's workers.
func (w worker) arrivals(ip netip.Addr) (own []flow.Rule) {
	if !w.routed {
		return nil
	}
	to := flow.Match{Registers: w.segment.Exactly(), EthType: flow.EthTypeIPv4, EthSrc: w.mac, IPDst: flow.Host(ip)}
	from := flow.Match{Registers: w.segment.Exactly(), EthType: flow.EthTypeIPv4, EthDst: w.mac, IPSrc: flow.Host(ip)}
	record := w.recordArrival()
	track := func(narrow func(request, reply *flow.Match)) {
		request, reply := to, from
		narrow(&request, &reply)
		own = append(own,
			flow.Rule{
				Table: flow.TableArrival, Priority: flow.PrioritySpecific, Match: request,
				Actions: []flow.Action{record}, Goto: flow.TableOutput,
			},
			flow.Rule{Table: flow.TableRouteMember, Priority: flow.PrioritySpecific, Match: reply, Actions: []flow.Action{flow.CT{Zone: w.zones.arrival, Table: flow.TableRouteTracked}}})
	}
	// Errors and fragments show no ports, and only conntrack knows their connection.
	track(func(request, reply *flow.Match) { request.IPProto, reply.IPProto = flow.ProtoICMP, flow.ProtoICMP })
	track(func(request, reply *flow.Match) {
		request.Fragment, reply.Fragment = flow.FragmentYes, flow.FragmentYes
	})
	for _, x := range w.memberPorts() {
		if x.protocol == flow.ProtoICMP {
			continue
		}
		track(func(request, reply *flow.Match) {
			request.IPProto, request.TPDst = x.protocol, x.ports
			reply.IPProto, reply.TPSrc = x.protocol, x.ports
		})
		if x.protocol == flow.ProtoTCP { // a connection that the member opens from this port is direct, and its SYN-ACK cannot record that
			syn, rst := from, to
			syn.IPProto, syn.TCPFlags, syn.TPSrc = flow.ProtoTCP, opening, x.ports
			rst.IPProto, rst.TCPFlags, rst.TPDst = flow.ProtoTCP, resetting, x.ports
			own = append(own, w.rule(flow.TableArrival, flow.PrioritySpecific+1, rst, flow.CT{Zone: w.zones.arrival, Table: flow.TableArrivalReset}))
			own = append(own, flow.Rule{
				Table: flow.TableRouteMember, Priority: flow.PriorityException + 1, Match: syn,
				Actions: []flow.Action{handlers.Load(handlers.RegDirect, markDirect), record}, Goto: flow.TableRoute,
			})
		}
	}
	ping, syn := from, from
	ping.IPProto, ping.ICMPType = flow.ProtoICMP, flow.Uint8(icmpEchoRequest)
	syn.IPProto, syn.TCPFlags = flow.ProtoTCP, opening
	for _, m := range []flow.Match{ping, syn} { // what a member begins is no reply
		own = append(own, flow.Rule{Table: flow.TableRouteMember, Priority: flow.PriorityException, Match: m, Goto: flow.TableRoute})
	}
	return own
}
