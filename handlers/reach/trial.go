package reach

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/southbound/flow"
)

const (
	rounds = 4
	// arrivalTimeout bounds the wait for the first probe of a round, and for a loopback.
	arrivalTimeout = time.Second
	// poll is how often a wait looks for a gateway that has become unresponsive.
	poll = 25 * time.Millisecond
)

// probe is a frame that one switch sends.
type probe struct {
	from    model.DPID
	actions []flow.Action
	source  model.MAC
	vlan    uint16
	// proves names the gateway that is reached if the frame arrives at a switch.
	proves map[model.DPID]string
	// sender is the worker that sends it. If that is a gateway too, the arrival proves it as well. Otherwise a
	// combined node would be blamed for the delay of its only witness.
	sender string
}

// subject is a gateway under test.
type subject struct {
	node *model.Node
	// loopback is its switch with the rules for the probes.
	loopback model.DPID
	// uncontrolled says that lost probes count against it even while it does not respond to the leader.
	uncontrolled bool
}

// trial compares the gateways on one next hop. Its steps follow each other by cause and not by the clock:
// a round counts against a gateway only after a probe has arrived through another one, and after its own
// switch has then passed a loopback frame. So a stalled server or switch delays the result, but cannot change it.
type trial struct {
	probes   []probe
	subjects map[string]subject
	interval time.Duration // between rounds
}

// result is the outcome of a trial.
type result struct{ reachable, unreachable []string }

// run returns an empty result if a probe cannot be sent.
func (p *Prober) run(ctx context.Context, t trial) result {
	in := p.newInbox()
	defer in.close()
	open := maps.Clone(t.subjects) // no probe has arrived through them
	var done int
	for done < rounds && len(open) > 0 {
		for _, x := range t.probes {
			if !p.send(ctx, in, x, done) {
				return result{}
			}
		}
		some := in.wait(ctx, arrivalTimeout, func() bool { return len(in.arrived(done)) > 0 })
		all := func() bool {
			arrived := in.arrived(done)
			maps.DeleteFunc(open, func(h string, _ subject) bool { return arrived[h] })
			return len(open) == 0
		}
		if !in.wait(ctx, t.interval, all) {
			p.dropStalled(ctx, open)
		}
		if done++; !some {
			break
		}
	}
	var r result
	for _, h := range slices.Sorted(maps.Keys(t.subjects)) {
		passed := 0
		for round := range done {
			if in.arrived(round)[h] {
				passed++
			}
		}
		if _, tested := open[h]; passed == 0 && tested {
			r.unreachable = append(r.unreachable, h)
		} else if passed == done {
			r.reachable = append(r.reachable, h)
		}
	}
	return r
}

// dropStalled removes the gateways whose switch does not show that it runs and has its rules.
func (p *Prober) dropStalled(ctx context.Context, subjects map[string]subject) {
	in := p.newInbox()
	defer in.close()
	for h, s := range subjects {
		p.send(ctx, in, probe{from: s.loopback, actions: []flow.Action{flow.Output{Port: flow.Table}}, source: loopbackMAC, proves: map[model.DPID]string{s.loopback: h}}, 0)
	}
	stalled := func() (out []string) {
		db, arrived := p.db.Snapshot(), in.arrived(0)
		for h, s := range subjects {
			if !arrived[h] && (!s.uncontrolled || decide.Heard(db, s.node)) {
				out = append(out, h)
			}
		}
		return out
	}
	for range arrivalTimeout / poll {
		if in.wait(ctx, poll, func() bool { return len(stalled()) == 0 }) {
			return
		}
	}
	for _, h := range stalled() {
		delete(subjects, h)
	}
}

// send reports whether the probe was sent. It tries twice, since the switch's queue may be full.
func (p *Prober) send(ctx context.Context, in *inbox, x probe, round int) bool {
	var t token
	_, _ = rand.Read(t[:]) // never fails
	in.expect(t, expected{round: round, probe: x})
	frame := probeFrame(x.source, x.vlan, t)
	return p.sender.PacketThrough(ctx, x.from, x.actions, frame) == nil ||
		pause.For(ctx, poll) && p.sender.PacketThrough(ctx, x.from, x.actions, frame) == nil
}
