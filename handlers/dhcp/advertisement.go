package dhcp

import (
	"cmp"
	"context"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/ndp"
	"golang.org/x/time/rate"

	"kvnet/handlers"
	"kvnet/handlers/internal/reg"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/decide"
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

	// maxFormerRouters bounds the rules of a port whose network changes its gateway address again and again.
	maxFormerRouters = 2
)

// advertising is what a network sends its VMs.
type advertising struct {
	served     bool // kvnet answers router solicitations and DHCPv6
	endsLeases bool // guests may have DHCPv6 leases that no longer hold
	// messages has the advertisement from the network's link-local gateway address, and then those from former ones.
	messages []advertisement
}

type advertisement struct {
	source  netip.Addr
	message *ndp.RouterAdvertisement
}

// advertisements follows the leader's decision, so that guests are told nothing that a later leader could not withdraw.
var advertisements = state.NewFact(func(db state.View, network string) (out advertising) {
	n := db.Network(network)
	if n == nil || !n.GatewayIP.Is4() {
		return out
	}
	var decided *model.Advertisement
	if st := db.NetworkStatus(network); st != nil {
		decided = st.Advertisement
	}
	if decided == nil {
		decided = decide.Advertisement(db, n, time.Time{}) // it has nothing to withdraw
	}
	if decided == nil {
		return out
	}
	out.served = n.Addressing6().Served()
	out.endsLeases = slices.ContainsFunc(decided.Entries, func(e model.AdvertisedEntry) bool { return e.Kind == model.AdvertisedDHCPv6 })
	sources := []netip.Addr{n.LinkLocalGateway()}
	for _, e := range decided.Entries {
		if e.Router.IsValid() && !slices.Contains(sources, e.Router) && len(sources) <= maxFormerRouters {
			sources = append(sources, e.Router)
		}
	}
	for i, source := range sources {
		m := &ndp.RouterAdvertisement{ManagedConfiguration: n.Addressing6().Mode == model.ModeDHCPv6, OtherConfiguration: out.served}
		if i == 0 && out.served {
			m.CurrentHopLimit, m.Options = 64, linkOptions(db, n)
		}
		if i == 0 {
			m.Options = slices.Concat(prefixOptions(n, decided.Entries), m.Options, serverOptions(decided.Entries))
		}
		addRoutes(m, source, decided.Entries)
		out.messages = append(out.messages, advertisement{source, m})
	}
	return out
})

func lifetime(e model.AdvertisedEntry, full time.Duration) time.Duration {
	if e.Withdrawn() {
		return 0
	}
	return full
}

// prefixOptions has one option for each prefix, because some clients keep no more. So a prefix that stays on-link
// without SLAAC remains autonomous, and is no longer preferred. Such options come first: Linux deprecates addresses in
// the background after each option, and may overlook one for two minutes if that has already begun.
func prefixOptions(n *model.Network, entries []model.AdvertisedEntry) (options []ndp.Option) {
	byPrefix := map[netip.Prefix]*ndp.PrefixInformation{}
	for _, e := range entries {
		ofLAN := n.IPv6Mode == model.ModeExternal && e.Prefix == n.CIDR6 // its router has taken over
		if e.Kind == model.AdvertisedRoute || e.Kind == model.AdvertisedDNSServer || ofLAN {
			continue
		}
		o := byPrefix[e.Prefix]
		if o == nil {
			o = &ndp.PrefixInformation{
				Prefix: e.Prefix.Addr(), PrefixLength: uint8(e.Prefix.Bits()), OnLink: true,
				ValidLifetime: lifetime(e, validLifetime), PreferredLifetime: lifetime(e, preferredLifetime),
			}
			byPrefix[e.Prefix], options = o, append(options, o)
		}
		if e.Kind == model.AdvertisedSLAAC {
			o.AutonomousAddressConfiguration, o.PreferredLifetime = true, lifetime(e, preferredLifetime)
		}
	}
	slices.SortStableFunc(options, func(a, b ndp.Option) int {
		return cmp.Compare(a.(*ndp.PrefixInformation).PreferredLifetime, b.(*ndp.PrefixInformation).PreferredLifetime)
	})
	return options
}

func linkOptions(db state.View, n *model.Network) []ndp.Option {
	options := []ndp.Option{ndp.NewMTU(uint32(n.MTU))}
	if router := routerMAC(db, n.ID); !router.IsZero() {
		options = append(options, &ndp.LinkLayerAddress{Direction: ndp.Source, Addr: router[:]})
	}
	return options
}

// serverOptions has one option for the DNS servers that hold, and one for the withdrawn ones.
func serverOptions(entries []model.AdvertisedEntry) (options []ndp.Option) {
	var last *ndp.RecursiveDNSServer
	for _, e := range entries {
		if e.Kind != model.AdvertisedDNSServer {
			continue
		}
		if last == nil || last.Lifetime != lifetime(e, validLifetime) {
			last = &ndp.RecursiveDNSServer{Lifetime: lifetime(e, validLifetime)}
			options = append(options, last)
		}
		last.Servers = append(last.Servers, e.Prefix.Addr())
	}
	return options
}

// addRoutes adds the routes through one router to its advertisement.
func addRoutes(m *ndp.RouterAdvertisement, router netip.Addr, entries []model.AdvertisedEntry) {
	for _, e := range entries {
		switch {
		case e.Router != router:
		case e.Prefix.Bits() == 0:
			m.RouterLifetime = lifetime(e, routerLifetime)
		default:
			m.Options = append(m.Options, &ndp.RouteInformation{
				Prefix: e.Prefix.Addr(), PrefixLength: uint8(e.Prefix.Bits()), RouteLifetime: lifetime(e, routerLifetime),
			})
		}
	}
}

// routerMAC returns the MAC of the first router of a network that can work, or zero.
func routerMAC(db state.View, network string) model.MAC {
	for r := range db.RoutersByInternal(network) {
		if mac := db.ActiveRouterMAC(r); !mac.IsZero() && !mac.IsMulticast() {
			return mac
		}
	}
	return model.MAC{}
}

// frame returns the advertisement for a port. Only the port gets it, so networks may share a wire.
func (a advertisement) frame(to model.MAC, tag uint16) []byte {
	frame, _ := packet.NDFrame(packet.Ethernet{Src: serverMAC, Dst: to, VLAN: tag}, a.source, packet.AllNodes, a.message) // its values are valid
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

// solicitLAN repeats the router solicitation of a port on its physical network, from the unspecified address. The
// switch has forwarded it from the port's EUI-64 address, which a guest with a random one lacks. A router responds to
// this one by multicast.
func (r *Responder) solicitLAN(db state.View, p *model.Port, sw model.DPID) error {
	routers := netip.IPv6LinkLocalAllRouters()
	link := packet.Ethernet{Src: p.MAC, Dst: packet.MulticastMAC(routers)}
	frame, _ := packet.NDFrame(link, netip.IPv6Unspecified(), routers, &ndp.RouterSolicitation{}) // its values are valid
	attachments, _ := handlers.Attachments(db, p)
	for _, a := range attachments {
		switch {
		case a.DPID != sw:
		case a.Learning:
			return r.config.SendThrough(sw, append(handlers.PushTag(a.Segment.Tag()), flow.Output{Port: flow.Normal}), frame)
		default:
			fromVM := reg.FromVM.Load()
			return r.config.SendThrough(sw, []flow.Action{a.Segment.Load(), fromVM, flow.Resubmit{Table: flow.TableUplink}}, frame)
		}
	}
	return nil
}

// Sender does actions with a frame on a switch. It must not block.
type Sender interface {
	PacketThrough(ctx context.Context, sw model.DPID, actions []flow.Action, frame []byte) error
}

// Advertise repeats the router advertisements of all ports before they expire, until ctx ends.
func (r *Responder) Advertise(ctx context.Context, s Sender) error {
	limit := rate.NewLimiter(repeatsPerSecond, repeatsPerSecond/10)
	for wait := firstRepeat; pause.For(ctx, wait); wait = repeatEvery {
		db := r.config.DB.Snapshot().CacheFacts()
		for n := range db.Networks() {
			messages := advertisements.Of(db, n.ID).messages
			if len(messages) == 0 {
				continue
			}
			for p := range db.PortsByNetwork(n.ID) {
				if limit.Wait(ctx) != nil {
					break
				}
				for _, m := range messages {
					r.advertiseTo(ctx, s, db, p, m.frame(p.MAC, 0))
				}
			}
		}
	}
	return nil
}

func (r *Responder) advertiseTo(ctx context.Context, s Sender, db state.View, p *model.Port, frame []byte) {
	attachments, _ := handlers.Attachments(db, p)
	for _, a := range attachments {
		if err := s.PacketThrough(ctx, a.DPID, toPort(a, p.MAC), frame); err != nil {
			r.failures.Do(func() {
				r.config.Logger.Warn("a router advertisement was not sent", "port", p.MAC, "switch", a.DPID, "error", err)
			})
		}
	}
}
