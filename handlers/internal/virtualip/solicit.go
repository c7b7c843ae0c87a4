package virtualip

import (
	"context"
	"net/netip"
	"time"

	"kvnet/handlers"
	"kvnet/handlers/internal/portlimit"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// A guest may use an IPv6 address, such as a temporary one, without ever advertising it. So a router that has a packet
// for an allowed address without a holder solicits the ports that may hold it. The response is a claim like any other.

// unheld are the rules by which the routers of a port's network report such packets. They still drop them.
func unheld(db state.View, p *model.Port, allowed []netip.Prefix) (rules []flow.Rule) {
	const belowPunts = 49000
	subnet := db.Addressing6(p.NetworkID)
	if !subnet.Served() {
		return nil
	}
	for r := range db.RoutersByInternal(p.NetworkID) {
		site := handlers.SiteOf(db, r.Name)
		if len(site.Check(handlers.RequireGateway, handlers.RequireMAC)) != 0 {
			continue
		}
		punt := handlers.ToController(site.Integration, site.MAC, flow.Match{EthType: flow.EthTypeIPv6})
		punt.Priority = belowPunts
		report := []flow.Action{flow.Clone{handlers.SubjectOf(site.MAC).Load(), flow.Resubmit{Table: flow.TableGwMetered}}}
		for _, a := range allowed {
			if !a.Overlaps(subnet.Prefix) {
				continue
			}
			if a.Bits() < subnet.Prefix.Bits() {
				a = subnet.Prefix
			}
			rules = append(rules, punt, flow.Rule{
				Switch: site.Integration, Table: flow.TableGwDrop, Priority: flow.PriorityRoute(129), // above all routes
				Match: flow.Match{EthType: flow.EthTypeIPv6, EthSrc: site.MAC, IPDst: a}, Actions: report, Goto: flow.TableDrops,
			})
		}
	}
	return rules
}

// Sender does actions with a frame on a switch. It must not block.
type Sender interface {
	PacketThrough(ctx context.Context, sw model.DPID, actions []flow.Action, frame []byte) error
}

// Each router may solicit so many ports, whatever somebody scans.
const solicitationsPerSecond, solicitationsAtOnce = 200, 1000

// search is a packet that a router could not deliver.
type search struct {
	sw     model.DPID
	router model.MAC
	ip     netip.Addr
}

// Solicit asks for the holders of addresses until ctx ends.
func (l *Listener) Solicit(ctx context.Context, sender Sender) error {
	limits := portlimit.New(solicitationsPerSecond, solicitationsAtOnce)
	for {
		select {
		case s := <-l.searches:
			l.solicit(ctx, sender, limits, s)
		case <-ctx.Done():
			return nil
		}
	}
}

func (l *Listener) solicit(ctx context.Context, sender Sender, limits *portlimit.Limits, s search) {
	snap := l.db.Snapshot()
	db := snap.In(model.IPv6).CacheFacts()
	r := db.RouterByMAC(s.router)
	if r == nil {
		return
	}
	site := handlers.SiteOf(db, r.Name)
	subnet, ok := handlers.RoutingTableOf(db, r.Name).SubnetWith(s.ip)
	if !ok || site.Integration != s.sw || db.HolderOfAddress(subnet.ID, s.ip) != nil {
		return
	}
	frame := packet.ResolveFrame(site.MAC, subnet.Gateway, s.ip)
	for p := range db.PortsWithOtherAddresses(subnet.ID) {
		if len(decide.Announced(snap, p.MAC, s.ip)) == 0 {
			continue
		}
		if !limits.Allow(s.sw, uint32(site.WorkerZone), time.Now()) { // that number is the router's alone
			return
		}
		attachments, _ := handlers.Attachments(db, p)
		for _, a := range attachments {
			actions := []flow.Action{handlers.SubjectOf(p.MAC).Load(), a.Segment.Load()}
			if len(p.AllowedMACs) == 0 { // otherwise it stays a multicast, which reaches the machines inside the VM too
				actions = append(actions, flow.SetMAC{Field: flow.FieldEthDst, MAC: p.MAC})
			}
			if a.Learning {
				actions = append(actions, handlers.PushTag(a.Segment.Tag())...)
			}
			if err := sender.PacketThrough(ctx, a.DPID, append(actions, flow.Resubmit{Table: flow.TableOutput}), frame); err != nil {
				l.log.Debug("a neighbour solicitation was not sent", "port", p.MAC, "switch", a.DPID, "error", err) // the next packet repeats it
			}
		}
	}
}
