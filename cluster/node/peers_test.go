package node

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestAChangeDuringAReadOfTheMembersIsReadAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), statusInterval*3/2)
		defer cancel()
		start, changed := time.Now(), make(chan struct{})
		var reads []time.Duration
		pollMembers(ctx, func() <-chan struct{} { return changed }, func() {
			if reads = append(reads, time.Since(start)); len(reads) == 1 {
				close(changed)
				changed = make(chan struct{})
			}
		})
		if want := []time.Duration{0, 0, statusInterval}; !slices.Equal(reads, want) {
			t.Errorf("reads at %v, want %v", reads, want)
		}
	})
}
