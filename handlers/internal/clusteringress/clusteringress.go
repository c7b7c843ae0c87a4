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
	"kvnet/handlers/securitygroup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const name = "clusteringress"

// New makes the handler. It has an owner for each port of a network with clusterIngress.
func New() handlers.Handler {
	return handlers.Handler{Name: name, Each: []handlers.Each{handlers.For(port)}}
}

const (
	// These lie above DHCP in flow.TableServices.
	priorityClosed   = flow.PrioritySpecific + 10
	priorityResponse = priorityClosed + 1
	// priorityForged lies above all that bypasses the groups in flow.TableIngress.
	priorityForged = flow.PriorityException + 1
)

func port(db state.View, p *model.Port, give handlers.Give) {
	if n := handlers.NetworkOf(db, p.NetworkID); n == nil || !n.ClusterIngress {
		return
	}
	attachments, _ := handlers.Attachments(db, p)
	ip := handlers.OwnAddress(db, p)
	zone := handlers.ZoneOf(db, p.NetworkID)
	filtered := zone != 0 && db.Policy().Enforced()
	var rules []flow.Rule
	for _, a := range attachments {
		rules = handlers.AppendOn(rules, a.DPID, reserved(p.MAC)...)
		if a.ClusterIngress != "" && !a.Learning && ip.IsValid() && filtered {
			track := append([]flow.Action{handlers.ClusterSubjectOf(p.MAC).Load()}, securitygroup.Track(db, p, zone)...)
			rules = handlers.AppendOn(rules, a.DPID, requests(a, p.MAC, ip, track)...)
			rules = handlers.AppendOn(rules, a.DPID, responses(a, p.MAC, ip, track)...)
		}
	}
	give(handlers.OwnerOf(name, "port", p.Key()), flow.Set{Rules: rules}, nil)
}

// reserved keeps everybody but the pod from using its prefix with a port.
func reserved(mac model.MAC) []flow.Rule {
	port := handlers.SubjectOf(mac)
	to := flow.Match{EthType: flow.EthTypeIPv4, IPDst: model.ClusterIngressPrefix}
	from := flow.Match{EthType: flow.EthTypeIPv4, IPSrc: model.ClusterIngressPrefix}
	return []flow.Rule{
		{Table: flow.TableServices, Priority: priorityClosed, Match: port.Match(to)},
		{Table: flow.TableIngress, Priority: priorityForged, Match: port.Match(from)},
	}
}

func requests(a handlers.Attachment, mac model.MAC, ip netip.Addr, track []flow.Action) (rules []flow.Rule) {
	actions := append([]flow.Action{
		flow.SetMAC{Field: flow.FieldEthSrc, MAC: model.ResponderMAC},
		flow.SetMAC{Field: flow.FieldEthDst, MAC: mac},
		flow.SetIP{Field: flow.FieldIPDst, IP: ip},
		a.Segment.Load(),
		handlers.Load(handlers.RegDirection, handlers.DirectionIngress),
	}, track...)
	for _, protocol := range []uint8{flow.ProtoTCP, flow.ProtoUDP} {
		m := flow.Match{
			InPort: flow.NamedPort(a.ClusterIngress), VLAN: flow.NoVLAN, EthType: flow.EthTypeIPv4, IPProto: protocol,
			IPSrc: flow.Host(model.ClusterIngressSource), IPDst: flow.Host(model.ClusterIngressTarget),
		}
		rules = append(rules, flow.Rule{Table: flow.TableClassify, Priority: flow.PrioritySpecific, Match: m, Actions: actions})
	}
	return append(rules, flow.Rule{
		Table: flow.TableOutput, Priority: flow.PrioritySpecific, Match: handlers.ClusterSubjectOf(mac).Match(flow.Match{}),
		Actions: []flow.Action{handlers.SubjectOf(mac).Load(), flow.Resubmit{Table: flow.TableOutput}},
	})
}

// responses take the VM's packets whatever their destination MAC: a guest sends them to its gateway, unless its lease has
// given it a route on the link.
func responses(a handlers.Attachment, mac model.MAC, ip netip.Addr, track []flow.Action) []flow.Rule {
	port := handlers.SubjectOf(mac)
	arp := handlers.ARPResponder{From: port.Match(flow.Match{}), IP: model.ClusterIngressSource, MAC: model.ResponderMAC}
	toPod := flow.Match{EthType: flow.EthTypeIPv4, IPSrc: flow.Host(ip), IPDst: flow.Host(model.ClusterIngressSource)}
	return []flow.Rule{
		handlers.InSegment(a.Segment, arp.Rule()),
		{Table: flow.TableServices, Priority: priorityResponse, Match: port.Match(toPod), Actions: track},
		{
			Table: flow.TableForward, Priority: flow.PriorityException,
			Match: handlers.ClusterSubjectOf(mac).Match(flow.Match{EthType: flow.EthTypeIPv4}),
			Actions: []flow.Action{
				flow.SetMAC{Field: flow.FieldEthDst, MAC: model.ResponderMAC},
				flow.SetIP{Field: flow.FieldIPSrc, IP: model.ClusterIngressTarget},
				flow.Output{Port: flow.NamedPort(a.ClusterIngress)},
			},
		},
		// The userspace datapath corrupts a later fragment when a rule changes its address, so the pod does that.
		// The kernel has reassembled the datagram by now.
		{
			Table: flow.TableForward, Priority: flow.PriorityException + 1,
			Match: handlers.ClusterSubjectOf(mac).Match(flow.Match{EthType: flow.EthTypeIPv4, IPDst: toPod.IPDst, Fragment: flow.FragmentLater}),
			Actions: []flow.Action{
				flow.SetMAC{Field: flow.FieldEthDst, MAC: model.ResponderMAC},
				flow.Output{Port: flow.NamedPort(a.ClusterIngress)},
			},
		},
	}
}
