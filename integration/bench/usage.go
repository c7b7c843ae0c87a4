package bench

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/integration/server"
)

// usage is what a server has used since it was started.
type usage struct {
	cpu  time.Duration
	peak int64   // bytes of resident memory
	live float64 // bytes of the heap after a collection
}

func (u usage) String() string { return short(u.cpu) + " of CPU, " + u.memory() }

func (u usage) memory() string {
	return fmt.Sprintf("%d MiB at peak, %.0f MiB live", u.peak>>20, u.live/(1<<20))
}

// usageOf costs the server nothing, and so leaves out the live heap.
func usageOf(s *server.Server) (u usage, err error) {
	if u.cpu, err = cpuTimeOf(s); err != nil {
		return u, err
	}
	u.peak, err = peakOf(s.PID())
	return u, err
}

// peakOf returns the most resident memory that a running process has had, in bytes.
func peakOf(pid int) (peak int64, err error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err == nil {
		_, rest, _ := strings.Cut(string(status), "VmHWM:")
		_, err = fmt.Sscan(rest, &peak)
	}
	if err != nil {
		return 0, fmt.Errorf("read the peak memory of process %d: %w", pid, err)
	}
	return peak << 10, nil
}

// metricOf reads a metric without labels.
func metricOf(ctx context.Context, s *server.Server, name string) (value float64, err error) {
	err = whileBusy(ctx, func() (err error) {
		var ok bool
		if value, ok, err = s.Metric(ctx, name); err == nil && !ok {
			err = fmt.Errorf("the server has no metric %s", name)
		}
		return err
	})
	return value, err
}

// cpuTimeOf reads the CPU clock of a server, which costs the server nothing.
func cpuTimeOf(s *server.Server) (time.Duration, error) {
	var t unix.Timespec
	clock := int32(^s.PID()<<3 | 2) // as clock_getcpuclockid(3) computes it
	if err := unix.ClockGettime(clock, &t); err != nil {
		return 0, fmt.Errorf("read the CPU time of %s: %w", s.Name, err)
	}
	return time.Duration(t.Nano()), nil
}

// reportOwnUsage prints what this process has taken from the machine that it shares with the servers.
func (s *site) reportOwnUsage() error {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		return fmt.Errorf("read the benchmark's own usage: %w", err)
	}
	s.report("the benchmark with its simulated hosts: %s of CPU, %d MiB at peak", short(time.Duration(u.Utime.Nano()+u.Stime.Nano())), u.Maxrss>>10)
	return nil
}
