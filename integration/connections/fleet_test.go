package connections

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"kvnet/integration/internal/workload"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
)

var kinds = []workload.Kind{workload.Echo, workload.Push, workload.Upload, workload.ServerFirst}

// way is where connections come from and go to.
type way struct {
	name    string
	clients []*netns.NS
	service netip.AddrPort
	// clientOutside and serverOutside say which end is no VM, if one is.
	clientOutside, serverOutside bool
}

// farSpeaks reports whether a machine outside speaks first.
func (w way) farSpeaks(k workload.Kind) bool {
	if k.ServerSends() {
		return w.serverOutside
	}
	return w.clientOutside
}

// fleet are connections of all kinds on one way.
type fleet struct {
	way
	services    *workload.Services
	senders     sync.WaitGroup
	connections []*workload.Connection
	failures    []error // why each could not be made, or has ended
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
		if f.connections[i] == nil || f.failures[i] != nil {
			missing = append(missing, i)
		}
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
	f.failures[missing[0]] = nil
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
	dial, cancel := context.WithTimeout(ctx, ovs.Patience(dialTime))
	defer cancel()
	c, err := f.services.Open(dial, kinds[i%len(kinds)], f.clients[i/len(kinds)%len(f.clients)], f.service)
	if err != nil {
		return err
	}
	f.connections[i] = c
	f.senders.Go(func() { c.Run(ctx, time.Second) })
	return nil
}

// begin comes before a change.
func (f *fleet) begin() {
	for _, c := range f.connections {
		if c != nil {
			c.LongestDelay() // starts a new measurement
		}
	}
}

// verify comes after a change. It waits until it is known of each connection whether it lives on, or ctx ends.
func (f *fleet) verify(ctx context.Context) {
	var wg sync.WaitGroup
	for i, c := range f.connections {
		if f.failures[i] == nil {
			wg.Go(func() { f.failures[i] = c.Verify(ctx) })
		}
	}
	wg.Wait()
}

// tally is what became of the connections of one kind.
type tally struct {
	kind       workload.Kind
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
		if f.failures[i] != nil {
			t.reason = f.failures[i]
			continue
		}
		t.alive++
		t.longest = max(t.longest, c.LongestDelay())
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
func (r result) lost(of func(workload.Kind) bool) (all, lost int, reason error) {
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
			c.Close()
		}
	}
	f.senders.Wait()
}
