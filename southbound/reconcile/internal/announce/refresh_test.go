package announce

import (
	"fmt"
	"log/slog"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

func refreshedFlow(number int) *ruleset.Flow {
	ip := netip.AddrFrom4([4]byte{10, 0, byte(number >> 8), byte(number)})
	return flowOf(flow.Rule{Priority: uint16(number), Announce: &flow.Announcement{Address: ip, Refresh: fmt.Sprint(number)}})
}

func switchWithAddresses(a *Announcer, d model.DPID, addresses int) *Switch {
	s := a.NewSwitch(d, func() {})
	s.Read(nil, false)
	for i := range addresses {
		s.Wanted(refreshedFlow(i), true)
		s.Installed(refreshedFlow(i), true)
	}
	return s
}

// refreshesDuring counts how often each frame is sent.
func refreshesDuring(s *Switch, d time.Duration) map[string]int {
	sent := map[string]int{}
	for end := time.Now().Add(d); time.Now().Before(end); {
		due, next := s.takeDue(time.Now())
		for _, p := range due {
			if p.kind == refresh {
				sent[p.announcement.Refresh]++
			}
		}
		if next.IsZero() || next.After(end) {
			next = end
		}
		time.Sleep(time.Until(next))
	}
	return sent
}

func TestAddressesTakeTurnsAtABoundedRate(t *testing.T) {
	for addresses, want := range map[int]int{1: 20, 300: 20, 3000: 2} {
		synctest.Test(t, func(t *testing.T) {
			s := switchWithAddresses(New(slog.New(slog.DiscardHandler), nil), 1, addresses)
			sent := refreshesDuring(s, refreshInterval+10*time.Minute)
			for i := range addresses {
				if got := sent[fmt.Sprint(i)]; got != want {
					t.Fatalf("address %d of %d is refreshed %d times in ten minutes, want %d", i, addresses, got, want)
				}
			}
		})
	}
}

func TestOnlyTheSwitchThatServesAnAddressRefreshesIt(t *testing.T) {
	f := refreshedFlow(0)
	for name, change := range map[string]func(*Switch){
		"its rule is being deleted": func(s *Switch) { s.Wanted(f, false) },
		"its rule is missing":       func(s *Switch) { s.Installed(f, false) },
		"it is disconnected":        (*Switch).Disconnected,
		"it is unresponsive":        func(s *Switch) { s.all.SetUnresponsive(s.dpid, true) },
		"another switch responds":   func(s *Switch) { switchWithAddresses(s.all, 2, 1) },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := switchWithAddresses(New(slog.New(slog.DiscardHandler), nil), 1, 1)
			change(s)
			if sent := refreshesDuring(s, time.Hour); len(sent) > 0 {
				t.Errorf("%s: the switch sends %v", name, sent)
			}
			s.Wanted(f, false)
			s.Installed(f, false)
			if s.refreshes.responders.Len() > 0 {
				t.Errorf("%s: a deleted responder stays queued", name)
			}
		})
	}
}

func TestAChangedRuleKeepsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := switchWithAddresses(New(slog.New(slog.DiscardHandler), nil), 1, 1)
		time.Sleep(refreshInterval - time.Second)
		s.Wanted(refreshedFlow(0), false)
		s.Wanted(flowOf(flow.Rule{Announce: &flow.Announcement{Refresh: "changed"}}), true)
		if sent := refreshesDuring(s, 2*time.Second); sent["changed"] != 1 {
			t.Errorf("the switch sends %v, want the changed frame", sent)
		}
	})
}
