package server

import (
	"bytes"
	"fmt"
	"regexp"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/common/expfmt"

	"kvnet/northbound/api"
)

// LogTail keeps the last lines that are written to it.
type LogTail struct {
	mu    sync.Mutex
	lines []byte
}

const maxLogTail = 512 << 10

func (t *LogTail) Write(line []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.lines = append(t.lines, line...); len(t.lines) > maxLogTail {
		_, kept, _ := bytes.Cut(t.lines[len(t.lines)-maxLogTail/2:], []byte("\n"))
		t.lines = append(t.lines[:0], kept...)
	}
	return len(line), nil
}

func (t *LogTail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.lines)
}

// credentials matches the account in a URL, which is the only secret that a setting can hold.
var credentials = regexp.MustCompile(`://[^/\s]*@`)

func withoutCredentials(text string) string { return credentials.ReplaceAllString(text, "://") }

func (d diagnoser) Internals() (api.Internals, error) {
	var metrics, goroutines strings.Builder
	families, err := d.s.registry.Gather()
	if err != nil {
		return api.Internals{}, fmt.Errorf("gather the metrics: %w", err)
	}
	for _, f := range families {
		if _, err := expfmt.MetricFamilyToText(&metrics, f); err != nil {
			return api.Internals{}, fmt.Errorf("write metric %s: %w", f.GetName(), err)
		}
	}
	if err := pprof.Lookup("goroutine").WriteTo(&goroutines, 1); err != nil {
		return api.Internals{}, fmt.Errorf("list the goroutines: %w", err)
	}
	settings := slices.Clone(d.s.c.Shown)
	for i := range settings {
		settings[i].Value = withoutCredentials(settings[i].Value)
	}
	return api.Internals{Name: d.s.c.Name, Version: d.s.c.Version, Settings: settings, Log: withoutCredentials(d.s.c.RecentLog.String()),
		Metrics: metrics.String(), Goroutines: goroutines.String()}, nil
}
