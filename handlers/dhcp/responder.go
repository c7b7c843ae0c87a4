package dhcp

import (
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/time/rate"

	"kvnet/handlers"
	"kvnet/handlers/internal/portlimit"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// A VM sends some requests when it boots, and then none. More from one port are passed over.
const (
	perSecond = 5
	atOnce    = 20
)

// ResponderConfig says what a Responder works with.
type ResponderConfig struct {
	DB *state.DB
	// Send sends a frame out of a port of a switch. It must not block.
	Send func(sw model.DPID, port uint32, frame []byte) error
	// SendThrough does actions with a frame on a switch. It must not block. Nil: no router of a LAN is solicited.
	SendThrough func(sw model.DPID, actions []flow.Action, frame []byte) error
	Logger      *slog.Logger
	Times       LeaseTimes
}

// Responder answers DHCP requests. It keeps nothing but how much each port has asked.
type Responder struct {
	config   ResponderConfig
	limits   *portlimit.Limits
	events   chan leaseEvent
	declines rate.Sometimes // how often the log tells of them
	failures rate.Sometimes // likewise
}

// NewResponder makes a Responder.
func NewResponder(c ResponderConfig) *Responder {
	return &Responder{
		config: c, limits: portlimit.New(perSecond, atOnce), events: make(chan leaseEvent, queueLen),
		declines: rate.Sometimes{First: 3, Interval: 10 * time.Second}, failures: rate.Sometimes{First: 3, Interval: 10 * time.Second},
	}
}

// HandlePacketIn answers a packet that a rule has sent, at once: there is no queue that one
// VM could fill for the others. It never blocks, and frame is not used afterwards.
func (r *Responder) HandlePacketIn(sw model.DPID, inPort uint32, frame []byte) {
	if d, ok := packet.ParseIP(frame); ok && d.Src.Is6() {
		r.handleIPv6(sw, inPort, d)
		return
	}
	if !r.limits.Allow(sw, inPort, time.Now()) {
		return
	}
	q, err := parse(frame)
	if err != nil {
		return // a guest may send anything
	}
	db := r.config.DB.Snapshot()
	l, ok := leaseOf(db.View, q.client())
	if !ok || q.from != q.client() || !handlers.SentBy(db.View, db.Port(q.from), sw, inPort) || fromOtherBridge(db.View, sw, inPort) {
		return
	}
	if q.message.MessageType() == dhcpv4.MessageTypeDecline {
		if ip := q.message.RequestedIPAddress(); specified(ip) && !ip.Equal(l.ip.AsSlice()) {
			return // that is not this lease
		}
		r.report(leaseEvent{q.from, l.ip})
		r.declines.Do(func() {
			r.config.Logger.Warn("a VM says that somebody else has its address", "port", q.client(), "address", l.ip, "switch", sw)
		})
		return
	}
	a := answer(q.message, l, r.config.Times)
	if a == nil {
		return
	}
	if p := db.Port(q.from); q.message.MessageType() == dhcpv4.MessageTypeRequest && a.message.YourIPAddr != nil && db.PortStatus(p).Declines(p) {
		r.report(leaseEvent{mac: q.from})
	}
	response, err := q.frame(a)
	if err == nil {
		err = r.config.Send(sw, inPort, response)
	}
	if err != nil {
		r.failures.Do(func() {
			r.config.Logger.Warn("a DHCP request got no answer", "port", q.client(), "switch", sw, "error", err)
		})
	}
}

// handleIPv6 gets all IPv6 packets that a port's rules send to the controller. Only its own count towards the limit.
func (r *Responder) handleIPv6(sw model.DPID, inPort uint32, d packet.Datagram) {
	solicitation := isSolicitation(d)
	if !solicitation && d.Protocol != flow.ProtoUDP || !r.limits.Allow(sw, inPort, time.Now()) {
		return
	}
	db := r.config.DB.Snapshot().View
	p := db.Port(d.Link.Src)
	if p == nil || !handlers.SentBy(db, p, sw, inPort) || fromOtherBridge(db, sw, inPort) {
		return
	}
	record, ok := record6Of(db, p, r.config.Times)
	if !ok {
		return
	}
	response, err := record.respond(d)
	if response != nil {
		err = r.config.Send(sw, inPort, response)
	}
	missesLAN := solicitation && d.Src != p.LinkLocalAddress() && handlers.HasExternalRouter(db.In(model.IPv6), p.NetworkID)
	if missesLAN && response != nil && r.config.SendThrough != nil {
		err = errors.Join(err, r.solicitLAN(db, p, sw))
	}
	if err != nil {
		r.failures.Do(func() {
			r.config.Logger.Warn("an IPv6 request got no response", "port", p.MAC, "switch", sw, "error", err)
		})
	}
}

// fromOtherBridge reports whether a port joins the switch to another one. The rules bring
// nothing from there, unless kvnet doesn't make the bridges and nobody has named the port.
func fromOtherBridge(db state.View, sw model.DPID, number uint32) bool {
	for p := range db.SwitchPorts(sw) {
		if p.Number == number {
			return strings.HasPrefix(p.Name, model.PatchPortPrefix) || strings.HasPrefix(p.Name, model.TenantPatchPrefix)
		}
	}
	return false
}
