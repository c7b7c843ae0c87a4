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

	"kvnet/cmd/internal/host/preflight"
)

// task is a part of the agent's work that fails on its own. It is a label of a metric.
type task string

const (
	taskPreflight   task = "preflight"
	taskCertificate task = "certificate"
	taskSettings    task = "settings"
	taskState       task = "state"
	taskOVSDB       task = "ovsdb"
	taskFilter      task = "filter"
	taskPlugin      task = "plugin"
	taskConntrack   task = "conntrack"
	taskUplinks     task = "uplinks"
	taskEgress      task = "egress"
	taskEgressProbe task = "egress-probe"
	taskMegaflows   task = "megaflows"
	taskDNS         task = "dns"
	taskNames       task = "names"
	taskLog         task = "log"
	taskLogOutput   task = "log-output"
	taskCapture     task = "capture"
	taskReport      task = "report"
)

// goals complete the sentence "the agent can't …".
var goals = map[task]string{
	taskPreflight:   "pass the preflight checks",
	taskCertificate: "get a certificate",
	taskSettings:    "get its settings",
	taskState:       "store its state",
	taskOVSDB:       "configure Open vSwitch",
	taskFilter:      "install the tunnel filter",
	taskPlugin:      "install the CNI plugin",
	taskConntrack:   "limit conntrack zones",
	taskUplinks:     "prepare the uplinks",
	taskEgress:      "prepare the node egress",
	taskEgressProbe: "test the node egress",
	taskMegaflows:   "purge outdated megaflows",
	taskDNS:         "answer local DNS names",
	taskNames:       "store the local DNS names",
	taskLog:         "read the connections to log",
	taskLogOutput:   "write the connection log",
	taskCapture:     "listen for captures",
	taskReport:      "inspect the host",
}

// reportDelay keeps brief failures, as during a server's restart, out of the host report.
const reportDelay = 10 * time.Second

// status holds the last result of each task.
type status struct {
	log     *slog.Logger
	failing *prometheus.GaugeVec

	mu       sync.Mutex
	results  map[task]result
	findings []finding
}

type result struct {
	err   error
	since time.Time // of the first failure in a row
}

// finding is a preflight check that has failed since some time.
type finding struct {
	preflight.Result
	since time.Time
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

// recordFindings replaces the failed preflight checks, and logs the changes.
func (s *status) recordFindings(failures preflight.Results) {
	var findings, added []finding
	s.mu.Lock()
	old := s.findings
	for _, r := range failures {
		f := finding{r, time.Now()}
		if i := slices.IndexFunc(old, func(o finding) bool { return o.Result == r }); i >= 0 {
			f = old[i]
		} else {
			added = append(added, f)
		}
		findings = append(findings, f)
	}
	s.findings = findings
	s.mu.Unlock()

	s.failing.WithLabelValues(string(taskPreflight)).Set(float64(min(len(findings), 1)))
	for _, f := range added {
		s.log.Warn("a preflight check has failed", "check", f.Check, "found", f.Found, "remedy", f.Remedy)
	}
	if len(old) > 0 && len(findings) == 0 {
		s.log.Info("recovered", "task", taskPreflight)
	}
}

// hasFailed reports whether a preflight check failed when it last ran.
func (s *status) hasFailed(check preflight.Check) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.findings, func(f finding) bool { return f.Check == check })
}

func describe(t task, err error) error {
	if isFinding(err) {
		return err
	}
	return fmt.Errorf("the agent can't %s: %w", goals[t], err)
}

// isFinding reports whether a task has failed because of a preflight check.
func isFinding(err error) bool {
	_, ok := errors.AsType[preflight.Result](err)
	return ok
}

// problems describes the lasting failures of checks and tasks.
func (s *status) problems() (sentences []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.findings {
		if time.Since(f.since) >= reportDelay {
			sentences = append(sentences, f.Error())
		}
	}
	for _, t := range slices.Sorted(maps.Keys(s.results)) {
		if r := s.results[t]; r.err != nil && !isFinding(r.err) && time.Since(r.since) >= reportDelay {
			sentences = append(sentences, describe(t, r.err).Error())
		}
	}
	return sentences
}

// ovsdbFailure returns why the servers cannot reach OVSDB, or nil.
func (s *status) ovsdbFailure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.results[taskOVSDB].err; err != nil {
		return describe(taskOVSDB, err)
	}
	for _, f := range s.findings {
		if f.Check == preflight.CheckOVSDBPort && time.Since(f.since) >= reportDelay {
			return f.Result
		}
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
