package switching

import (
	"hash/fnv"
	"maps"
	"slices"

	"kvnet/handlers"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// unboundInterfaces classify what unbound interfaces send, and deliver to them what may be for an unbound
// port. On br-int an interface takes part in the networks with its tag; in tunnel networks only if it
// names no VM or pod, because then it is somebody else's.
func (b bridge) unboundInterfaces() (rules []flow.Rule) {
	if b.Learning {
		return nil
	}
	var everywhere, anonymous []flow.Action
	byTag := map[uint16][]flow.Action{}
	for _, i := range b.unbound {
		port, id := flow.NamedPort(i.Name), subjectOfInterface(i.Name)
		segment := handlers.InterfaceSegment(b.uplinks, i)
		if b.Tenant != 0 {
			segment = handlers.TunnelSegment(b.Tenant)
		}
		rules = append(rules,
			flow.Rule{
				Table: flow.TableClassify, Priority: flow.PriorityGeneral, Match: flow.Match{InPort: port},
				Actions: []flow.Action{handlers.Load(handlers.RegOrigin, handlers.OriginVM), segment.Load()}, Goto: flow.TableClassifyMAC,
			},
			flow.Rule{Table: flow.TableInterface, Priority: flow.PrioritySpecific, Match: id.Match(flow.Match{}), Actions: []flow.Action{flow.Output{Port: port}}})
		deliver := []flow.Action{id.Load(), flow.Resubmit{Table: flow.TableInterface}}
		everywhere, byTag[i.Tag] = append(everywhere, deliver...), append(byTag[i.Tag], deliver...)
		if i.Anonymous() && i.Tag == 0 {
			anonymous = append(anonymous, deliver...)
		}
	}
	list := func(m flow.Registers, actions []flow.Action) {
		if len(actions) > 0 {
			rules = append(rules, flow.Rule{
				Table: flow.TableUnbound, Priority: flow.PrioritySpecific, Match: flow.Match{Registers: m.And(handlers.RegUnbound, 1, 1<<32-1)}, Actions: actions,
			})
		}
	}
	if b.Tenant != 0 {
		list(flow.Registers{}, everywhere)
		return rules
	}
	list(handlers.InTunnelNetwork, anonymous)
	for _, tag := range slices.Sorted(maps.Keys(byTag)) {
		list(handlers.InVLAN(tag), append(untag(tag), byTag[tag]...))
	}
	return rules
}

// subjectOfInterface identifies an interface in flow.TableInterface.
func subjectOfInterface(name string) handlers.Subject {
	h := fnv.New64a()
	h.Write([]byte(name))
	return handlers.Subject(h.Sum64())
}

// learnCookies change with the unbound interfaces of a bridge. So the switch forgets where its unbound ports
// are when one may have moved to another interface without a word.
var learnCookies = state.NewFact(func(db state.View, s handlers.Switch) uint64 {
	h := fnv.New32a()
	for _, i := range handlers.UnboundInterfacesOf(db, s) {
		h.Write([]byte(i.Name + "/"))
	}
	return 1<<32 | uint64(h.Sum32())
})
