// Package clusteringress connects a VM to the second switch port of its launcher pod, by which the pod forwards the
// connections of ordinary Kubernetes Services.
//
//	request    0 set the VM's addresses, ct ─▸ 71 rules ─▸ 72 allowed ─▸ 81 output
//	response  15 ct ─▸ 71 rules ─▸ 72 allowed ─▸ 60 restore the pod's addresses, output
//
// In between, packets have handlers.ClusterSubjectOf the port, which only rules with cluster match.
package clusteringress

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/securitygroup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

const name = "clusteringress"

// New makes the handler. It has an owner for each port of a network with clusterIngress.
func New() desired.Handler {
	return desired.Handler{Name: name, Each: []desired.Each{rule.For(port)}}
}

const (
	// These lie above DHCP in flow.TableServices.
	priorityClosed   = flow.PrioritySpecific + 10
	priorityResponse = priorityClosed + 1
	// priorityForged lies above all that bypasses the groups in flow.TableIngress.
	priorityForged = flow.PriorityException + 1
)

func port(db state.View, p *model.Port, out *rule.Output) {
	if n := handlers.NetworkOf(db, p.NetworkID); n == nil || !n.ClusterIngress {
		return
	}
	attachments, _ := handlers.Attachments(db, p)
	ip := handlers.OwnAddress(db, p)
	zone := handlers.ZoneOf(db, p.NetworkID)
	filtered := zone != 0 && db.Policy().Enforced()
	set := out.Owner(db, name, "port", p.Key())
	for _, a := range attachments {
		bridge := set.On(a.DPID)
		reserve(bridge, p.MAC)
		if a.ClusterIngress != "" && !a.Learning && ip.IsValid() && filtered {
			track := append([]flow.Action{handlers.ClusterSubjectOf(p.MAC).Load()}, securitygroup.Track(db, p, zone)...)
			requests(bridge, a, p.MAC, ip, track)
			responses(bridge, a, p.MAC, ip, track)
		}
	}
}

// reserve keeps everybody but the pod from using its prefix with a port.
func reserve(bridge rule.Draft, mac model.MAC) {
	port := bridge.About(mac)
	port.In(flow.TableServices, priorityClosed).To(model.ClusterIngressPrefix).Drop()
	port.In(flow.TableIngress, priorityForged).From(model.ClusterIngressPrefix).Drop()
}

func requests(bridge rule.Draft, a handlers.Attachment, mac model.MAC, ip netip.Addr, track []flow.Action) {
	fromPod := bridge.InPort(flow.NamedPort(a.ClusterIngress)).Tagged(0).FromIP(model.ClusterIngressSource).ToIP(model.ClusterIngressTarget)
	toVM := append([]flow.Action{
		act.SetEthSrc(model.ResponderMAC), act.SetEthDst(mac), act.SetIPDst(ip), a.Segment.Load(), reg.Ingress.Load(),
	}, track...)
	for _, protocol := range []uint8{flow.ProtoTCP, flow.ProtoUDP} {
		fromPod.In(flow.TableClassify, flow.PrioritySpecific).Protocol(protocol).Do(toVM...)
	}
	bridge.In(flow.TableOutput, flow.PrioritySpecific).Subject(uint64(handlers.ClusterSubjectOf(mac))).
		Do(handlers.SubjectOf(mac).Load(), act.Resubmit(flow.TableOutput))
}

// responses take the VM's packets whatever their destination MAC: a guest sends them to its gateway, unless its lease has
// given it a route on the link.
func responses(bridge rule.Draft, a handlers.Attachment, mac model.MAC, ip netip.Addr, track []flow.Action) {
	fromVM := bridge.About(mac)
	resolvePod := handlers.ARPResponder{From: fromVM.Match(), IP: model.ClusterIngressSource, MAC: model.ResponderMAC}
	bridge.Add(handlers.InSegment(a.Segment, resolvePod.Rule()))
	fromVM.In(flow.TableServices, priorityResponse).FromIP(ip).ToIP(model.ClusterIngressSource).Do(track...)

	allowed := bridge.In(flow.TableForward, flow.PriorityException).Subject(uint64(handlers.ClusterSubjectOf(mac))).IP()
	toPodMAC := act.SetEthDst(model.ResponderMAC)
	toPod := act.Output(flow.NamedPort(a.ClusterIngress))
	allowed.Do(toPodMAC, act.SetIPSrc(model.ClusterIngressTarget), toPod)
	// The userspace datapath corrupts a later fragment when a rule changes its address, so the pod does that.
	// The kernel has reassembled the datagram by now.
	allowed.Above().ToIP(model.ClusterIngressSource).Fragment(flow.FragmentLater).Do(toPodMAC, toPod)
}
