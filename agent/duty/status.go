package duty

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"kvnet/agent/host/preflight"
)

// reportDelay keeps brief failures, as during a server's restart, out of the host report.
const reportDelay = 10 * time.Second

const maxProblems = 8

// Status holds the last result of each task. It is safe for concurrent use.
type Status struct {
	log     *slog.Logger
	failing *prometheus.GaugeVec

	mu       sync.Mutex
	results  map[Task]attempt
	findings []finding
	reported []dutyProblems
}

type attempt struct {
	err   error
	since time.Time // of the first failure in a row
}

// finding is a preflight check that has failed since some time.
type finding struct {
	preflight.Result
	since time.Time
}

type dutyProblems struct {
	duty      Duty
	sentences []string
}

// NewStatus returns a Status in which no task has run.
func NewStatus(log *slog.Logger, metrics promauto.Factory) *Status {
	failing := metrics.NewGaugeVec(prometheus.GaugeOpts{
		Name: "kvnet_agent_task_failing", Help: "1 if the last attempt of a task failed.",
	}, []string{"task"})
	return &Status{log: log, failing: failing, results: map[Task]attempt{}}
}

// declare exports the metric of tasks that have yet to run.
func (s *Status) declare(tasks []Task) {
	for _, t := range tasks {
		s.failing.WithLabelValues(t.Name)
	}
}

// Record stores a task's result, and logs it if it has changed.
func (s *Status) Record(t Task, err error) {
	s.mu.Lock()
	old := s.results[t]
	since := old.since
	if old.err == nil {
		since = time.Now()
	}
	s.results[t] = attempt{err, since}
	s.mu.Unlock()

	gauge := s.failing.WithLabelValues(t.Name)
	switch {
	case err == nil && old.err != nil:
		gauge.Set(0)
		s.log.Info("recovered", "task", t.Name)
	case err != nil && (old.err == nil || old.err.Error() != err.Error()):
		gauge.Set(1)
		s.log.Warn("can't "+t.Goal+"; retrying", "task", t.Name, "error", err)
	}
}

// RecordFindings replaces the failed preflight checks, which are the result of a task, and logs the changes.
func (s *Status) RecordFindings(t Task, failures preflight.Results) {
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

	s.failing.WithLabelValues(t.Name).Set(float64(min(len(findings), 1)))
	for _, f := range added {
		s.log.Warn("a preflight check has failed", "check", f.Check, "found", f.Found, "remedy", f.Remedy)
	}
	if len(old) > 0 && len(findings) == 0 {
		s.log.Info("recovered", "task", t.Name)
	}
}

// Finding returns the failure of a preflight check when it last ran, or nil, and whether it has lasted long enough to be reported.
func (s *Status) Finding(check preflight.Check) (lasting bool, failure error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.findings {
		if f.Check == check {
			return time.Since(f.since) >= reportDelay, f.Result
		}
	}
	return false, nil
}

func describe(t Task, err error) error {
	if isFinding(err) {
		return err
	}
	return fmt.Errorf("the agent can't %s: %w", t.Goal, err)
}

// isFinding reports whether a task has failed because of a preflight check.
func isFinding(err error) bool {
	_, ok := errors.AsType[preflight.Result](err)
	return ok
}

func (s *Status) setProblems(d Duty, sentences []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.reported, func(p dutyProblems) bool { return p.duty == d }); i >= 0 {
		s.reported[i].sentences = sentences
	} else {
		s.reported = append(s.reported, dutyProblems{d, sentences})
	}
}

// problems describes the lasting failures of checks and tasks, and then what duties report.
func (s *Status) problems() (sentences []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.findings {
		if time.Since(f.since) >= reportDelay {
			sentences = append(sentences, f.Error())
		}
	}
	for _, t := range slices.SortedFunc(maps.Keys(s.results), func(a, b Task) int { return cmp.Compare(a.Name, b.Name) }) {
		if r := s.results[t]; r.err != nil && !isFinding(r.err) && time.Since(r.since) >= reportDelay {
			sentences = append(sentences, describe(t, r.err).Error())
		}
	}
	for _, p := range s.reported {
		sentences = append(sentences, p.sentences...)
	}
	return sentences[:min(len(sentences), maxProblems)]
}

// Failure describes why the last attempt of a task has failed, or returns nil.
func (s *Status) Failure(t Task) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.results[t].err; err != nil {
		return describe(t, err)
	}
	return nil
}

// Check is Failure, but a task that has not run yet counts as failed.
func (s *Status) Check(t Task) error {
	s.mu.Lock()
	_, ran := s.results[t]
	s.mu.Unlock()
	if !ran {
		return errors.New("the agent has yet to " + t.Goal)
	}
	return s.Failure(t)
}

// Ready returns the failure of the first task that keeps the agent from being ready, or nil.
func (s *Status) Ready(tasks []Task) error {
	for _, t := range tasks {
		err := s.Check(t)
		if t.Readiness == MustPass && err != nil || t.Readiness == MustNotTimeOut && errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
	return nil
}
