package announce

import (
	"log/slog"
	"slices"
	"testing"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

func flowOf(r flow.Rule) *ruleset.Flow {
	return ruleset.Target{}.Flow(slices.Collect(new(ruleset.Encoder).Block("o", []*flow.Rule{&r}, nil).Rules()))
}

func TestAnAddressIsAnnouncedWhenItsFormerSwitchHasLostIt(t *testing.T) {
	f := flowOf(flow.Rule{Announce: &flow.Announcement{Ports: []flow.Port{flow.Local}, Frame: "frame"}})
	for name, lose := range map[string]func(*Switch){
		"the deletion is confirmed": func(s *Switch) { s.Installed(f, false) },
		"it is unresponsive":        func(s *Switch) { s.all.SetUnresponsive(s.dpid, true) },
		"a confirmation follows the end of its session": func(s *Switch) {
			s.Disconnected()
			s.Installed(f, true)
		},
	} {
		a := New(slog.New(slog.DiscardHandler), nil)
		add := func(d model.DPID, packets int) *Switch {
			s := a.NewSwitch(d, func() {})
			s.Read(nil, false)
			s.Wanted(f, true)
			if n := len(s.Sending(f, nil)); n != packets {
				t.Errorf("%s: the bundle of switch %s has %d packets, want %d", name, d, n, packets)
			}
			s.Installed(f, true)
			return s
		}
		former := add(1, 1)
		next := add(2, 0)
		former.Wanted(f, false)
		if due, later := next.Due(nil); len(due) > 0 || !later.IsZero() {
			t.Errorf("%s: announced too early", name)
		}
		lose(former)
		if due, _ := next.Due(nil); len(due) == 0 || a.elsewhere(address{}, next) {
			t.Errorf("%s: not announced", name)
		}
	}
}

// A gateway that has returned confirms bundles before its silence is known to have ended.
func TestAnAddressThatMovesToAnUnresponsiveSwitchIsAnnouncedWhenThatResponds(t *testing.T) {
	f := flowOf(flow.Rule{Announce: &flow.Announcement{Ports: []flow.Port{flow.Local}, Frame: "frame"}})
	a := New(slog.New(slog.DiscardHandler), nil)
	add := func(d model.DPID) *Switch {
		s := a.NewSwitch(d, func() {})
		s.Read(nil, false)
		s.Wanted(f, true)
		s.Sending(f, nil)
		s.Installed(f, true)
		return s
	}
	announcesOnReturn := func(s *Switch) bool {
		a.SetUnresponsive(s.dpid, false)
		due, _ := s.Due(nil)
		return len(due) > 0
	}
	former := add(1)
	a.SetUnresponsive(2, true)
	next := add(2)
	former.Wanted(f, false)
	former.Installed(f, false)
	if !announcesOnReturn(next) {
		t.Error("the address is not announced")
	}

	a.SetUnresponsive(next.dpid, true)
	if announcesOnReturn(next) {
		t.Error("an address that has not moved is announced")
	}
}
