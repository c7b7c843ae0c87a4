package moving

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = "moving"

// New makes the handler. It has an owner for each port whose VM is plugged in on two workers.
func New() handlers.Handler {
	return handlers.Handler{Name: Name, Each: []handlers.Each{handlers.For(place)}}
}

// place computes the rules for the interfaces that the VM of a port doesn't speak from yet.
func place(db state.View, st *model.PortStatus, give handlers.Give) {
	if p := db.PortByKey(st.Key()); p == nil || p.Created != st.Life {
		return
	}
	var set flow.Set
	for _, x := range st.Targets {
		if bridge := handlers.BridgeOf(db, x.DeviceID, st.NetworkID); bridge != 0 {
			set.Rules = append(set.Rules, closed(bridge, x.Interface, st.MAC)...)
			if handlers.TunnelOf(db, st.NetworkID) != (handlers.Tunnel{}) {
				set.Rules = append(set.Rules, early(bridge, x.Interface, st.MAC))
			}
		}
	}
	give(handlers.OwnerOf(Name, "port", st.Key()), set, nil)
}

// rarpLen is how much of a RARP packet the controller gets: all of it.
const rarpLen = 0xffff

// closed are Mov-R and Mov-D. The kernel of the pod that the VM moves to speaks with the VM's MAC
// long before the VM does, to find neighbours by IPv6. If that came in, all switches would send
// there.
//
// The hypervisor sends RARP when the VM runs. Switches outside learn from it where the VM is, and
// the controller ends the move.
func closed(bridge model.DPID, intf string, mac model.MAC) []flow.Rule {
	in := flow.NamedPort(intf)
	return []flow.Rule{
		{
			Switch: bridge, Table: flow.TableStatInbound, Priority: flow.PriorityMovingRARP,
			Match:   flow.Match{InPort: in, EthType: flow.EthTypeRARP, EthSrc: mac},
			Actions: []flow.Action{flow.Output{Port: flow.Controller, MaxLen: rarpLen}, flow.Output{Port: flow.Normal}},
		},
		{Switch: bridge, Table: flow.TableStatInbound, Priority: flow.PriorityMovingDrop, Match: flow.Match{InPort: in, EthType: flow.EthTypeIPv6}},
	}
}

// early is Mov-T, for tunnel networks: what is for the VM goes to both of its places. NORMAL
// doesn't know this one yet, and would send it back through the tunnel, too.
func early(bridge model.DPID, intf string, mac model.MAC) flow.Rule {
	return flow.Rule{
		Switch: bridge, Table: flow.TableTenantForwarding, Priority: flow.PriorityMovingArrival,
		Match: flow.Match{EthDst: mac}, Actions: []flow.Action{flow.Output{Port: flow.NamedPort(intf)}},
	}
}
