package localswitch

import (
	"context"
	"time"

	"github.com/prometheus/procfs"

	"kvnet/internal/pause"
)

// limits tell a daemon that hangs from a slow one. Both leave a request without a response, but a slow one computes, or waits
// for a processor or a disk. Samples are counted instead of time, which also passes while the whole host is paused.
type limits struct {
	// requestInterval is the pause after a response.
	requestInterval time.Duration
	sampleInterval  time.Duration
	// idleSamples is how often a daemon may be seen doing nothing.
	idleSamples int
	// cpuTime is how long one of its threads may compute. More is an endless loop.
	cpuTime time.Duration
}

var hangLimits = limits{requestInterval: 5 * time.Second, sampleInterval: time.Second, idleSamples: 60, cpuTime: 5 * time.Minute}

// awaitHang returns true when a daemon hangs, and false when ctx ends.
func (d *daemons) awaitHang(ctx context.Context, name string, pid int) bool {
	for pause.For(ctx, hangLimits.requestInterval) {
		pending, end := context.WithCancel(ctx)
		done := make(chan struct{})
		go func() {
			defer close(done)
			defer end()
			_ = d.command(pending, "ovs-appctl", "--target", name, "version").Run() // only a request that stays open counts
		}()
		hangs := hangLimits.exceeded(pending, pid)
		end()
		<-done
		if hangs {
			return true
		}
	}
	return false
}

// exceeded watches a process until it is beyond the limits, or ctx ends.
func (l limits) exceeded(ctx context.Context, pid int) bool {
	var first, last sample
	for idle := 0; pause.For(ctx, l.sampleInterval); {
		now, err := sampleOf(pid)
		if err != nil {
			continue
		}
		if first.cpuTime == nil {
			first = now
		}
		for thread, before := range first.cpuTime {
			if now.cpuTime[thread]-before >= l.cpuTime {
				return true
			}
		}
		if now.cpuTime[pid] != last.cpuTime[pid] { // the main thread responds
			idle = 0
		} else if !now.active { // it may wait for another
			idle++
		}
		if idle >= l.idleSamples {
			return true
		}
		last = now
	}
	return false
}

type sample struct {
	// active says that a thread runs, could run, or waits in the kernel, where no signal would help.
	active  bool
	cpuTime map[int]time.Duration // by thread
}

func sampleOf(pid int) (sample, error) {
	threads, err := procfs.AllThreads(pid)
	s := sample{cpuTime: map[int]time.Duration{}}
	for _, thread := range threads {
		if stat, err := thread.Stat(); err == nil { // or it has ended
			s.active = s.active || stat.State == "R" || stat.State == "D"
			s.cpuTime[thread.PID] = time.Duration(stat.CPUTime() * float64(time.Second))
		}
	}
	return s, err
}
