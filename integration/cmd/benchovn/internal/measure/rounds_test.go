package measure

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"kvnet/integration/cmd/benchovn/internal/report"
)

func comparisonWithoutLabs(rounds int) *comparison {
	return &comparison{
		Rounds: rounds, Progress: io.Discard,
		report: new(report.Report),
		sites:  []*site{{name: "kvnet"}, {name: "OVN"}},
		column: "SNAT",
	}
}

func TestEachRoundVisitsTheSubjectOnceAndTheBaselineTwiceInAnyOrder(t *testing.T) {
	t.Parallel()
	const rounds = 100 // a position stays empty with a probability below 1e-17
	c := comparisonWithoutLabs(rounds)
	visits := 0
	err := c.compare(t.Context(), c.Rounds, func(_ context.Context, s *site) ([]float64, error) {
		visits++
		return []float64{float64(visits - 1), float64(slices.Index(c.sites, s))}, nil
	}, nil, row{name: "visit"}, row{name: "site"})
	if err != nil {
		t.Fatal(err)
	}
	order, sites := c.report.Figures[0], c.report.Figures[1]
	positions := map[float64]bool{}
	for i := range rounds {
		first := float64(3 * i)
		got := []float64{order.Subject[i], order.Baseline[i], order.Repeated[i]}
		if !slices.Equal(slices.Sorted(slices.Values(got)), []float64{first, first + 1, first + 2}) {
			t.Fatalf("round %d has the visits %v", i, got)
		}
		if got := []float64{sites.Subject[i], sites.Baseline[i], sites.Repeated[i]}; !slices.Equal(got, []float64{0, 1, 1}) {
			t.Fatalf("round %d visited the sites %v", i, got)
		}
		positions[order.Subject[i]-first] = true
	}
	if len(positions) != 3 {
		t.Errorf("the subject had only the positions %v", positions)
	}
}

func TestTheOverheadIsSubtractedAtEachRoundsSpeedDespiteAnInterruption(t *testing.T) {
	t.Parallel()
	c := comparisonWithoutLabs(3)
	visits := 0
	nextRound := func() int {
		visits++
		return (visits - 1) / 4
	}
	times := map[string][]float64{"kvnet": {10, 20, 30}, "OVN": {8, 16, 24}, "overhead": {4, 900, 12}}
	err := c.compare(t.Context(), c.Rounds,
		func(_ context.Context, s *site) ([]float64, error) { return []float64{times[s.name][nextRound()]}, nil },
		func(context.Context) ([]float64, error) { return []float64{times["overhead"][nextRound()]}, nil },
		row{name: "packet"})
	if err != nil {
		t.Fatal(err)
	}
	f := c.report.Figures[0]
	if got, want := slices.Concat(f.Subject, f.Baseline, f.Repeated), (report.Samples{6, 12, 18, 4, 8, 12, 4, 8, 12}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAFailedVisitIsNamedAndLeavesNoFigure(t *testing.T) {
	t.Parallel()
	c := comparisonWithoutLabs(3)
	err := c.compare(t.Context(), c.Rounds, func(_ context.Context, s *site) ([]float64, error) {
		if s.name == "OVN" {
			return nil, io.EOF
		}
		return []float64{1}, nil
	}, nil, row{name: "packet"})
	if !errors.Is(err, io.EOF) || !strings.HasPrefix(err.Error(), "SNAT: packet: OVN: ") || len(c.report.Figures) > 0 {
		t.Errorf("got the error %v and the figures %v", err, c.report.Figures)
	}
}

func TestInterruptedBurstsDoNotChangeAVisit(t *testing.T) {
	t.Parallel()
	bursts := [][]float64{{900, 3}, {10, 70}, {800, 3}, {10, 50}, {700, 60}, {600, 3}, {10, 40}, {500, 90}}
	got, err := lowerQuartiles(len(bursts), func() ([]float64, error) {
		next := bursts[0]
		bursts = bursts[1:]
		return next, nil
	})
	if err != nil || !slices.Equal(got, []float64{10, 3}) {
		t.Errorf("got %v, %v", got, err)
	}
}
