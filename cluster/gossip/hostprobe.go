package gossip

import (
	"context"
	"encoding/json"
	"net"
	"net/netip"
	"sync"
	"time"

	"kvnet/internal/pause"
	"kvnet/internal/unwind"
)

// A kernel accepts connections however slow the process is. So a member whose host accepts none fails
// sooner than memberlist would say, and one whose host does gets Config.Grace.
const (
	pingInterval = 150 * time.Millisecond
	// After a lost ping, one of hostDials connections must be accepted within hostTimeout.
	hostDials   = 4
	hostTimeout = 300 * time.Millisecond
	// hostSilence is how long another member must have had no response to agree that a host is down.
	hostSilence = 500 * time.Millisecond
	// mistakeHold is how long memberlist alone decides about a host that was wrongly taken for down.
	mistakeHold = 10 * time.Minute

	hostDownKind = "gossip/host-down"
)

// hostState is what the probes of a member's host have found.
type hostState struct {
	down      bool
	probing   bool
	responded time.Time
	mistaken  time.Time
	// graceEnd is set while a member counts as alive against memberlist.
	graceEnd time.Time
}

// probeHosts probes each other member until ctx ends.
func (g *Gossip) probeHosts(ctx context.Context) {
	var probes sync.WaitGroup
	defer unwind.Wait(probes.Wait)
	for pause.For(ctx, pause.Aligned(pingInterval)) {
		for _, m := range g.Members() {
			if m.Name != g.c.Name && g.view.startProbe(m.Name) {
				probes.Go(func() { g.probeHost(ctx, m) })
			}
		}
	}
}

// startProbe ends a member's grace if that is over, and reports whether the member is to be probed now.
func (v *view) startProbe(name string) (start bool) {
	v.update(name, false, func(e *entry) {
		if time.Now().After(e.host.graceEnd) {
			e.host.graceEnd = time.Time{}
		}
		start = !e.host.probing && !e.left && e.refused.IsZero() && (e.listed || !e.host.graceEnd.IsZero())
		e.host.probing = e.host.probing || start
	})
	return start
}

func (g *Gossip) probeHost(ctx context.Context, m Member) {
	responded := g.ping(m)
	silent := false
	if !responded {
		began := time.Now()
		responded = g.hostResponds(ctx, m)
		// A timeout proves nothing if this server was stalled meanwhile.
		silent = !responded && time.Since(began) < hostTimeout*3/2
	}
	confirmed := silent && m.State == Alive && g.othersConfirm(ctx, m)
	g.view.update(m.Name, false, func(e *entry) {
		e.host.probing = false
		switch {
		case e.Meta.Instance != m.Meta.Instance:
		case responded:
			if e.host.down {
				e.host.mistaken = time.Now()
			}
			e.host.down = false
			e.host.responded = time.Now()
		case silent && !e.listed:
			e.host.graceEnd = time.Time{}
		case confirmed && time.Since(e.host.mistaken) > mistakeHold:
			e.host.down = true
		}
	})
}

func (g *Gossip) ping(m Member) bool {
	address, err := netip.ParseAddrPort(m.Address)
	if err == nil {
		_, err = g.ml.Ping(m.Name, net.UDPAddrFromAddrPort(address))
	}
	return err == nil
}

// hostResponds dials several times, because TCP would repeat a lost SYN only after a second.
func (g *Gossip) hostResponds(ctx context.Context, m Member) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan bool, hostDials)
	for i := range hostDials {
		delay := time.Duration(i) * hostTimeout / (hostDials + 1)
		g.wg.Go(func() {
			if !pause.For(ctx, delay) {
				results <- false
				return
			}
			conn, err := g.sessions.dial(m.Address, hostTimeout-delay)
			if err == nil {
				conn.Close()
			}
			results <- err == nil
		})
	}
	for range hostDials {
		if <-results {
			return true
		}
	}
	return false
}

// othersConfirm reports whether there are other members, and none of them reaches a host. Two servers
// that only miss each other would otherwise take the lead in turns.
func (g *Gossip) othersConfirm(ctx context.Context, suspect Member) (down bool) {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	for _, m := range alive(g.Members()) {
		if m.Name == g.c.Name || m.Name == suspect.Name {
			continue
		}
		response, err := g.Call(ctx, m.Name, hostDownKind, []byte(suspect.Name))
		if err != nil || json.Unmarshal(response, &down) != nil || !down {
			return false
		}
	}
	return down
}

func (g *Gossip) serveHostDown(_ context.Context, _ Member, name []byte) ([]byte, error) {
	down := false
	g.view.update(string(name), false, func(e *entry) { down = time.Since(e.host.responded) > hostSilence })
	return json.Marshal(down)
}
