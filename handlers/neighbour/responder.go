package neighbour

import (
	"log/slog"
	"time"

	"github.com/mdlayher/ndp"
	"golang.org/x/time/rate"

	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/packet"
)

// Responder answers the solicitations that a switch cannot.
type Responder struct {
	send     func(sw model.DPID, port uint32, frame []byte) error
	log      *slog.Logger
	failures rate.Sometimes
}

// NewResponder makes a Responder. send must not block.
func NewResponder(send func(sw model.DPID, port uint32, frame []byte) error, log *slog.Logger) *Responder {
	return &Responder{send: send, log: log, failures: rate.Sometimes{Interval: 10 * time.Second}}
}

// HandlePacket answers a solicitation that has met a responder's rule. That rule has written the MACs of the
// advertisement, and the target to the address register, which no guest can.
func (r *Responder) HandlePacket(p desired.Packet) {
	d, _ := packet.ParseIP(p.Frame)
	m, ok := d.ND().(*ndp.NeighborSolicitation)
	if !ok || m.TargetAddress.IsUnspecified() || m.TargetAddress != p.Address(model.IPv6) {
		return
	}
	if err := r.send(p.Switch, p.InPort, packet.AdvertisementFrame(d.Link, m.TargetAddress, d.Src)); err != nil {
		r.failures.Do(func() { r.log.Warn("a neighbour advertisement was not sent", "switch", p.Switch, "error", err) })
	}
}
