package reconcile

import (
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow/oftest"
)

func TestAPacketGoesToTheHandlersThatClaimTheRuleThatSentIt(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		var mu sync.Mutex
		got := map[string][]string{}
		for _, handler := range []string{"w/dhcp", "w/arp", "w/none"} {
			w.engine.Receive(handler, func(_ model.DPID, _ uint32, frame []byte) {
				mu.Lock()
				defer mu.Unlock()
				got[handler] = append(got[handler], string(frame))
			})
		}
		const dhcp = "table=31,priority=100,udp,tp_dst=67,actions=CONTROLLER:65535"
		const arp = "table=31,priority=100,arp,arp_op=2,actions=CONTROLLER:65535"
		const both = "table=31,priority=100,arp,arp_op=1,actions=CONTROLLER:65535"
		s := w.connect(oftest.New(1))
		w.want("dhcp/1", rule(t, 1, dhcp), rule(t, 1, both))
		w.want("dhcp/2", rule(t, 1, dhcp))
		w.want("arp/1", rule(t, 1, arp), rule(t, 1, both))
		holds(t, s, dhcp, arp, both)
		cookies := s.Cookies()
		for i, r := range s.Rules() {
			s.PacketIn(1, r.Table, cookies[i], []byte(r.String()))
		}
		s.PacketIn(1, 31, 42, []byte("unknown"))

		want := map[string][]string{"w/dhcp": {dhcp, both, "unknown"}, "w/arp": {arp, both, "unknown"}, "w/none": {"unknown"}}
		until(t, "the last packet is there", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return slices.Contains(got["w/dhcp"], "unknown") && slices.Contains(got["w/arp"], "unknown") && slices.Contains(got["w/none"], "unknown")
		})
		for handler, frames := range want {
			slices.Sort(frames)
			slices.Sort(got[handler])
			if !slices.Equal(got[handler], frames) {
				t.Errorf("%s got\n  %q\nwant\n  %q", handler, got[handler], frames)
			}
		}
	})
}

func TestReceiverOfSeveralHandlersGetsEachPacketOnce(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, nil)
		var mu sync.Mutex
		var got []string
		w.engine.Subscribe(func(_ model.DPID, _ uint32, frame []byte) {
			mu.Lock()
			defer mu.Unlock()
			got = append(got, string(frame))
		}, "w/a", "w/b")
		const (
			onlyA = "table=31,priority=1,actions=CONTROLLER:65535"
			onlyB = "table=31,priority=2,actions=CONTROLLER:65535"
			both  = "table=31,priority=3,actions=CONTROLLER:65535"
			other = "table=31,priority=4,actions=CONTROLLER:65535"
		)
		s := w.connect(oftest.New(1))
		w.want("a/1", rule(t, 1, onlyA), rule(t, 1, both))
		w.want("b/1", rule(t, 1, onlyB), rule(t, 1, both))
		w.want("c/1", rule(t, 1, other))
		holds(t, s, onlyA, onlyB, both, other)
		s.PacketIn(1, 31, 42, []byte("unknown"))
		for i, cookie := range s.Cookies() {
			s.PacketIn(1, 31, cookie, []byte(s.Rules()[i].String()))
		}
		s.PacketIn(1, 31, 42, []byte("last"))

		var frames []string
		until(t, "the last packet has arrived", func() bool {
			mu.Lock()
			defer mu.Unlock()
			frames = slices.Sorted(slices.Values(got))
			return slices.Contains(frames, "last")
		})
		if want := []string{"last", onlyA, onlyB, both, "unknown"}; !slices.Equal(frames, want) {
			t.Errorf("got %q, want %q", frames, want)
		}
	})
}

func TestPacketInDoesNotWaitForPlannerOrWorker(t *testing.T) {
	// A syncer logs a conflict while it holds its lock.
	syncer := newGate("")
	stopAtConflict := func(_ []string, a slog.Attr) slog.Attr {
		if strings.Contains(a.Value.String(), "w/loser") {
			pause.Wake(syncer.reached)
			<-syncer.open
		}
		return a
	}
	w := newWorld(t, func(c *Config) {
		c.Logger = slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: stopAtConflict}))
	})
	defer close(syncer.open)
	got := make(chan string, 2)
	for _, handler := range []string{"other", "w"} {
		w.engine.Receive(handler, func(model.DPID, uint32, []byte) { got <- handler })
	}
	const punt = "table=31,priority=2,actions=CONTROLLER:65535"
	s := w.connect(oftest.New(1))
	w.want("punt", rule(t, 1, punt))
	holds(t, s, punt)
	cookie := s.Cookies()[0]

	w.want("first", rule(t, 1, "table=31,priority=1,actions=drop"))
	w.want("loser", rule(t, 1, "table=31,priority=1,actions=goto_table:32"))
	until(t, "the syncer is stopped", func() bool { return len(syncer.reached) > 0 })
	planner := newGate("w/slow")
	defer close(planner.open)
	w.wishes.gate.Store(planner)
	w.touch("slow")
	until(t, "the planner is stopped", func() bool { return len(planner.reached) > 0 })

	s.PacketIn(1, 31, cookie, []byte("frame"))
	until(t, "the packet is delivered", func() bool { return len(got) > 0 })
	if handler := <-got; handler != "w" {
		t.Errorf("%s got the packet", handler)
	}
}
