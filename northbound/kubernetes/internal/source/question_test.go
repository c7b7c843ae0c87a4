package source

import (
	"errors"
	"sync"
	"testing"
)

func TestNobodyGetsAnAnswerThatIsOlderThanTheAsking(t *testing.T) {
	var q question
	var all sync.WaitGroup
	first, more := make(chan struct{}), make(chan struct{})
	all.Go(func() {
		_ = q.ask(func() error { close(first); <-more; return errors.New("old") })
	})
	<-first
	for range 50 {
		all.Go(func() {
			if err := q.ask(func() error { return nil }); err != nil {
				t.Errorf("an answer of before: %v", err)
			}
		})
	}
	close(more)
	all.Wait()
}
