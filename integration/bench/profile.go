package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"kvnet/integration/server"
)

// saveProfile takes a profile, and writes it if the benchmark has a directory for profiles.
func (b *Bench) saveProfile(ctx context.Context, of *server.Server, request, name string) error {
	status, profile, err := of.Do(ctx, http.MethodPost, "/kvnet/v1/profiles/"+request, nil)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("status %d: %s", status, profile)
	}
	if err != nil {
		return fmt.Errorf("take profile %s: %w", name, err)
	}
	if b.Profiles == "" {
		return nil
	}
	if err := os.MkdirAll(b.Profiles, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(b.Profiles, name+".pprof"), profile, 0o644)
}

// profiled calls f, and meanwhile saves CPU profiles of some servers. A profile's length is set when it starts, so
// a phase has a series of short ones, which go tool pprof adds up. A missing one does not fail the measurement.
func (b *Bench) profiled(ctx context.Context, phase string, servers []*server.Server, f func() error) error {
	if b.Profiles == "" {
		return f()
	}
	during, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	gaps := make([]error, len(servers))
	for i, m := range servers {
		running.Go(func() {
			for n := 0; during.Err() == nil; {
				err := b.saveProfile(ctx, m, "cpu?seconds=5", fmt.Sprintf("%s-%s-cpu-%03d", phase, m.Name, n))
				if err == nil {
					n++
					continue
				}
				if !errors.Is(err, syscall.ECONNREFUSED) { // the server is starting
					gaps[i] = err
				}
				_ = pause(during, pollInterval) // the loop checks the context
			}
		})
	}
	err := f()
	stop()
	running.Wait()
	if gap := errors.Join(gaps...); gap != nil {
		b.report("  the CPU profile has a gap: %v", gap)
	}
	return err
}

// liveHeap has a server collect garbage, which a heap profile does, and returns the bytes that are left.
func (s *site) liveHeap(ctx context.Context, phase string, of *server.Server) (float64, error) {
	var err error
	for range 10 { // on an overloaded machine a request times out, and its profile then blocks the next one for a while
		if err = s.saveProfile(ctx, of, "heap", phase+"-"+of.Name+"-heap"); err == nil {
			return metricOf(ctx, of, "go_gc_heap_live_bytes")
		}
		if pause(ctx, settleTime) != nil {
			break
		}
	}
	return 0, err
}
