package tap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// The cookie of a tap has a mark, the number of its experiment, and its index there.
const (
	cookieMark uint64 = 0x6a6b << 48
	markMask   uint64 = 0xffff << 48
	indexMask  uint64 = 1<<24 - 1
)

const (
	priority = 65535
	// lifetime is when a switch removes a tap by itself, in seconds.
	lifetime = 20
	// ioTimeout bounds how long switches may take to add or remove taps.
	ioTimeout = 5 * time.Second
	// revalidation is the time that switches get to apply the taps to their cached flows. A TCP probe
	// that passes unseen may leave a reset connection behind, whose state drops the probe's copies.
	revalidation = 200 * time.Millisecond
	// repeatEvery is the time between two copies of a probe. A tunnel loses the first packet while
	// its host asks for the MAC of the other end.
	repeatEvery = 500 * time.Millisecond
	maxFrames   = 16 // that are kept of one tap
	maxLen      = 1024
)

// Owns reports whether a cookie is that of a tap.
func Owns(cookie uint64) bool { return cookie&markMask == cookieMark }

// Experiment is a set of packets to send, and of places to look for them.
type Experiment struct {
	// Taps are rules with different matches, and with ports by number. Their actions
	// say what happens to a packet after it has been seen.
	Taps   []flow.Rule
	Probes []Probe
	// Wait is how long the probes are repeated, unless Enough is true before. Enough may be nil.
	Wait   time.Duration
	Enough func(Seen) bool
	// SwitchName names a switch in errors. If it is nil, they have the datapath id.
	SwitchName func(model.DPID) string
}

func (x Experiment) name(d model.DPID) string {
	if x.SwitchName == nil {
		return "switch " + d.String()
	}
	return x.SwitchName(d)
}

// Probe is a frame, and what a switch does with it.
type Probe struct {
	Switch  model.DPID
	InPort  uint32 // 0: the controller
	Actions []flow.Action
	Frame   []byte
}

// Seen holds the first frames that each tap has seen, by its index.
type Seen [][][]byte

// Runner runs one experiment at a time, so that taps don't replace each other.
type Runner struct {
	session func(model.DPID) *openflow.Session
	turn    chan struct{}
	inbox   atomic.Pointer[chan openflow.PacketIn] // nil: no experiment runs
}

// NewRunner returns a Runner. session returns nil for a switch that is not connected.
func NewRunner(session func(model.DPID) *openflow.Session) *Runner {
	return &Runner{session: session, turn: make(chan struct{}, 1)}
}

// PacketIn takes a packet that a tap has sent. It never blocks.
func (r *Runner) PacketIn(p openflow.PacketIn) {
	if inbox := r.inbox.Load(); inbox != nil {
		p.Data = slices.Clone(p.Data)
		select {
		case *inbox <- p:
		default: // the probe is repeated
		}
	}
}

// Run runs an experiment.
func (r *Runner) Run(ctx context.Context, x Experiment) (_ Seen, err error) {
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for another trace or check to finish: %w", ctx.Err())
	}
	cookie := cookieMark | rand.Uint64()&^markMask&^indexMask
	add, remove, probes := batch{}, batch{}, batch{}
	for i, t := range x.Taps {
		t.Priority, t.Actions = priority, append([]flow.Action{flow.Output{Port: flow.Controller, MaxLen: maxLen}}, t.Actions...)
		e, err := openflow.EncodeRule(t)
		if err != nil {
			return nil, fmt.Errorf("build a capture rule for %s: %w", x.name(t.Switch), err)
		}
		add[t.Switch] = append(add[t.Switch], openflow.AddFlowFor(e, cookie|uint64(i), lifetime))
		remove[t.Switch] = []openflow.Message{openflow.DeleteFlows(0xff, cookieMark, markMask)}
	}
	for _, p := range x.Probes {
		m, err := openflow.PacketFrom(cmp.Or(p.InPort, flow.Controller.Number), p.Actions, p.Frame)
		if err != nil {
			return nil, fmt.Errorf("build a test packet for %s: %w", x.name(p.Switch), err)
		}
		probes[p.Switch] = append(probes[p.Switch], m)
	}
	defer func() {
		if failure := r.send(context.WithoutCancel(ctx), x, remove); failure != nil && err == nil {
			err = fmt.Errorf("remove the capture rules: %w", failure)
		}
	}()
	if err := r.send(ctx, x, add); err != nil {
		return nil, fmt.Errorf("add capture rules: %w", err)
	}
	return r.watch(ctx, x, cookie, probes)
}

// watch sends the probes, and collects what the taps see.
func (r *Runner) watch(ctx context.Context, x Experiment, cookie uint64, probes batch) (Seen, error) {
	inbox := make(chan openflow.PacketIn, 256+len(x.Taps))
	r.inbox.Store(&inbox)
	defer r.inbox.Store(nil)
	seen := make(Seen, len(x.Taps))
	next := time.NewTimer(revalidation)
	defer next.Stop()
	for left := x.Wait; ; {
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("wait for test packets: %w", ctx.Err())
		case <-next.C:
			if left <= 0 {
				return seen, nil
			}
			if err := r.send(ctx, x, probes); err != nil {
				return nil, fmt.Errorf("send test packets: %w", err)
			}
			left -= repeatEvery
			next.Reset(repeatEvery)
		case p := <-inbox:
			if i := p.Cookie ^ cookie; i < uint64(len(seen)) && len(seen[i]) < maxFrames {
				if seen[i] = append(seen[i], p.Data); x.Enough != nil && x.Enough(seen) {
					return seen, nil
				}
			}
		}
	}
}

// batch holds messages by switch.
type batch map[model.DPID][]openflow.Message

func (r *Runner) send(ctx context.Context, x Experiment, b batch) error {
	ctx, cancel := context.WithTimeout(ctx, ioTimeout)
	defer cancel()
	var g errgroup.Group
	for d, msgs := range b {
		g.Go(func() error {
			err := errors.New("it is not connected")
			if s := r.session(d); s != nil {
				err = s.SendAll(ctx, msgs)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", x.name(d), err)
			}
			return nil
		})
	}
	return g.Wait()
}
