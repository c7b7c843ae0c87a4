package asker

import (
	"cmp"
	"context"
	"encoding/binary"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/handlers/loadbalancer"
	"kvnet/internal/unwind"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// Sender does actions with a frame on a switch. It must not block.
type Sender interface {
	PacketThrough(ctx context.Context, sw model.DPID, actions []flow.Action, frame []byte) error
}

// Learner stores for which connections of a router SNAT has chosen another port than the VM's.
type Learner interface {
	OtherPortsChanged(ctx context.Context, router string, change func([]model.OtherPort) []model.OtherPort) error
}

// Config says what an Asker works with.
type Config struct {
	DB      *state.DB
	Sender  Sender
	Learner Learner
	Logger  *slog.Logger
	Metrics *prometheus.CounterVec // of NewMetrics
}

// NewMetrics makes the counter of connections that were asked for, and publishes it in r unless
// that is nil.
func NewMetrics(r prometheus.Registerer) *prometheus.CounterVec {
	m := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "kvnet_unknown_connections_total",
		Help: "Recovery attempts for connections unknown to a gateway, by result."}, []string{"result"})
	if r != nil {
		r.MustRegister(m)
	}
	return m
}

// What becomes of a question.
const (
	found      = "found"
	unanswered = "unanswered"
	dropped    = "dropped" // nobody was asked: too much else is
	refused    = "refused" // there is no member to take it
)

// queueLen bounds how many packets wait to be looked at.
const queueLen = 1024

// Asker asks VMs, while Run runs.
type Asker struct {
	config  Config
	ports   *ports
	queue   chan packet
	running atomic.Bool
}

// packet is a segment that has come from a switch.
type packet struct {
	sw model.DPID
	segment
}

// New makes an Asker.
func New(c Config) *Asker {
	return &Asker{config: c, ports: newPorts(c), queue: make(chan packet, queueLen)}
}

// HandlePacket takes in a packet that a rule of SNAT has sent. It never blocks, and the frame is
// not used afterwards.
func (a *Asker) HandlePacket(p desired.Packet) {
	if !a.running.Load() {
		return
	}
	s, err := parse(p.Frame)
	if err != nil {
		return // anybody outside may send anything
	}
	port := binary.BigEndian.Uint16(p.Register[10:]) // the low half of flow.FieldReg10
	if s.router == loadbalancer.UnknownRequest {
		s.to = netip.AddrPortFrom(s.to.Addr(), cmp.Or(port, s.to.Port()))
	} else if vm := p.Address(model.IPv4); !vm.IsUnspecified() && s.far.Addr().Is4() {
		s.origin = netip.AddrPortFrom(vm, port)
	}
	s.member = p.Address(model.FamilyOf(s.far.Addr()))
	select {
	case a.queue <- packet{p.Switch, s}:
	default:
		a.config.Metrics.WithLabelValues(dropped).Inc()
	}
}

// Run asks until ctx ends.
func (a *Asker) Run(ctx context.Context) error {
	a.running.Store(true)
	defer a.running.Store(false)
	w := newWork(ctx, a)
	defer w.pulse.Stop()
	var storing sync.WaitGroup
	defer unwind.Wait(storing.Wait)
	storing.Go(func() { a.ports.store(ctx) })
	for {
		select {
		case p := <-a.queue:
			w.take(p, time.Now())
		case now := <-w.pulse.C:
			w.inquire(now)
		case <-ctx.Done():
			return nil
		}
	}
}
