package reach

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const (
	// period is the time between two trials of a next hop.
	period = time.Second
	// holdDown is how long a gateway attracts no router after it was unreachable. It keeps a link that
	// comes and goes from moving routers back and forth, and gateways recover from a shared fault one by one.
	holdDown = 5 * time.Second
)

// Sender sends frames. It must not block: it queues the frame or fails.
type Sender interface {
	PacketThrough(ctx context.Context, sw model.DPID, actions []flow.Action, frame []byte) error
}

// Prober probes the paths between gateways and workers while Run runs.
type Prober struct {
	db     *state.DB
	sender Sender
	log    *slog.Logger

	mu       sync.Mutex
	expected map[token]expected
}

// NewProber makes a Prober.
func NewProber(db *state.DB, s Sender, log *slog.Logger) *Prober {
	return &Prober{db: db, sender: s, log: log, expected: map[token]expected{}}
}

// Run probes until ctx ends, and then withdraws what it has reported.
func (p *Prober) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	loops.Go(func() { p.watchTunnels(ctx) })
	loops.Go(func() { p.watchNetworks(ctx) })
	loops.Wait()
	return nil
}

// report is what one goroutine has reported of a next hop.
type report struct {
	network string               // empty: the tunnels
	failed  map[string]time.Time // when each gateway was last unreachable
}

// publish replaces the report. The tunnels are probed only on suspicion, so theirs is empty unless a gateway is unreachable.
func (p *Prober) publish(r *report, res result) {
	if r.failed == nil {
		r.failed = map[string]time.Time{}
	}
	for _, h := range res.unreachable {
		r.failed[h] = time.Now()
	}
	next := model.NextHop{NetworkID: r.network, Unreachable: res.unreachable}
	if len(res.unreachable) > 0 || r.network != "" {
		next.Reachable = slices.DeleteFunc(res.reachable, func(h string) bool { return time.Since(r.failed[h]) < holdDown })
	}
	differ := func(h *model.NextHop) bool { return h != nil && len(h.Reachable) > 0 && len(h.Unreachable) > 0 }
	if differ(&next) && !differ(p.db.Snapshot().NextHop(r.network, netip.Addr{})) {
		if r.network == "" {
			p.log.Warn("gateways reach no worker through their tunnels", "gateways", next.Unreachable)
		} else {
			p.log.Warn("gateways receive nothing from the workers of a network", "gateways", next.Unreachable, "network", r.network)
		}
	}
	p.db.NextHopObserved(next)
}

// controls reports whether the leader can send through a switch.
func controls(db state.Snapshot, d model.DPID) bool {
	return decide.Responds(db, d) && db.Switch(d).Role == model.RoleMaster
}
