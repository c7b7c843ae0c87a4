package migration

import (
	"bytes"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"testing"
	"time"

	"kvnet/agent/host/conntrack"
	"kvnet/agentapi"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testns"
)

func TestMain(m *testing.M) { testns.Main(m) }

// emptyZone returns a writer for the zone of testMove.
func emptyZone(t *testing.T) *conntrack.Writer {
	t.Helper()
	testenv.NeedRoot(t)
	must(t, conntrack.DeleteInZone(testMove.Zone, func(conntrack.Tuple) bool { return true }))
	w, err := conntrack.NewWriter(testMove.Zone)
	must(t, err)
	t.Cleanup(func() { must(t, w.Close()) })
	return w
}

// expectZone compares everything but timeouts.
func expectZone(t *testing.T, zone uint16, records ...record) {
	t.Helper()
	got := map[record]bool{}
	must(t, conntrack.EachRecord(zone, func(r record) { got[with(r, lasting(0))] = true }))
	want := map[record]bool{}
	for _, r := range records {
		want[with(r, lasting(0))] = true
	}
	if !maps.Equal(got, want) {
		t.Errorf("the zone has %+v, want %+v", got, want)
	}
}

func TestACopyStaysWithinTheZonesShare(t *testing.T) {
	neighbours := established("10.0.0.2:1", "192.0.2.1:80")
	must(t, emptyZone(t).Create(neighbours))
	result, err := applySnapshot(testMove, snapshotOf(t, syslog, web, sample[1]), snapshot{}, 3)
	must(t, err)
	if result != (agentapi.CopyResult{NoRoom: 1}) {
		t.Errorf("the result is %+v", result)
	}
	expectZone(t, testMove.Zone, neighbours, web, sample[1])
}

func TestAWriteAllowsForChangesSinceTheDump(t *testing.T) {
	orphan := with(ftpData, expectedBy(ftpControl))
	for name, c := range map[string]struct {
		present       []record
		op            operation
		written, want record
	}{
		"a reply made an entry":  {[]record{with(web, reversed, unreplied)}, create, web, web},
		"the VM made an entry":   {[]record{web}, create, with(web, reversed, unreplied, unmarked), web},
		"it has been replied":    {[]record{with(web, udp)}, update, with(web, udp, unreplied), with(web, udp)},
		"nothing to update":      {nil, update, web, web},
		"nothing to replace":     {nil, replace, web, web},
		"its master has expired": {nil, create, orphan, orphan},
	} {
		t.Run(name, func(t *testing.T) {
			w := emptyZone(t)
			for _, r := range c.present {
				must(t, w.Create(r))
			}
			must(t, write(w, c.op, c.written))
			expectZone(t, testMove.Zone, c.want)
		})
	}
}

func TestOnlyACompleteSnapshotDeletesWhatItLacks(t *testing.T) {
	for name, c := range map[string]struct {
		onSource bool
		omitted  uint32
		age      time.Duration
		want     []record
	}{
		"closed":                    {onSource: true},
		"the source may be flushed": {want: []record{web}},
		"truncated":                 {onSource: true, omitted: 1, want: []record{web}},
		"long after the previous":   {onSource: true, age: time.Minute, want: []record{web}},
	} {
		t.Run(name, func(t *testing.T) {
			must(t, emptyZone(t).Create(web))
			x := &transfer{move: testMove, previous: snapshotOf(t, web), previousTime: time.Now().Add(-c.age), due: time.Now().Add(time.Hour)}
			x.move.OnSource = c.onSource
			x.inbox.put(&download{last: true, omitted: c.omitted, number: 1, release: func() {}})
			w := worker{guard: &conntrack.Guard{}, log: slog.New(slog.DiscardHandler)}
			must(t, w.apply(x))
			expectZone(t, testMove.Zone, c.want...)
		})
	}
}

func runDueJobs(w *worker) {
	for j, ok := w.nextJob(time.Now()); ok && time.Until(j.due) <= 0; j, ok = w.nextJob(time.Now()) {
		w.run(j)
	}
}

func TestALastSnapshotWaitsForNoPauseAndPrecedesTheCleanup(t *testing.T) {
	must(t, emptyZone(t).Create(web))
	forth := &transfer{move: testMove, due: time.Now().Add(time.Hour)}
	forth.move.IsSource = true
	forth.move.Phase = agentapi.MoveArrived
	back := &transfer{move: testMove}
	back.move.Phase = agentapi.MoveAborted
	w := worker{transfers: map[string]*transfer{"back": back, "forth": forth}}
	runDueJobs(&w)
	expectZone(t, testMove.Zone)
	request, _ := forth.outbox.get()
	if s, err := parseSnapshot(request.Body); err != nil || !s.last || s.count != 1 {
		t.Errorf("the source has sent %+v: %v", s, err)
	}
}

func TestOnlyThePortsConnectionsThroughAVIPAreTranslated(t *testing.T) {
	emptyZone(t)
	m := testMove
	m.Balancing = &agentapi.Balancing{
		NATZone: 2, ArrivalZone: 3, Members: m.Addresses, VIPs: []netip.Addr{netip.MustParseAddr("10.0.0.9"), netip.MustParseAddr("fd00::9")},
	}
	through := func(vip string, r record) record {
		r.Translated = true
		r.VIP = endpoint(vip)
		return r
	}
	connection := established("10.1.0.1:1", "10.0.0.1:8080")
	flow := with(established("[fd01::1]:1", "[fd00::1]:53"), udp)
	// The sample also translates from another VIP, to another member, and in the other two zones.
	stored, err := os.ReadFile("testdata/format-1-balanced.snapshot")
	must(t, err)
	s, err := parseSnapshot(stored)
	must(t, err)
	apply := func(current, previous snapshot) {
		t.Helper()
		if result, err := applySnapshot(m, current, previous, 0); err != nil || result != (agentapi.CopyResult{}) {
			t.Errorf("the result is %+v: %v", result, err)
		}
	}
	apply(s, snapshot{})
	expectZone(t, m.Zone)
	expectZone(t, m.Balancing.NATZone, through("10.0.0.9:80", connection), through("[fd00::9]:53", flow))
	expectZone(t, m.Balancing.ArrivalZone, connection)

	apply(snapshot{}, s)
	expectZone(t, m.Balancing.NATZone, through("[fd00::9]:53", flow))
	must(t, deleteLeftBehind(m))
	expectZone(t, m.Balancing.NATZone)
}

// One source port of each client has a connection to the VIP, and one to the member. The later one was remapped.
func TestRemappedPortsAreCopied(t *testing.T) {
	emptyZone(t)
	m := testMove
	m.Balancing = &agentapi.Balancing{NATZone: 2, ArrivalZone: 3, Members: m.Addresses, VIPs: []netip.Addr{netip.MustParseAddr("10.0.0.9")}}
	t.Cleanup(func() { must(t, deleteLeftBehind(m)) })
	balanced := func(r *record) { r.Translated, r.VIP = true, endpoint("10.0.0.9:80") }
	remapped := func(r *record) { r.ClientPort = 40000 }
	want := []record{
		with(inbound("10.1.0.1:40000", "10.0.0.1:8080"), balanced), with(inbound("10.1.0.1:1024", "10.0.0.1:8080"), remapped),
		inbound("10.1.0.2:40000", "10.0.0.1:8080"), with(inbound("10.1.0.2:1024", "10.0.0.1:8080"), balanced, remapped),
	}
	e := encoder{limit: agentapi.MaxSnapshot}
	for _, r := range want {
		e.add(natZone, r)
	}
	stored, err := os.ReadFile("testdata/format-1-remapped.snapshot")
	if written := e.finish(true); err != nil || !bytes.Equal(written, stored) {
		t.Fatalf("the snapshot is written as %x: %v", written, err)
	}
	s, err := parseSnapshot(stored)
	must(t, err)
	if result, err := applySnapshot(m, s, snapshot{}, 0); err != nil || result != (agentapi.CopyResult{}) {
		t.Errorf("the result is %+v: %v", result, err)
	}
	expectZone(t, m.Balancing.NATZone, want...)
}

func TestANodeForgetsOnlyTheTCPChoicesOfAClientThatHasLeft(t *testing.T) {
	emptyZone(t)
	m := testMove
	m.Choices = &agentapi.Choices{Zone: 4, Clients: m.Addresses}
	w, err := conntrack.NewWriter(m.Choices.Zone)
	must(t, err)
	t.Cleanup(func() {
		must(t, w.Close())
		must(t, conntrack.DeleteInZone(m.Choices.Zone, func(conntrack.Tuple) bool { return true }))
	})
	neighbours := established("10.0.0.2:1", "10.1.0.9:80")
	flow := with(established("10.0.0.1:1", "10.1.0.9:53"), udp)
	others := []record{neighbours, flow}
	all := append([]record{established("10.0.0.1:1", "10.1.0.9:80"), established("[fd00::1]:1", "[fd01::9]:80")}, others...)
	for name, c := range map[string]struct {
		phase    agentapi.MovePhase
		isSource bool
		want     []record
	}{
		"before the handover":                {agentapi.MoveCopying, true, all},
		"after an abort":                     {agentapi.MoveAborted, true, all},
		"with the old interface still there": {agentapi.MoveArrived, true, others},
		"when the old interface is removed":  {agentapi.MoveAborted, false, others},
	} {
		t.Run(name, func(t *testing.T) {
			must(t, conntrack.DeleteInZone(m.Choices.Zone, func(conntrack.Tuple) bool { return true }))
			for _, r := range all {
				must(t, w.Create(r))
			}
			x := &transfer{move: m}
			x.move.Phase = c.phase
			x.move.IsSource = c.isSource
			x.move.OnSource = true
			x.move.OnTarget = c.phase != agentapi.MoveAborted
			runDueJobs(&worker{transfers: map[string]*transfer{"move": x}})
			expectZone(t, m.Choices.Zone, c.want...)
		})
	}
}
