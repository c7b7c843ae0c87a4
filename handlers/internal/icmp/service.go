package icmp

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/time/rate"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// Sender does actions with a frame on a switch. It must not block.
type Sender interface {
	PacketThrough(ctx context.Context, sw model.DPID, actions []flow.Action, frame []byte) error
}

// queueLen bounds the packets that wait. The switches meter each router's share.
const queueLen = 512

// Service handles the packets that routers hand to the controller, while Run runs.
type Service struct {
	db       *state.DB
	sender   Sender
	log      *slog.Logger
	queue    chan punted
	replies  chan reply
	failures rate.Sometimes
	partial  reassembly // of Run
	waiting  unresolved // likewise
}

type punted struct {
	handlers.Punt
	sw model.DPID
	ip ipPacket
	// nextHop is set for handlers.PuntUnresolved.
	nextHop netip.Addr
}

// NewService makes a Service.
func NewService(db *state.DB, s Sender, log *slog.Logger) *Service {
	return &Service{
		db: db, sender: s, log: log, queue: make(chan punted, queueLen), replies: make(chan reply, queueLen),
		failures: rate.Sometimes{Interval: 10 * time.Second}, waiting: unresolved{},
	}
}

// HandlePacket takes a packet that a rule has sent. It never blocks, and its frame is not used afterwards.
func (s *Service) HandlePacket(p desired.Packet) {
	punt, ok := handlers.ParsePunt(p.Frame)
	if !ok {
		if r, ok := replyIn(p); ok {
			select {
			case s.replies <- r:
			default:
			}
		}
		return
	}
	ip, valid := packetIn(p.Frame)
	if !valid {
		return // anybody may send anything
	}
	select {
	case s.queue <- punted{punt, p.Switch, slices.Clone(ip), p.Address(ip.family())}:
	default:
	}
}

// Run works until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	for {
		select {
		case p := <-s.queue:
			s.send(ctx, p.sw, s.handle(s.db.Snapshot().View, p, time.Now()))
		case r := <-s.replies:
			s.send(ctx, r.sw, s.waiting.release(s.db.Snapshot().View, r, time.Now()))
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *Service) send(ctx context.Context, sw model.DPID, outputs []output) {
	for _, out := range outputs {
		if err := s.sender.PacketThrough(ctx, sw, out.actions, out.frame); err != nil {
			s.failures.Do(func() { s.log.Warn("a router's packet was not sent", "switch", sw, "error", err) })
		}
	}
}

// output is a frame, and what the gateway does with it.
type output struct {
	actions []flow.Action
	frame   []byte
}

// handle returns what a router sends because of a packet.
func (s *Service) handle(db state.View, p punted, now time.Time) []output {
	db = db.In(p.ip.family())
	r := db.RouterByMAC(p.Router)
	if r == nil {
		return nil
	}
	site := handlers.SiteOf(db, r.Name)
	if p.Reason == handlers.PuntStale {
		return evict(db, site, p)
	}
	if site.Integration != p.sw {
		return nil // the router has moved on
	}
	src, dst := p.ip.ends()
	switch p.Reason {
	case handlers.PuntExpiredInside:
		return inward(site, p.ip.expired(gatewayTowards(handlers.RoutingTableOf(db, r.Name), src)))
	case handlers.PuntNoRoute:
		return inward(site, p.ip.unroutable(gatewayTowards(handlers.RoutingTableOf(db, r.Name), src)))
	case handlers.PuntExpiredOutside:
		if _, routed := handlers.RoutingTableOf(db, r.Name).RoutedWith(dst); routed {
			return outward(site, site.ExternalMAC, p.ip.expired(site.SNATIP))
		}
		return outward(site, externalMAC(db, site, dst), p.ip.expired(dst))
	case handlers.PuntErrorInbound:
		return inward(site, translateInbound(header.IPv4(p.ip), p.Address()))
	case handlers.PuntErrorOutbound:
		return outward(site, externalMAC(db, site, p.Address()), translateOutbound(header.IPv4(p.ip), p.Address()))
	case handlers.PuntUnresolved:
		return s.waiting.resolve(site, p, now)
	case handlers.PuntTooLargeInside, handlers.PuntTooLargeOutside:
		return s.tooLarge(db, site, p, now)
	}
	return nil
}

// tooLarge fragments a packet, or tells its sender the MTU if it must not be.
func (s *Service) tooLarge(db state.View, site handlers.Site, p punted, now time.Time) []output {
	mtu, _ := p.MTU()
	src, dst := p.ip.ends()
	if !p.ip.mayFragment() {
		if len(p.ip) <= int(mtu) {
			return nil
		}
		if gateway, ok := untranslated(db, handlers.RoutingTableOf(db, site.Router), src, dst); ok {
			return inward(site, p.ip.tooBig(gateway, mtu))
		}
		return asReceiver(db, site, p, p.ip.tooBig(dst, mtu))
	}
	if p.Reason == handlers.PuntTooLargeOutside {
		return outward(site, externalMAC(db, site, src), fragment(header.IPv4(p.ip), mtu)...)
	}
	return inward(site, fragment(s.partial.add(p.Router, header.IPv4(p.ip), mtu, now), mtu)...)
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

// asReceiver sends an error about a packet as if its receiver had. The router has translated the packet
// already, and so translates the error back, whether that was SNAT, a floating IP or a balancer.
func asReceiver(db state.View, site handlers.Site, p punted, ip []byte) []output {
	if p.Reason == handlers.PuntTooLargeOutside {
		link := packet.Ethernet{Src: site.PeerMAC, Dst: site.ExternalMAC, VLAN: site.ExternalTag}
		port := db.SwitchPort(site.Integration, site.Patch)
		if port == nil {
			return nil
		}
		return frames(link, []flow.Action{flow.ResubmitFrom{Port: flow.NumberedPort(port.Number), Table: flow.TableGwEntry}}, ip)
	}
	_, tag := p.MTU()
	_, receiver := p.ip.ends()
	link := packet.Ethernet{Src: site.ExternalMAC, Dst: site.MAC, VLAN: tag}
	if subnet, ok := handlers.RoutingTableOf(db, site.Router).SubnetWith(receiver); ok {
		if port := db.HolderOfAddress(subnet.ID, receiver); port != nil {
			link.Src = handlers.LinkAddress(db, handlers.WithAddress(port, receiver))
		}
	}
	return frames(link, []flow.Action{flow.Resubmit{Table: flow.TableGwRoutes}}, ip)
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

// inward delivers datagrams into the router's internal networks.
func inward[D ~[]byte](site handlers.Site, datagrams ...D) []output {
	return frames(packet.Ethernet{Src: site.MAC}, []flow.Action{handlers.PastHairpin, handlers.SkipLengthCheck, flow.Resubmit{Table: flow.TableGwDrop}}, datagrams...)
}

// outward sends datagrams into the external network.
func outward[D ~[]byte](site handlers.Site, from model.MAC, datagrams ...D) []output {
	return frames(packet.Ethernet{Src: from, Dst: site.PeerMAC}, append([]flow.Action{handlers.SkipLengthCheck}, site.Leave()...), datagrams...)
}

// frames wraps the datagrams that aren't nil.
func frames[D ~[]byte](link packet.Ethernet, actions []flow.Action, datagrams ...D) (out []output) {
	for _, ip := range datagrams {
		if frame, err := link.WrapIP(ip); ip != nil && err == nil {
			out = append(out, output{actions, frame})
		}
	}
	return out
}
