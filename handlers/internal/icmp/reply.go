package icmp

import (
	"net/netip"

	"github.com/mdlayher/ndp"

	"kvnet/handlers"
	"kvnet/handlers/internal/offload"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// arpReplies are the rules that send the leader and the agent the responses to a gateway's requests. Package routerarp has
// those for IPv6.
func arpReplies(site handlers.Site) []flow.Rule {
	if site.Patch == "" || site.External == "" {
		return nil
	}
	m := flow.Match{InPort: flow.NamedPort(site.Patch), EthType: flow.EthTypeARP, EthDst: site.ExternalMAC, ARPOp: flow.ARPReply}
	punt := []flow.Action{flow.Meter{ID: flow.MeterIDMin}, handlers.HeadersToController, flow.ToControllerID{ID: offload.RoutersID}}
	return []flow.Rule{
		{Table: flow.TableGwEntry, Priority: flow.PriorityARPDefault + 1, Match: m, Goto: flow.TableGwMetered},
		{Table: flow.TableGwMetered, Priority: flow.PriorityGeneral, Match: m, Actions: punt},
	}
}

// reply is an ARP reply or a neighbour advertisement that has reached a gateway.
type reply struct {
	sw     model.DPID
	inPort uint32
	link   packet.Ethernet
	ip     netip.Addr
}

func replyIn(p desired.Packet) (reply, bool) {
	if arp, err := packet.ParseARP(p.Frame); err == nil {
		link := packet.Ethernet{Src: arp.SenderMAC, Dst: model.MAC(p.Frame[:6]), VLAN: arp.VLAN}
		return reply{p.Switch, p.InPort, link, arp.SenderIP}, arp.Op == packet.ARPReply
	}
	d, _ := packet.ParseIP(p.Frame)
	if m, ok := d.ND().(*ndp.NeighborAdvertisement); ok {
		return reply{p.Switch, p.InPort, d.Link, m.TargetAddress}, true
	}
	return reply{}, false
}
