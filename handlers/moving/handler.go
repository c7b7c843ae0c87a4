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

// place computes the rules for the migration targets of a port.
func place(db state.View, st *model.PortStatus, give handlers.Give) {
	if len(st.Targets) == 0 {
		return
	}
	p := db.PortByKey(st.Key())
	if p == nil || p.Created != st.Life {
		return
	}
	var set flow.Set
	attachments, _ := handlers.Attachments(db, p)
	for _, a := range attachments {
		if a.Target {
			set.Rules = append(set.Rules, target(a, p.MAC)...)
		}
	}
	give(handlers.OwnerOf(Name, "port", st.Key()), set, nil)
}

// target are the rules for an interface that a VM may migrate to. The kernel of the new pod sends IPv6
// neighbour discovery with the VM's MAC long before the VM runs, and physical switches would learn from it.
//
// The hypervisor sends RARP when the VM runs. The switch starts to deliver to the interface at once, without
// the controller, which then stores the new binding. What was learned goes with these rules.
func target(a handlers.Attachment, mac model.MAC) []flow.Rule {
	in, subject := flow.NamedPort(a.Interface), handlers.SubjectOf(mac)
	rarp := flow.Match{InPort: in, EthType: flow.EthTypeRARP, EthSrc: mac}
	return []flow.Rule{
		{Switch: a.DPID, Table: flow.TableClassify, Priority: flow.PriorityMovingDrop, Match: flow.Match{InPort: in, EthType: flow.EthTypeIPv6}},
		{
			Switch: a.DPID, Table: flow.TableServices, Priority: flow.PrioritySpecific, Match: subject.Match(rarp),
			// The frame leaves first: a meter that refuses it ends what follows.
			Actions: []flow.Action{flow.LearnPort{Table: flow.TableMigrated, Cookie: max(uint64(subject), 1), ByMetadata: true}, flow.Clone{flow.Resubmit{Table: flow.TableEgress}}},
			Goto:    flow.TableMetered,
		},
		handlers.ToController(a.DPID, mac, rarp),
	}
}
