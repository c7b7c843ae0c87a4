package waves

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type slowSwitch struct {
	added    chan struct{}
	released atomic.Uint64
}

func (s *slowSwitch) Added() <-chan struct{} { return s.added }
func (s *slowSwitch) Release(n uint64)       { s.released.Store(n) }

func TestWavesWaitOnceForASwitchAndMergeMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		quick := &slowSwitch{added: make(chan struct{})}
		close(quick.added)
		hung := &slowSwitch{added: make(chan struct{})}
		var ended, late atomic.Int32
		c := New(time.Second, func(switches []*slowSwitch) {
			ended.Add(1)
			late.Add(int32(len(switches)))
		})
		began := time.Now()
		for number := range uint64(100) {
			c.Add(t.Context(), number+1, []*slowSwitch{quick, hung})
			synctest.Wait()
		}
		if n := quick.released.Load(); n != 0 {
			t.Errorf("version %d is released while a switch lacks its additions", n)
		}
		c.Wait()
		if took := time.Since(began); took != time.Second || ended.Load() != 2 || late.Load() != 1 || quick.released.Load() != 100 {
			t.Errorf("after %s, %d waves with %d late switches have released version %d", took, ended.Load(), late.Load(), quick.released.Load())
		}
	})
}
