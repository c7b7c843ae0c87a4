package workload

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrLoss is the error of a stream that still flows, but has lost more than its allowance.
var ErrLoss = errors.New("datagrams were lost")

// Allowance is what a disturbance may cost. The zero value allows nothing.
type Allowance struct {
	// Gap is for how long in all each stream may lose its datagrams.
	Gap    time.Duration
	Exempt []Exemption
}

// Exemption names flows that must fail. So it cannot outlast its cause.
type Exemption struct {
	Kind  Kind
	Paths []string // none: all
	// Reason is for the reader of an error.
	Reason string
}

// Counts describe a stream of datagrams.
type Counts struct {
	Sent, Lost int
	// LongestGap is the longest time between two arrivals.
	LongestGap time.Duration
}

// Result is what has become of one flow.
type Result struct {
	Kind Kind
	Path string
	Counts
	Err error
}

// Report has a result for each flow.
type Report []Result

// apply inverts the results of exempt flows.
func (a Allowance) apply(report Report) Report {
	for _, e := range a.Exempt {
		matched := 0
		for i, r := range report {
			if r.Kind != e.Kind || len(e.Paths) > 0 && !slices.Contains(e.Paths, r.Path) {
				continue
			}
			matched++
			report[i] = Result{Kind: r.Kind, Path: r.Path}
			if r.Err == nil {
				report[i].Err = fmt.Errorf("it passes, although it is exempt: %s", e.Reason)
			}
		}
		if matched < max(len(e.Paths), 1) {
			report = append(report, Result{Kind: e.Kind, Err: fmt.Errorf("an exemption for %q names a flow that does not exist", e.Paths)})
		}
	}
	return report
}

// Err has a line for each flow that has failed.
func (r Report) Err() error {
	var errs []error
	for _, result := range r {
		if result.Err != nil {
			errs = append(errs, fmt.Errorf("%s on %q: %w", result.Kind, result.Path, result.Err))
		}
	}
	return errors.Join(errs...)
}

// Total adds up the streams.
func (r Report) Total() (total Counts) {
	for _, result := range r {
		total.Sent += result.Sent
		total.Lost += result.Lost
		total.LongestGap = max(total.LongestGap, result.LongestGap)
	}
	return total
}

func (r Report) String() string {
	total := r.Total()
	return fmt.Sprintf("%d flows, %d of %d datagrams lost, longest gap %s", len(r), total.Lost, total.Sent, total.LongestGap.Round(time.Millisecond))
}
