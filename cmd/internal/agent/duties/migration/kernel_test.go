package migration

import (
	"log/slog"
	"maps"
	"testing"
	"time"

	"kvnet/cmd/internal/agentapi"
	"kvnet/cmd/internal/host/conntrack"
	"kvnet/internal/testenv"
	"kvnet/internal/testns"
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
func expectZone(t *testing.T, records ...record) {
	t.Helper()
	got := map[record]bool{}
	must(t, conntrack.EachRecord(testMove.Zone, func(r record) { got[with(r, lasting(0))] = true }))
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
	expectZone(t, neighbours, web, sample[1])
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
			expectZone(t, c.want)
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
			x.inbox.put(&download{snapshot: snapshot{last: true, omitted: c.omitted}, number: 1, release: func() {}})
			w := worker{guard: &conntrack.Guard{}, log: slog.New(slog.DiscardHandler)}
			must(t, w.apply(x))
			expectZone(t, c.want...)
		})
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
	for j, ok := w.nextJob(time.Now()); ok && time.Until(j.due) <= 0; j, ok = w.nextJob(time.Now()) {
		w.run(j)
	}
	expectZone(t)
	request, _ := forth.outbox.get()
	if s, err := parseSnapshot(request.Body); err != nil || !s.last || s.count != 1 {
		t.Errorf("the source has sent %+v: %v", s, err)
	}
}
