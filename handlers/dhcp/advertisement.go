package dhcp

import (
	"context"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/ndp"
	"golang.org/x/time/rate"

	"kvnet/handlers"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

const (
	// routerLifetime is the longest that an advertisement can state (RFC 8319), so that guests outlast an outage of the servers.
	routerLifetime                   = math.MaxUint16 * time.Second
	validLifetime, preferredLifetime = 30 * 24 * time.Hour, 7 * 24 * time.Hour

	// A new leader repeats all advertisements soon, because it does not know when its predecessor did.
	firstRepeat, repeatEvery = time.Minute, 30 * time.Minute
	repeatsPerSecond         = 1000

	// These keep an advertisement and a DHCPv6 reply within the smallest MTU.
	maxNameServers6, maxRoutes6 = 8, 17
)

// advertisement is the message that a dual-stack network sends its VMs.
type advertisement struct {
	source  netip.Addr
	message *ndp.RouterAdvertisement // nil: kvnet sends none
}

var advertisements = state.NewFamilyFact(func(db state.View, network string) advertisement {
	n := db.Network(network)
	if n == nil || !n.ServesDHCP() {
		return advertisement{}
	}
	a := n.Addressing6()
	m := &ndp.RouterAdvertisement{CurrentHopLimit: 64, ManagedConfiguration: a.Mode == model.ModeDHCPv6, OtherConfiguration: true}
	onLink := func(p netip.Prefix, autonomous bool) {
		m.Options = append(m.Options, &ndp.PrefixInformation{
			Prefix: p.Addr(), PrefixLength: uint8(p.Bits()), OnLink: true, AutonomousAddressConfiguration: autonomous,
			ValidLifetime: validLifetime, PreferredLifetime: preferredLifetime,
		})
	}
	onLink(a.Prefix, a.Mode == model.ModeSLAAC)
	m.Options = append(m.Options, ndp.NewMTU(uint32(n.MTU)))
	if servers := nameServers6(n); len(servers) > 0 {
		m.Options = append(m.Options, &ndp.RecursiveDNSServer{Lifetime: validLifetime, Servers: servers})
	}
	router := routerMAC(db, network)
	if !router.IsZero() {
		m.Options = append(m.Options, &ndp.LinkLayerAddress{Direction: ndp.Source, Addr: router[:]})
	}
	if !router.IsZero() && n.DefaultRoute {
		m.RouterLifetime = routerLifetime
	}
	routes := slices.DeleteFunc(slices.Clone(n.HostRoutes), func(r model.HostRoute) bool { return !n.AdvertisesRoute(r) })
	for _, r := range routes[:min(len(routes), maxRoutes6)] {
		if to := r.Destination.Masked(); !r.Nexthop.IsValid() {
			onLink(to, false)
		} else if !router.IsZero() {
			m.Options = append(m.Options, &ndp.RouteInformation{Prefix: to.Addr(), PrefixLength: uint8(to.Bits()), RouteLifetime: routerLifetime})
		}
	}
	return advertisement{handlers.LinkLocalGateway(db, network), m}
})

// routerMAC returns the MAC of the first router of a network that can work, or zero.
func routerMAC(db state.View, network string) model.MAC {
	for r := range db.RoutersByInternal(network) {
		if mac := db.RouterMAC(r); !mac.IsZero() && !mac.IsMulticast() {
			return mac
		}
	}
	return model.MAC{}
}

func nameServers6(n *model.Network) (out []netip.Addr) {
	for _, ip := range n.DNSes {
		if ip.Is6() && len(out) < maxNameServers6 {
			out = append(out, ip)
		}
	}
	return out
}

// advertisementFrame returns the router advertisement for a port of the IPv6 view, or nil. Only the port gets it, so
// networks may share a wire.
func advertisementFrame(db state.View, p *model.Port, tag uint16) []byte {
	a := advertisements.Of(db, p.NetworkID)
	if a.message == nil {
		return nil
	}
	frame, _ := packet.NDFrame(packet.Ethernet{Src: serverMAC, Dst: p.MAC, VLAN: tag}, a.source, packet.AllNodes, a.message) // its values are valid
	return frame
}

// toPort are the actions that deliver a frame of the controller to a port, whatever its security groups say.
func toPort(a handlers.Attachment, mac model.MAC) []flow.Action {
	actions := []flow.Action{handlers.SubjectOf(mac).Load(), a.Segment.Load()}
	if a.Learning {
		actions = append(actions, handlers.PushTag(a.Segment.Tag())...)
	}
	return append(actions, flow.Resubmit{Table: flow.TableOutput})
}

// Sender does actions with a frame on a switch. It must not block.
type Sender interface {
	PacketThrough(ctx context.Context, sw model.DPID, actions []flow.Action, frame []byte) error
}

// Advertise repeats the router advertisements of all dual-stack ports before they expire, until ctx ends.
func (r *Responder) Advertise(ctx context.Context, s Sender) error {
	limit := rate.NewLimiter(repeatsPerSecond, repeatsPerSecond/10)
	for wait := firstRepeat; pause.For(ctx, wait); wait = repeatEvery {
		db := r.config.DB.Snapshot().In(model.IPv6).CacheFacts()
		for n := range db.Networks() {
			for p := range db.PortsByNetwork(n.ID) {
				if limit.Wait(ctx) != nil {
					break
				}
				r.advertiseTo(ctx, s, db, p)
			}
		}
	}
	return nil
}

func (r *Responder) advertiseTo(ctx context.Context, s Sender, db state.View, p *model.Port) {
	frame := advertisementFrame(db, p, 0)
	if frame == nil {
		return
	}
	attachments, _ := handlers.Attachments(db, p)
	for _, a := range attachments {
		if err := s.PacketThrough(ctx, a.DPID, toPort(a, p.MAC), frame); err != nil {
			r.failures.Do(func() {
				r.config.Logger.Warn("a router advertisement was not sent", "port", p.MAC, "switch", a.DPID, "error", err)
			})
		}
	}
}
