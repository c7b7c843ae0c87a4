package loadbalancer

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A client may use one source port for the VIP and for the member itself. After NAT, both connections would have the
// same addresses and ports. So the member's worker commits direct connections to a served port in its NAT zone too, with
// source NAT that has no range. Conntrack then remaps the port of the later connection, and otherwise changes nothing.
// Older userspace datapaths can crash on such an entry, so only the kernel datapath gets these rules.

// remapOnClash commits a direct connection in the NAT zone.
func (w worker) remapOnClash() flow.CT {
	return flow.CT{Commit: true, Zone: w.zones.nat, NAT: flow.NAT{Kind: flow.NATSource}}
}

// kernelBridges returns br-tun and the port's own bridge on those of its workers that have the kernel datapath.
func kernelBridges(db state.View, p *model.Port) (tunnels, own []model.DPID) {
	var places []handlers.Place
	attachments, _ := handlers.Attachments(db, p)
	for _, a := range attachments {
		if hasKernelDatapath.Of(db, a.Worker) {
			places = append(places, handlers.Place{Worker: a.Worker})
			own = append(own, a.DPID)
		}
	}
	return tunnelBridges(db, places), dedup.List(own)
}

// directOnTunnel writes the rules for the clients that workers route, on the br-tun of a member's workers.
func (w worker) directOnTunnel(d rule.Draft, ip netip.Addr) {
	d = d.If(w.segment)
	d.In(flow.TableArrivalSource, priorityDirectSource).If(reg.Arrival.Is(handlers.MarkDirect)).FromMAC(w.mac).ToIP(ip).
		Do(w.remapOnClash(), w.recordArrival())
	w.directReplies(d, ip)
}

// priorityDirectSource is above the prefixes in flow.TableArrivalSource.
var priorityDirectSource = flow.PriorityRoute(129)

// directOnBridge writes the rules for the clients in a member's own network, on its bridge.
func (w worker) directOnBridge(d rule.Draft, ip netip.Addr) {
	d = d.If(w.segment)
	w.trackRequests(d.ToIP(ip), flow.PrioritySpecific+2, func(request rule.Draft) {
		request.Do(w.remapOnClash(), w.recordOnBridge(), act.Resubmit(flow.TableForward))
		// Security groups leave a local client's commit to the member's ingress stage, which may see the remapped port.
		request.In(flow.TableGroupCommit, flow.PriorityException).Do(handlers.CommitAtEgress...)
	})
	w.directReplies(d, ip)
}

// directReplies give the replies of a direct connection the client's own port.
func (w worker) directReplies(d rule.Draft, ip netip.Addr) {
	for i, reply := range w.restoring(d.Mark(handlers.MarkDirect).FromIP(ip), w.zones.nat) {
		reply.Priority(flow.PrioritySpecific + 2 + uint16(i)).Goto(flow.TableRoute)
	}
}
