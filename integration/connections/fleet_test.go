package connections

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/ovs"
)

// way is where connections come from and go to.
type way struct {
	name    string
	clients []place
	service netip.AddrPort
	// clientOutside and serverOutside say which end is no VM, if one is.
	clientOutside, serverOutside bool
}

// farSpeaks reports whether a machine outside speaks first.
func (w way) farSpeaks(k kind) bool {
	if k.serverSpeaks() {
		return w.serverOutside
	}
	return w.clientOutside
}

// fleet are connections of all kinds on one way.
type fleet struct {
	way
	*services
	round       atomic.Int64
	connections []*connection // nil: it could not be made
	failures    []error       // why not
}

const (
	// dialTime is what a connection may take to be made.
	dialTime = 5 * time.Second
	// dialers is how many are made at a time.
	dialers = 16
)

// fill makes the connections that are missing to n. If not even the first can be made, it
// tries no other one.
func (f *fleet) fill(ctx context.Context, n int) {
	var missing []int
	for i := range n {
		if i == len(f.connections) {
			f.connections, f.failures = append(f.connections, nil), append(f.failures, nil)
		}
		if c := f.connections[i]; c != nil {
			if alive, _, _ := c.state(f.round.Load()); alive {
				continue
			}
			c.end(net.ErrClosed)
			f.connections[i] = nil
		}
		missing = append(missing, i)
	}
	if len(missing) == 0 {
		return
	}
	if err := f.open(ctx, missing[0]); err != nil {
		for _, i := range missing {
			f.failures[i] = err
		}
		return
	}
	var wg sync.WaitGroup
	for d := range dialers {
		wg.Go(func() {
			for k := 1 + d; k < len(missing); k += dialers {
				f.failures[missing[k]] = f.open(ctx, missing[k])
			}
		})
	}
	wg.Wait()
}

// open makes one connection and waits until data has passed in both directions.
func (f *fleet) open(ctx context.Context, i int) error {
	ctx, cancel := context.WithTimeout(ctx, ovs.Patience(dialTime))
	defer cancel()
	from := f.clients[i/len(kinds)%len(f.clients)]
	clientEnd, serverEnd, err := f.services.open(ctx, from, f.service)
	if err != nil {
		return err
	}
	c := start(kinds[i%len(kinds)], clientEnd, serverEnd, &f.round)
	f.connections[i] = c
	if c.kind == idle {
		c.speak(f.round.Load())
	}
	return cluster.Await(ctx, dialTime, "data in both directions", func() error {
		alive, _, err := c.state(f.round.Load())
		if !alive && err == nil {
			err = errors.New("there is no answer")
		}
		return err
	})
}

// begin comes before a change.
func (f *fleet) begin() {
	for _, c := range f.connections {
		if c != nil {
			c.reset()
		}
	}
}

// next comes after a change: what is sent from now on has to be answered.
func (f *fleet) next() {
	round := f.round.Add(1)
	for _, c := range f.connections {
		if c != nil && c.kind == idle {
			c.speak(round)
		}
	}
}

// wait waits until it is known of each connection whether it lives on, or ctx ends.
func (f *fleet) wait(ctx context.Context) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for _, c := range f.connections {
		for c != nil && ctx.Err() == nil {
			if alive, _, err := c.state(f.round.Load()); alive || err != nil {
				break
			}
			<-tick.C
		}
	}
}

// tally is what became of the connections of one kind.
type tally struct {
	kind       kind
	all, alive int
	// longest is how long a frame was under way on one that lives on.
	longest time.Duration
	// reason is why one of the others has ended.
	reason error
}

func (t tally) String() string {
	s := fmt.Sprintf("%s %d of %d", t.kind, t.alive, t.all)
	if t.alive > 0 {
		s += fmt.Sprintf(", %.1f s", t.longest.Seconds())
	}
	return s
}

// result is what became of all.
type result []tally

func (f *fleet) result() result {
	r := make(result, len(kinds))
	for i, c := range f.connections {
		t := &r[i%len(kinds)]
		t.kind = kinds[i%len(kinds)]
		t.all++
		if c == nil {
			t.reason = f.failures[i]
			continue
		}
		alive, longest, err := c.state(f.round.Load())
		switch {
		case alive:
			t.alive++
			t.longest = max(t.longest, longest)
		case err != nil:
			t.reason = err
		default:
			t.reason = errors.New("no answer")
		}
	}
	return r
}

func (r result) String() string {
	parts := make([]string, 0, len(r))
	for _, t := range r {
		parts = append(parts, fmt.Sprintf("%-27s", t))
	}
	return strings.TrimSpace(strings.Join(parts, " "))
}

// lost counts the connections of some kinds, and those of them that have ended, with the
// reason of one.
func (r result) lost(of func(kind) bool) (all, lost int, reason error) {
	for _, t := range r {
		if !of(t.kind) {
			continue
		}
		all, lost = all+t.all, lost+t.all-t.alive
		if t.reason != nil {
			reason = t.reason
		}
	}
	return all, lost, reason
}

// close ends all connections.
func (f *fleet) close() {
	for _, c := range f.connections {
		if c != nil {
			c.end(net.ErrClosed)
		}
	}
}
