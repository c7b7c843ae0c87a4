package coalesce

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
)

func TestCallersShareTheNextResultAndNeverAnEarlierOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group[string, int]
		var callers sync.WaitGroup
		runs, proceed, got := 0, make(chan struct{}), make([]int, 4)
		for i := range got {
			callers.Go(func() {
				got[i], _ = g.Do(t.Context(), "site", func() (int, error) {
					<-proceed
					runs++
					return runs, nil
				})
			})
			synctest.Wait()
		}
		if other, _ := g.Do(t.Context(), "other", func() (int, error) { return 9, nil }); other != 9 {
			t.Errorf("another key gets %d", other)
		}
		close(proceed)
		callers.Wait()
		if want := []int{1, 2, 2, 2}; !slices.Equal(got, want) || len(g.latest) != 0 {
			t.Errorf("got %v with %d keys left, want %v", got, len(g.latest), want)
		}
	})
}
