package dns

import (
	"context"
	"log/slog"
	"time"

	"github.com/gopacket/gopacket/layers"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"kvnet/handlers/dns/localdns"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// Reaction is the packet-out for a query. It has the query's input port.
type Reaction struct {
	// Local says that Frame is the response. Otherwise it is the query.
	Local   bool
	Actions []flow.Action
	Frame   []byte
}

var (
	toSender = []flow.Action{flow.Output{Port: flow.InPort}}
	// A returned query passes the whole pipeline, security groups included.
	toPipeline = []flow.Action{returned.Load(), flow.Resubmit{Table: flow.TableClassify}}
)

const responseTTL = 64

// React returns what the holder of a lease does with a packet that the rules have sent it.
func React(names *localdns.Directory, p desired.Packet) Reaction {
	pass := Reaction{Actions: toPipeline, Frame: p.Frame}
	d, ok := packet.ParseIP(p.Frame)
	if !ok || d.UDP() == nil {
		return pass
	}
	query := d.UDP()
	response := names.Respond(p.Register, d.Dst, query.Payload)
	if response == nil {
		return pass
	}
	header := packet.IP{
		Link: packet.Ethernet{Src: d.Link.Dst, Dst: d.Link.Src, VLAN: d.Link.VLAN},
		Src:  d.Dst, Dst: d.Src, Protocol: flow.ProtoUDP, TTL: responseTTL,
	}
	frame, err := header.Frame(&layers.UDP{SrcPort: query.DstPort, DstPort: query.SrcPort}, response)
	if err != nil {
		return pass
	}
	return Reaction{Local: true, Actions: toSender, Frame: frame}
}

// Switches is how the leader reaches the bridges. Its methods must not block.
type Switches interface {
	Hold(ctx context.Context, sw model.DPID, l flow.Lease) error
	PacketFrom(ctx context.Context, sw model.DPID, inPort uint32, actions []flow.Action, frame []byte) error
}

// Responder answers on the leader, for the bridges where no agent does.
type Responder struct {
	feed     *Feed
	switches Switches
	log      *slog.Logger
	failures rate.Sometimes
}

// NewResponder makes a Responder.
func NewResponder(db *state.DB, switches Switches, log *slog.Logger) *Responder {
	return &Responder{feed: NewFeed(db), switches: switches, log: log, failures: rate.Sometimes{First: 3, Interval: time.Minute}}
}

// HandlePacket reacts at once, so there is no queue that one VM could fill.
func (r *Responder) HandlePacket(ctx context.Context, p desired.Packet) {
	// The packets of a rule that is not known yet go to all receivers.
	if d, ok := packet.ParseIP(p.Frame); !ok || d.Protocol != flow.ProtoUDP || r.feed.names.Zone(p.Register) == nil {
		return
	}
	reaction := React(&r.feed.names, p)
	if err := r.switches.PacketFrom(ctx, p.Switch, p.InPort, reaction.Actions, reaction.Frame); err != nil {
		r.failures.Do(func() { r.log.Warn("a DNS query was lost", "switch", p.Switch, "error", err) })
	}
}

// Run keeps the names current and holds the leases, until ctx ends.
func (r *Responder) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return r.feed.Run(ctx) })
	g.Go(func() error {
		for pause.For(ctx, RenewInterval) {
			for _, sw := range r.feed.switches() {
				_ = r.switches.Hold(ctx, sw, leaderLease) // a switch that is not connected sends no queries
			}
		}
		return nil
	})
	return g.Wait()
}
