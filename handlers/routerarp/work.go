package routerarp

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/packet"
)

// work is one run of a Prober. All of it belongs to Run's goroutine, but for the
// goroutines that store results, which speak through results only.
type work struct {
	ctx    context.Context
	config ProberConfig
	log    *slog.Logger

	begun   bool
	snap    state.Snapshot
	routers *state.Follower[dualStack]
	// byPeer finds the probes that a packet may concern.
	byPeer map[peerKey]map[*probe]struct{}
	due    schedule
	timer  *time.Timer

	hops     map[hopKey]*nextHop
	paths    map[peerKey][]*path
	returned map[returnPath]time.Time // when a switch last delivered the reply to a probe, or a loopFrame
	dropped  *atomic.Uint64           // packets that found the queue full

	results chan result
	slots   chan struct{}
	storing sync.WaitGroup
}

// dualStack is a router in both families.
type dualStack struct{ v4, v6 member }

// returnPath leads from a switch to the prober. Each family has its own rules for it.
type returnPath struct {
	sw     model.DPID
	family model.Family
}

type peerKey struct {
	sw model.DPID
	ip netip.Addr
}

// result says how the storing of a MAC went.
type result struct {
	probe *probe
	mac   model.MAC
	err   error
}

func newWork(ctx context.Context, c ProberConfig, dropped *atomic.Uint64) *work {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return &work{
		ctx: ctx, config: c, log: c.Logger,
		routers: state.NewFollower[dualStack](state.Objects(model.KindRouter)), byPeer: map[peerKey]map[*probe]struct{}{}, timer: t,
		hops: map[hopKey]*nextHop{}, paths: map[peerKey][]*path{}, returned: map[returnPath]time.Time{}, dropped: dropped,
		results: make(chan result), slots: make(chan struct{}, learnersAtOnce),
	}
}

// close withdraws the observations and waits for the goroutines; ctx has ended.
func (w *work) close() {
	w.timer.Stop()
	for _, h := range w.hops {
		w.forgetHop(h)
	}
	w.storing.Wait()
}

// begin looks at all routers.
func (w *work) begin(db state.Snapshot) {
	w.begun, w.snap = true, db
	w.refresh(w.routers.Renew(db.View))
}

// follow looks at the routers that changes concern.
func (w *work) follow(db state.Snapshot, changes []model.Change) {
	w.snap = db
	w.refresh(w.routers.Update(db.View, changes))
}

// refresh brings the probes of routers in line with the snapshot.
func (w *work) refresh(routers []*state.Unit[dualStack]) {
	for _, r := range routers {
		var seen sight
		var uses, uses6 usage
		ok := false
		if !r.Gone() {
			w.routers.Run(r, func(db state.View) {
				seen, ok = look(db, r.Key)
				uses, uses6 = usageOf(db, r.Key), usageOf(db.In(model.IPv6), r.Key)
			})
		}
		w.use(&r.Data.v6, uses6)
		m := &r.Data.v4
		w.use(m, uses)
		if m.probe != nil && (!ok || m.probe.target != seen.target) {
			w.forget(m.probe)
			m.probe = nil
		}
		if ok {
			w.probe(m, r.Key, seen)
		}
	}
}

// probe creates or updates the probe of a router with what is seen now.
func (w *work) probe(m *member, router string, seen sight) {
	p := m.probe
	if p == nil {
		p = &probe{router: router, member: m}
		p.next.run = func() { w.askOrVerify(p) }
		m.probe = p
		k := peerKey{seen.target.sw, seen.target.ip}
		if w.byPeer[k] == nil {
			w.byPeer[k] = map[*probe]struct{}{}
		}
		w.byPeer[k][p] = struct{}{}
	} else if p.sight == seen {
		return
	}
	if p.known != seen.known {
		p.verifyUntil, p.confirmed = time.Time{}, true
	}
	p.sight, p.asked, p.pause = seen, false, 0
	if p.known.IsZero() && p.ready {
		w.plan(p, time.Now().Add(firstRequest))
	} else {
		w.plan(p, time.Time{})
	}
}

// forget ends a probe.
func (w *work) forget(p *probe) {
	w.plan(p, time.Time{})
	p.ended = true
	k := peerKey{p.target.sw, p.target.ip}
	delete(w.byPeer[k], p)
	if len(w.byPeer[k]) == 0 {
		delete(w.byPeer, k)
	}
}

// plan sets the time of p's next request; zero: none.
func (w *work) plan(p *probe, at time.Time) { w.due.plan(&p.next, at) }

// setTimer lets the timer fire at the next planned request.
func (w *work) setTimer() {
	if len(w.due) == 0 {
		w.timer.Stop()
		return
	}
	w.timer.Reset(time.Until(w.due[0].due))
}

// askOrVerify sends the request that was planned.
func (w *work) askOrVerify(p *probe) {
	if p.known.IsZero() {
		w.ask(p)
	} else {
		w.verify(p)
	}
}

// ask sends a request for an unknown MAC and plans the next one.
func (w *work) ask(p *probe) {
	w.send(p)
	p.asked = true
	p.pause = min(max(2*p.pause, shortestPause), longestPause)
	w.plan(p, p.lastRequest.Add(p.pause))
}

// askSoon has a request for an unknown MAC sent now, or as soon as the last one is
// long enough ago, and the pauses begin to grow from the start.
func (w *work) askSoon(p *probe, now time.Time) {
	p.pause = 0
	if at := p.lastRequest.Add(shortestPause); at.After(now) {
		now = at
	}
	if now.Before(p.next.due) {
		w.plan(p, now)
	}
}

// verify sends a request to make sure of a MAC that seems to have changed, or
// plans it for when the last request is long enough ago.
func (w *work) verify(p *probe) {
	now := time.Now()
	if again := p.lastRequest.Add(verifyPause); again.After(now) {
		w.plan(p, again)
		return
	}
	w.plan(p, time.Time{})
	if w.send(p) {
		p.verifyUntil = now.Add(verifyWindow)
	}
}

// send sends a request; false if that failed.
func (w *work) send(p *probe) bool {
	p.lastRequest = time.Now()
	return w.request(p)
}

// request is send, but does not delay the router's next request.
func (w *work) request(p *probe) bool {
	ctx, cancel := context.WithTimeout(w.ctx, sendTimeout)
	defer cancel()
	frame := packet.Tagged(packet.RequestFrame(p.target.mac, p.target.snat, p.target.ip), p.target.vlan)
	if err := w.config.Sender.PacketOut(ctx, p.target.sw, p.target.port, frame); err != nil {
		if w.ctx.Err() == nil {
			w.log.Warn("cannot send an ARP request to an upstream router", "router", p.router, "peer", p.target.ip, "switch", p.target.sw, "error", err)
		}
		return false
	}
	return true
}
