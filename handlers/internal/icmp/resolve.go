package icmp

import (
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/ndp"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// The switch sends a packet for an unknown next hop to the upstream router, which needs no leader. Many of those do not
// forward it back into the same network. So the leader keeps its copy, and sends that when the next hop responds.

// Each router keeps so many packets for so long. The oldest makes room, so a scan blocks nothing.
const (
	maxUnresolved     = 64
	unresolvedTimeout = 3 * time.Second
)

// arpReplies are the rules that send the controller the responses to a gateway's requests. Package routerarp has
// those for IPv6.
func arpReplies(site handlers.Site) []flow.Rule {
	if site.Patch == "" || site.External == "" {
		return nil
	}
	m := flow.Match{InPort: flow.NamedPort(site.Patch), EthType: flow.EthTypeARP, EthDst: site.ExternalMAC, ARPOp: flow.ARPReply}
	punt := []flow.Action{flow.Meter{ID: flow.MeterIDMin}, handlers.HeadersToController}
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

// isFor reports whether the reply has come from a router's external network.
func (r reply) isFor(db state.View, site handlers.Site) bool {
	uplink := db.SwitchPort(site.Integration, site.Patch)
	return r.sw == site.Integration && uplink != nil && r.inPort == uplink.Number &&
		r.link.VLAN == site.ExternalTag && r.link.Dst == site.ExternalMAC && !r.link.Src.IsMulticast()
}

// unresolved are the packets that wait for their next hop, by router and oldest first.
type unresolved map[string][]waiting

type waiting struct {
	ip      ipPacket
	nextHop netip.Addr
	site    handlers.Site
	since   time.Time
}

// resolve asks the external network for the next hop of a packet. The switch learns from the reply too.
func (u unresolved) resolve(site handlers.Site, p punted, now time.Time) []output {
	if sentToStaleMAC := p.Argument != [4]byte{}; !sentToStaleMAC {
		queue := u[site.Router]
		if len(queue) == maxUnresolved {
			queue = slices.Delete(queue, 0, 1)
		}
		u[site.Router] = append(queue, waiting{p.ip, p.nextHop, site, now})
	}
	source, _ := p.ip.ends()
	if site.SNATIP.IsValid() {
		source = site.SNATIP
	}
	return []output{{toUplink(site), packet.ResolveFrame(site.ExternalMAC, source, p.nextHop)}}
}

// release returns the packets that have waited for a reply, and forgets those that have expired.
func (u unresolved) release(db state.View, r reply, now time.Time) (out []output) {
	for router, queue := range u {
		kept := queue[:0]
		for _, w := range queue {
			switch {
			case now.Sub(w.since) > unresolvedTimeout:
			case w.nextHop != r.ip || !r.isFor(db, w.site):
				kept = append(kept, w)
			case r.link.Src != w.site.PeerMAC: // the upstream router has the packet already
				source, _ := w.ip.ends()
				link := packet.Ethernet{Src: externalMAC(db, w.site, source), Dst: r.link.Src}
				out = append(out, frames(link, toUplink(w.site), w.ip)...)
			}
		}
		clear(queue[len(kept):])
		u[router] = kept
		if len(kept) == 0 {
			delete(u, router)
		}
	}
	return out
}

func toUplink(site handlers.Site) []flow.Action {
	return []flow.Action{handlers.SubjectOf(site.MAC).Load(), flow.Resubmit{Table: flow.TableGwExternal}}
}
