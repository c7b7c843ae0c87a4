package icmp

import (
	"net/netip"

	"github.com/mdlayher/ndp"

	"kvnet/handlers"
	"kvnet/handlers/internal/offload"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// arpReplies sends the leader and the agent the responses to a gateway's requests. Package routerarp has the rules for IPv6.
func arpReplies(gateway rule.Draft, site handlers.Site) {
	if site.Patch == "" || site.External == "" {
		return
	}
	replies := gateway.InPort(flow.NamedPort(site.Patch)).ToMAC(site.ExternalMAC).ARP(flow.ARPReply)
	replies.In(flow.TableGwEntry, flow.PriorityARPDefault+1).Goto(flow.TableGwMetered)
	replies.In(flow.TableGwMetered, flow.PriorityGeneral).
		Do(flow.Meter{ID: flow.MeterIDMin}, handlers.HeadersToController, flow.ToControllerID{ID: offload.RoutersID})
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
