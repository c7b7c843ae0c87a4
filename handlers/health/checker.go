package health

import (
	"context"
	"log/slog"
	"net/netip"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/handlers/loadbalancer"
	"kvnet/internal/unwind"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Sender does actions with a frame on a switch. It must not block.
type Sender interface {
	PacketThrough(ctx context.Context, sw model.DPID, actions []flow.Action, frame []byte) error
}

// Recorder stores what checks have shown.
type Recorder interface {
	// Checked stores the new states of members, by balancer.
	Checked(ctx context.Context, states States) error
}

// States are states of members, by balancer and address.
type States = map[string]map[netip.Addr]model.MemberHealth

// Config says what a Checker works with.
type Config struct {
	DB       *state.DB
	Sender   Sender
	Recorder Recorder
	Logger   *slog.Logger
	Metrics  *prometheus.CounterVec // of NewMetrics
}

// NewMetrics makes the counter of checks, and publishes it in r unless that is nil.
func NewMetrics(r prometheus.Registerer) *prometheus.CounterVec {
	m := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "kvnet_member_checks_total",
		Help: "Health checks of load balancer members, by result."}, []string{"result"})
	if r != nil {
		r.MustRegister(m)
	}
	return m
}

// What becomes of a check.
const (
	passed = "passed"
	failed = "failed"
	unsent = "unsent" // the member can't be checked at the moment
)

// Checker checks members, while Run runs.
type Checker struct {
	config  Config
	answers answers
	// try does one check. Tests have their own.
	try func(ctx context.Context, from loadbalancer.Source, port uint16, member netip.Addr, how model.HealthCheck) error
}

// New makes a Checker.
func New(c Config) *Checker {
	h := &Checker{config: c}
	h.try = h.check
	return h
}

// HandlePacketIn takes in what a member has answered. It never blocks, and frame is not used
// afterwards.
func (c *Checker) HandlePacketIn(_ model.DPID, _ uint32, frame []byte) {
	if to, packet, ok := parse(frame); ok {
		c.answers.deliver(to, packet)
	}
}

// Run checks until ctx ends, and then waits for what it has begun.
func (c *Checker) Run(ctx context.Context) error {
	sub, snap := c.config.DB.Subscribe()
	defer sub.Close()
	w := newWork(ctx, c)
	defer unwind.Wait(w.close)
	begun := snap.Complete()
	if begun {
		w.refresh(w.units.Renew(snap.View))
	}
	for {
		w.start()
		select {
		case <-sub.C():
			next, changes := sub.Take()
			w.view = next.CacheFacts()
			switch {
			case begun:
				w.refresh(w.units.Update(next.View, changes))
			case next.Complete():
				begun = true
				w.refresh(w.units.Renew(next.View))
			}
		case r := <-w.results:
			w.judge(r)
		case err := <-w.stored:
			w.recorded(err)
		case <-w.timer.C:
		case <-ctx.Done():
			return nil
		}
	}
}
