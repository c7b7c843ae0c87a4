package openflow

import "kvnet/model"

// reports are the calls of Observer that a session has yet to make. Observer may wait for the state's lock for seconds.
// Meanwhile the reader must answer the switch's probes and deliver its responses, and the writer must write.
type reports struct {
	queue   chan func()   // the reader's, in order
	silence chan struct{} // Session.silent has changed
}

func newReports(n int) reports {
	return reports{queue: make(chan func(), n), silence: make(chan struct{}, 1)}
}

// reportLoop calls Observer until the queue is closed and empty.
func (s *Session) reportLoop() {
	for {
		select {
		case report, ok := <-s.reports.queue:
			if !ok {
				return
			}
			report()
		case <-s.reports.silence:
			// Read only now, so that a silence that has ended during the wait moves no router.
			s.cfg.Observer.SwitchChanged(s.dpid, func(sw *model.Switch) { sw.Silent = s.silent.Load() })
		}
	}
}

// report is for the reader, which waits only if the queue is full.
func (s *Session) report(f func()) { s.reports.queue <- f }

// reportAndWait returns when Observer has this report and all earlier ones.
func (s *Session) reportAndWait(f func()) {
	done := make(chan struct{})
	s.report(func() {
		defer close(done)
		f()
	})
	<-done
}
