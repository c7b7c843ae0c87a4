package loadbalancer

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/southbound/flow"
)

// A client whose connection has no member gets a reset, so that it needn't wait for its time-out. Only
// kvnet can make one: these rules bring it the client's packet (package asker).

// refuse is the way for a connection that no member can take.
func (l location) refuse() (way []flow.Action, table uint8) {
	return append(slices.Clip(l.beforeRefusal), flow.Load{Field: balancerRegister, Value: toNobody}), flow.TableGwMetered
}

// refused is Lb-X: it hands to kvnet what has nobody.
func (l location) refused() flow.Rule {
	return l.rule(flow.TableGwMetered, flow.PriorityLB, flow.Match{EthSrc: l.mac, Registers: flow.Register(handlers.RegBalancer, toNobody)}, flow.Meter{ID: l.meter}, handlers.HeadersToController)
}

// gone are Lb-Y: packets of known connections to a member that is gone. Answers to the VM's own
// connections have a translated destination too, so only the ports that the balancer serves count.
func (f front) gone(ip netip.Addr) (rules []flow.Rule) {
	way, table := f.refuse()
	for _, x := range f.memberPorts() {
		m := flow.Match{
			CTState: flow.Masked32{Value: flow.CTTrk | flow.CTDNAT, Mask: flow.CTTrk | flow.CTDNAT}, EthSrc: f.mac, IPDst: flow.Host(ip),
			EthType: flow.EthTypeIPv4, IPProto: flow.ProtoTCP, TPDst: x.ports, TCPFlags: flow.Masked16{Mask: flow.TCPRst},
		}
		if m.TPDst != flow.ExactPort(m.TPDst.Value) { // a range may hold the VM's own source ports
			m.CTState.Mask |= flow.CTRpl
		}
		if x.protocol == flow.ProtoTCP {
			r := f.rule(flow.TableGwDrop, flow.PriorityLBGone, m, way...)
			r.Goto = table
			rules = append(rules, r)
		}
	}
	return rules
}
