package announce

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// uplinkLab is a switch whose VMs run there if running is set.
type uplinkLab struct {
	*Switch
	t       *testing.T
	running bool
}

func newUplinkLab(t *testing.T) *uplinkLab {
	l := &uplinkLab{t: t, running: true}
	a := New(slog.New(slog.DiscardHandler), func(model.MAC, model.DPID) bool { return l.running })
	l.Switch = a.NewSwitch(1, func() {})
	l.Read(nil, false)
	return l
}

func vmFlow(n int, uplink string) *ruleset.Flow {
	name := fmt.Sprint(n)
	return flowOf(flow.Rule{Priority: uint16(n), Announce: &flow.Announcement{
		Scope: name, Frame: name, Ports: []flow.Port{flow.NamedPort(uplink)}, VM: model.MAC{2, 0, 0, 0, byte(n >> 8), byte(n)},
	}})
}

// addSilently installs a flow, whose bundle must announce nothing.
func (l *uplinkLab) addSilently(s *Switch, f *ruleset.Flow) {
	s.Wanted(f, true)
	if len(s.Sending(f, ruleset.Ports{"lan": 1, "wan": 2})) > 0 {
		l.t.Error("a VM is announced with its rule")
	}
	s.Installed(f, true)
}

// expect runs the switch for a period as its syncer would, and compares the number of frames.
func (l *uplinkLab) expect(step string, period time.Duration, want int) {
	l.t.Helper()
	end := time.Now().Add(period)
	frames := 0
	for {
		due, next := l.takeDue(time.Now())
		frames += len(due)
		if next.IsZero() || !next.Before(end) {
			break
		}
		time.Sleep(time.Until(next))
	}
	time.Sleep(time.Until(end))
	if frames != want {
		l.t.Errorf("%s: %d frames, want %d", step, frames, want)
	}
}

func TestOnlyAChangedUplinkIsAnnouncedAndInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const vms = 250
		l := newUplinkLab(t)
		for n := range vms {
			l.addSilently(l.Switch, vmFlow(n, "lan"))
		}
		l.addSilently(l.Switch, vmFlow(vms, "wan"))
		l.expect("before a change", time.Minute, 0)
		l.UplinkChanged("lan")
		l.UplinkChanged("lan")
		l.expect("the first batch", uplinkGap, uplinkBatch)
		l.expect("the others", 2*uplinkGap, vms-uplinkBatch)
		l.expect("the repeats", time.Hour, 2*vms)
	})
}

func TestAVMThatMayRunElsewhereIsNotAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newUplinkLab(t)
		f := vmFlow(1, "lan")
		l.addSilently(l.Switch, f)
		l.running = false
		l.UplinkChanged("lan")
		l.expect("during a migration", time.Minute, 0)
		l.running = true
		l.expect("it was cancelled", uplinkRetry/2, 1)
		l.running = false
		l.expect("another begins before the repeats", time.Minute, 0)

		l.UplinkChanged("lan")
		l.expect("a stale interface", 2*uplinkTimeout, 0)
		l.running = true
		l.expect("after the timeout", time.Minute, 0)

		other := l.all.NewSwitch(2, func() {})
		other.Read(nil, false)
		l.addSilently(other, f)
		other.Wanted(f, false)
		other.Installed(f, false)
		l.expect("the rule has left another switch", time.Minute, 0)
	})
}

func TestAChangedUplinkIsAnnouncedWhenItsSwitchReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newUplinkLab(t)
		f := vmFlow(1, "lan")
		l.addSilently(l.Switch, f)
		l.Disconnected()
		l.UplinkChanged("lan")
		l.Read(func(yield func(*ruleset.Flow, time.Duration) bool) { yield(f, time.Hour) }, false)
		l.expect("it is back", time.Minute, 3)
	})
}
