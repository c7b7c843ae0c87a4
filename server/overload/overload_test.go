package overload

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAnOverloadIsReportedForTenMinutes(t *testing.T) {
	for want, counters := range map[string]Counters{
		"":                       {Term: 4, Stalled: 9 * time.Second, Syncs: 1000, SlowSyncs: 99},
		"held 7 elections":       {Term: 7},
		"waited 30s for the CPU": {Stalled: 30 * time.Second},
		"suspended for 52s":      {Paused: 52 * time.Second},
		"for 12 of 40 syncs":     {Syncs: 40, SlowSyncs: 12},
	} {
		synctest.Test(t, func(t *testing.T) {
			var now atomic.Pointer[Counters]
			now.Store(&Counters{})
			h := History{Read: func() Counters { return *now.Load() }}
			go h.Run(t.Context())
			found := func() (text string) {
				own, elections := h.Findings("server a")
				for _, f := range append(own, elections...) {
					text += f.Found
				}
				return text
			}
			time.Sleep(time.Hour + time.Second)
			now.Store(&counters)
			time.Sleep(9 * time.Minute)
			if got := found(); !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("found %q, want %q", got, want)
			}
			time.Sleep(time.Minute)
			if got := found(); got != "" {
				t.Errorf("still found %q", got)
			}
		})
	}
}
