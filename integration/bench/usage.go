package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"kvnet/integration/server"
)

// usage is what a server has used since it was started.
type usage struct {
	cpu  float64 // seconds
	peak int64   // bytes of resident memory
	live float64 // bytes of the heap after the last collection
	gc   float64 // seconds of cpu that the garbage collector has taken
}

func (u usage) String() string {
	return fmt.Sprintf("%.1f s of CPU (%.0f %% for the collector), %d MiB at peak, %.0f MiB live", u.cpu, 100*u.gc/u.cpu, u.peak>>20, u.live/(1<<20))
}

func usageOf(ctx context.Context, s *server.Server) (u usage, err error) {
	for name, to := range map[string]*float64{
		"process_cpu_seconds_total": &u.cpu, "go_gc_heap_live_bytes": &u.live, "go_cpu_classes_gc_total_cpu_seconds_total": &u.gc,
	} {
		if *to, err = metricOf(ctx, s, name); err != nil {
			return u, err
		}
	}
	dir, err := procDirOf(s)
	if err != nil {
		return u, err
	}
	status, err := os.ReadFile(dir + "/status")
	if err != nil {
		return u, fmt.Errorf("read the server's peak memory: %w", err)
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	if _, err := fmt.Sscan(rest, &u.peak); err != nil {
		return u, fmt.Errorf("read the server's peak memory: %w", err)
	}
	u.peak <<= 10
	return u, nil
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

// procDirOf finds the directory in /proc of a server that this process has started.
func procDirOf(s *server.Server) (string, error) {
	lists, _ := filepath.Glob("/proc/self/task/*/children") // the pattern is valid
	for _, list := range lists {
		children, _ := os.ReadFile(list) // a thread or child may have ended
		for pid := range strings.FieldsSeq(string(children)) {
			if args, _ := os.ReadFile("/proc/" + pid + "/cmdline"); strings.Contains(string(args), s.DataDir()) {
				return "/proc/" + pid, nil
			}
		}
	}
	return "", errors.New("the server is not among the children of this process")
}
