package testcluster

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"

	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// Ping waits until target responds to a ping from ns.
func Ping(t testing.TB, ns *netns.NS, target netip.Addr) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Limit)
	defer cancel()
	if err := probe.Ping(ctx, ns, target); err != nil {
		t.Fatal(err)
	}
}

// Traffic is a steady stream of pings.
type Traffic struct {
	target netip.Addr
	stream *probe.Stream
	stop   func() probe.Result
}

// StartTraffic waits until target responds, and then pings it 20 times a second.
func StartTraffic(t testing.TB, ns *netns.NS, target netip.Addr) *Traffic {
	t.Helper()
	Ping(t, ns, target)
	stream, err := probe.StartPing(ns, target, 50*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	tr := &Traffic{target: target, stream: stream, stop: sync.OnceValue(stream.Stop)}
	t.Cleanup(func() { tr.stop() })
	return tr
}

// Stop waits for some more responses, which shows that the path still works, and ends the stream.
func (tr *Traffic) Stop(t testing.TB) probe.Result {
	t.Helper()
	want := tr.stream.Answered() + 20
	Eventually(t, fmt.Sprint("responses from ", tr.target), func() error {
		if got := tr.stream.Answered(); got < want {
			return fmt.Errorf("%d of %d requests have one", got, tr.stream.Position())
		}
		return nil
	})
	return tr.stop()
}

// RequireNoLoss is Stop, and fails the test if a packet that was sent before the call is lost.
func (tr *Traffic) RequireNoLoss(t testing.TB) {
	t.Helper()
	end := tr.stream.Position()
	r := tr.Stop(t)
	if r.Err != nil || len(r.Lost) > 0 && r.Lost[0] < end {
		t.Errorf("pings to %s: %s", tr.target, r)
		return
	}
	t.Logf("pings to %s: %s", tr.target, r)
}
