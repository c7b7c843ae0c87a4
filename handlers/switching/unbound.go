package switching

import (
	"hash/fnv"
	"maps"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// unboundInterfaces classify what unbound interfaces send, and deliver to them what may be for an unbound
// port. On br-int an interface takes part in the networks with its tag; in tunnel networks only if it
// names no VM or pod, because then it is somebody else's.
func (b bridge) unboundInterfaces() {
	if b.Learning || len(b.unbound) == 0 {
		return
	}
	var everywhere, anonymous []flow.Action
	byTag := map[uint16][]flow.Action{}
	for _, i := range b.unbound {
		port := flow.NamedPort(i.Name)
		id := subjectOfInterface(i.Name)
		segment := handlers.InterfaceSegment(b.uplinks, i)
		if b.Tenant != 0 {
			segment = handlers.TunnelSegment(b.Tenant)
		}
		b.on.In(flow.TableClassify, flow.PriorityGeneral).InPort(port).After(reg.FromVM.Load(), segment.Load()).Goto(flow.TableClassifyMAC)
		b.on.In(flow.TableInterface, flow.PrioritySpecific).Subject(uint64(id)).Do(act.Output(port))
		deliver := []flow.Action{id.Load(), act.Resubmit(flow.TableInterface)}
		everywhere = append(everywhere, deliver...)
		byTag[i.Tag] = append(byTag[i.Tag], deliver...)
		if i.Anonymous() && i.Tag == 0 {
			anonymous = append(anonymous, deliver...)
		}
	}
	toUnbound := b.on.In(flow.TableUnbound, flow.PrioritySpecific).If(reg.ToUnbound)
	if b.Tenant != 0 {
		toUnbound.Do(everywhere...)
		return
	}
	if len(anonymous) > 0 {
		toUnbound.Registers(handlers.InTunnelNetwork).Do(anonymous...)
	}
	for _, tag := range slices.Sorted(maps.Keys(byTag)) {
		toUnbound.Registers(handlers.InVLAN(tag)).After(untag(tag)...).Do(byTag[tag]...)
	}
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
