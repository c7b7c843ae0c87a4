package icmp

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"kvnet/handlers"
	"kvnet/handlers/internal/offload"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// Sender does actions with a frame on a switch. It must not block.
type Sender interface {
	PacketThrough(ctx context.Context, sw model.DPID, actions []flow.Action, frame []byte) error
	// PacketFrom does so as if the frame had arrived on a port.
	PacketFrom(ctx context.Context, sw model.DPID, inPort uint32, actions []flow.Action, frame []byte) error
}

// queueLen bounds the packets that wait. The switches meter each router's share.
const queueLen = 512

const tickInterval = 500 * time.Millisecond

// Service handles the packets that routers hand to the leader, while Run runs.
type Service struct {
	// AddTemporary, if set, adds a rule to its switch. It must not block.
	AddTemporary func(context.Context, flow.TemporaryRule) error

	db       *state.DB
	sender   Sender
	log      *slog.Logger
	queue    chan punted
	replies  chan reply
	failures rate.Sometimes
	gateways map[model.DPID]*forwarder // of Run
}

// NewService makes a Service.
func NewService(db *state.DB, s Sender, log *slog.Logger) *Service {
	return &Service{
		db: db, sender: s, log: log, queue: make(chan punted, queueLen), replies: make(chan reply, queueLen),
		failures: rate.Sometimes{Interval: 10 * time.Second}, gateways: map[model.DPID]*forwarder{},
	}
}

// HandlePacket takes a packet that a rule has sent. It never blocks, and its frame is not used afterwards.
func (s *Service) HandlePacket(in desired.Packet) {
	if p, ok := puntedIn(in); ok {
		p.ip = slices.Clone(p.ip)
		select {
		case s.queue <- p:
		default:
		}
	} else if r, ok := replyIn(in); ok {
		select {
		case s.replies <- r:
		default:
		}
	}
}

// Run works until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	var tick <-chan time.Time
	for {
		select {
		case p := <-s.queue:
			r := s.handle(s.db.Snapshot().View, p, time.Now())
			s.send(ctx, p.sw, r.Outputs)
			s.add(ctx, r.Rules)
		case r := <-s.replies:
			s.send(ctx, r.sw, s.handleReply(s.db.Snapshot().View, r, time.Now()))
		case <-tick:
			tick = nil
			for sw, f := range s.gateways {
				s.send(ctx, sw, f.tick(time.Now()))
				if f.idle() {
					delete(s.gateways, sw)
				}
			}
		case <-ctx.Done():
			return nil
		}
		if tick == nil && len(s.gateways) > 0 {
			tick = time.After(tickInterval)
		}
	}
}

func (s *Service) send(ctx context.Context, sw model.DPID, outputs []output) {
	for _, out := range outputs {
		if err := s.sendOne(ctx, sw, out); err != nil {
			s.failures.Do(func() { s.log.Warn("a router's packet was not sent", "switch", sw, "error", err) })
		}
	}
}

func (s *Service) sendOne(ctx context.Context, sw model.DPID, out output) error {
	if out.InPort != 0 {
		return s.sender.PacketFrom(ctx, sw, out.InPort, out.Actions, out.Frame)
	}
	return s.sender.PacketThrough(ctx, sw, out.Actions, out.Frame)
}

func (s *Service) add(ctx context.Context, rules []flow.TemporaryRule) {
	if s.AddTemporary == nil {
		return
	}
	for _, r := range rules {
		if err := s.AddTemporary(ctx, r); err != nil {
			s.failures.Do(func() {
				s.log.Warn("the rule for an unresponsive next hop was not added", "switch", r.Rule.Switch, "error", err)
			})
		}
	}
}

// handleReply returns the packets that have waited for a reply.
func (s *Service) handleReply(db state.View, r reply, now time.Time) []output {
	f := s.gateways[r.sw]
	if f == nil {
		return nil
	}
	for port := range db.SwitchPorts(r.sw) {
		if port.Number == r.inPort {
			return f.resolver.learn(NetworkKey(port.Name, r.link.VLAN), r, now)
		}
	}
	return nil
}

// handle returns what a router does because of a packet.
func (s *Service) handle(db state.View, p punted, now time.Time) offload.Reaction {
	db = db.In(p.ip.family())
	r := db.RouterByMAC(p.Router)
	if r == nil {
		return offload.Reaction{}
	}
	site := siteAt(db, r.Name, p.sw)
	if p.Reason == handlers.PuntStale {
		return offload.Reaction{Outputs: evict(db, site, p)}
	}
	if p.Reason == handlers.PuntTooLargeForPeer && handlers.IsTunnelBridge(db, p.sw) {
		return s.forward(p, now)
	}
	if site.Integration != p.sw || p.Reason == handlers.PuntTooLargeForPeer {
		return offload.Reaction{} // the router has moved on
	}
	p.record = recordOf(site)
	if out, ok := ownError(db, site, p); ok {
		return offload.Reaction{Outputs: out}
	}
	// The state also has the MAC of an internal receiver, which the rules do not supply.
	switch src, dst := p.ip.ends(); {
	case p.needsMTUError():
		p.receiverMAC = receiverMAC(db, site, dst)
	case p.Reason == handlers.PuntErrorOutbound:
		p.sourceMAC = externalMAC(db, site, p.Address())
	default:
		p.sourceMAC = externalMAC(db, site, src)
	}
	return s.forward(p, now)
}

// forward passes a packet to the forwarder of its switch.
func (s *Service) forward(p punted, now time.Time) offload.Reaction {
	if s.gateways[p.sw] == nil {
		s.gateways[p.sw] = &forwarder{}
	}
	reaction, _ := s.gateways[p.sw].forward(p, now)
	return reaction
}

// siteAt returns the secondary site of a router on a bridge, or else its site on its gateway.
func siteAt(db state.View, router string, bridge model.DPID) handlers.Site {
	site := handlers.SiteOf(db, router)
	if site.Integration == bridge || db.Family() == model.IPv6 || !handlers.DistributesFloatingIPs(db, site.External) {
		return site
	}
	if n := db.NodeByBridge(bridge); n != nil && n.IsCombined() && n.GatewayDPID() == bridge {
		return handlers.SiteOn(db, router, n.Hostname)
	}
	return site
}

// ownError returns the ICMP error that the router sends from one of its own addresses. ok is false for other packets.
func ownError(db state.View, site handlers.Site, p punted) (out []output, ok bool) {
	src, dst := p.ip.ends()
	table := func() handlers.RoutingTable { return handlers.RoutingTableOf(db, site.Router) }
	switch {
	case p.Reason == handlers.PuntExpiredInside:
		return inward(p, p.ip.expired(gatewayTowards(table(), src))), true
	case p.Reason == handlers.PuntNoRoute:
		return inward(p, p.ip.unroutable(gatewayTowards(table(), src))), true
	case p.Reason == handlers.PuntExpiredOutside:
		if _, routed := table().RoutedWith(dst); routed {
			return outward(p, site.ExternalMAC, p.ip.expired(site.SNATIP)), true
		}
		return outward(p, externalMAC(db, site, dst), p.ip.expired(dst)), true
	case p.needsMTUError():
		if gateway, ok := untranslated(db, table(), src, dst); ok {
			mtu, _ := p.MTU()
			return inward(p, p.ip.tooBig(gateway, mtu)), true
		}
	}
	return nil, false
}

// untranslated returns the gateway address of the sender, if a packet is between two internal networks and no
// balancer can have translated it.
func untranslated(db state.View, table handlers.RoutingTable, src, dst netip.Addr) (gateway netip.Addr, ok bool) {
	from, inside := table.SubnetWith(src)
	to, staysInside := table.SubnetWith(dst)
	if !inside || !staysInside || src == from.Gateway || slices.Contains(handlers.VIPsOf(db, from.ID), src) {
		return gateway, false
	}
	for lb := range db.LoadBalancersByNetwork(to.ID) {
		if db.ListedAs(lb, dst).IsValid() {
			return gateway, false
		}
	}
	return from.Gateway, db.Family().Has(from.Gateway)
}

// receiverMAC returns the MAC that belongs to an internal address, or else the gateway's.
func receiverMAC(db state.View, site handlers.Site, ip netip.Addr) model.MAC {
	if subnet, ok := handlers.RoutingTableOf(db, site.Router).SubnetWith(ip); ok {
		if port := db.HolderOfAddress(subnet.ID, ip); port != nil {
			return handlers.LinkAddress(db, handlers.WithAddress(port, ip))
		}
	}
	return site.ExternalMAC
}

// gatewayTowards returns the router's address in the network that a source lies in or behind.
func gatewayTowards(table handlers.RoutingTable, source netip.Addr) netip.Addr {
	best, gateway := -1, netip.Addr{}
	for _, s := range table.Internal {
		for _, prefix := range table.Behind(s) {
			if prefix.Contains(source) && prefix.Bits() > best {
				best, gateway = prefix.Bits(), s.Gateway
			}
		}
	}
	return gateway
}

// externalMAC returns the MAC that ARP gives for an external address of the router.
func externalMAC(db state.View, site handlers.Site, ip netip.Addr) model.MAC {
	for f := range db.FloatingIPsByAddress(ip) {
		if p := db.PortOfFloatingIP(f); p != nil && f.RouterName == site.Router {
			return site.FloatingMAC(db, f, p)
		}
	}
	return site.ExternalMAC
}
