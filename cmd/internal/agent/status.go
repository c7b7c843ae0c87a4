package agent

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// task is a part of the agent's work that fails on its own. It is a label of a metric.
type task string

const (
	taskCertificate task = "certificate"
	taskSettings    task = "settings"
	taskState       task = "state"
	taskOVSDB       task = "ovsdb"
	taskFilter      task = "filter"
	taskPlugin      task = "plugin"
	taskConntrack   task = "conntrack"
	taskUplinks     task = "uplinks"
	taskReport      task = "report"
)

// goals complete the sentence "the agent can't …".
var goals = map[task]string{
	taskCertificate: "get a certificate",
	taskSettings:    "get its settings",
	taskState:       "store its state",
	taskOVSDB:       "configure Open vSwitch",
	taskFilter:      "install the tunnel filter",
	taskPlugin:      "install the CNI plugin",
	taskConntrack:   "limit conntrack zones",
	taskUplinks:     "prepare the uplinks",
	taskReport:      "inspect the host",
}

// reportDelay keeps brief failures, as during a server's restart, out of the host report.
const reportDelay = 10 * time.Second

// status holds the last result of each task.
type status struct {
	log     *slog.Logger
	failing *prometheus.GaugeVec

	mu      sync.Mutex
	results map[task]result
}

type result struct {
	err   error
	since time.Time // of the first failure in a row
}

func newStatus(log *slog.Logger, failing *prometheus.GaugeVec) *status {
	for t := range goals {
		failing.WithLabelValues(string(t))
	}
	return &status{log: log, failing: failing, results: map[task]result{}}
}

// record stores a task's result, and logs it if it has changed.
func (s *status) record(t task, err error) {
	s.mu.Lock()
	old := s.results[t]
	since := old.since
	if old.err == nil {
		since = time.Now()
	}
	s.results[t] = result{err, since}
	s.mu.Unlock()

	gauge := s.failing.WithLabelValues(string(t))
	switch {
	case err == nil && old.err != nil:
		gauge.Set(0)
		s.log.Info("recovered", "task", t)
	case err != nil && (old.err == nil || old.err.Error() != err.Error()):
		gauge.Set(1)
		s.log.Warn("can't "+goals[t]+"; retrying", "task", t, "error", err)
	}
}

func describe(t task, err error) error { return fmt.Errorf("the agent can't %s: %w", goals[t], err) }

// problems describes the lasting failures.
func (s *status) problems() (sentences []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range slices.Sorted(maps.Keys(s.results)) {
		if r := s.results[t]; r.err != nil && time.Since(r.since) >= reportDelay {
			sentences = append(sentences, describe(t, r.err).Error())
		}
	}
	return sentences
}

// failure returns the error of a task's last attempt.
func (s *status) failure(t task) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.results[t].err; err != nil {
		return describe(t, err)
	}
	return nil
}

// check returns the first failure among tasks. A task that has not run yet counts as failed.
func (s *status) check(tasks ...task) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range tasks {
		switch r, ran := s.results[t]; {
		case !ran:
			return errors.New("the agent has yet to " + goals[t])
		case r.err != nil:
			return describe(t, r.err)
		}
	}
	return nil
}
