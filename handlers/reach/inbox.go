package reach

import (
	"context"
	"maps"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"
)

// inbox collects the probes of one goroutine as they arrive.
type inbox struct {
	p      *Prober
	tokens []token
	news   chan struct{}
	got    [rounds]map[string]bool // gateways by round; guarded by Prober.mu
}

// expected is a probe that is under way.
type expected struct {
	inbox *inbox
	round int
	probe
}

func (p *Prober) newInbox() *inbox {
	in := &inbox{p: p, news: make(chan struct{}, 1)}
	for i := range in.got {
		in.got[i] = map[string]bool{}
	}
	return in
}

// HandlePacketIn takes in a packet that the handler's rules have sent. It never blocks.
func (p *Prober) HandlePacketIn(sw model.DPID, _ uint32, frame []byte) {
	t, ok := tokenOf(frame)
	if !ok {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.expected[t]
	if gateway, ok := e.proves[sw]; ok {
		e.inbox.got[e.round][gateway] = true
		if e.sender != "" {
			e.inbox.got[e.round][e.sender] = true
		}
		pause.Wake(e.inbox.news)
	}
}

func (in *inbox) expect(t token, e expected) {
	in.p.mu.Lock()
	defer in.p.mu.Unlock()
	e.inbox, in.tokens = in, append(in.tokens, t)
	in.p.expected[t] = e
}

// arrived returns the gateways that a probe of a round has passed so far.
func (in *inbox) arrived(round int) map[string]bool {
	in.p.mu.Lock()
	defer in.p.mu.Unlock()
	return maps.Clone(in.got[round])
}

// wait reports whether done became true in time.
func (in *inbox) wait(ctx context.Context, limit time.Duration, done func() bool) bool {
	timeout := time.NewTimer(limit)
	defer timeout.Stop()
	for !done() {
		select {
		case <-in.news:
		case <-timeout.C:
			return done()
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func (in *inbox) close() {
	in.p.mu.Lock()
	defer in.p.mu.Unlock()
	for _, t := range in.tokens {
		delete(in.p.expected, t)
	}
}
