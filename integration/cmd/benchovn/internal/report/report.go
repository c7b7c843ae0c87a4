// Package report judges measurements of a subject and a baseline against goals, and prints them as Markdown.
package report

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Samples are repeated measurements of one quantity. There is at least one.
type Samples []float64

func (s Samples) median() float64 {
	sorted := slices.Sorted(slices.Values(s))
	return (sorted[(len(s)-1)/2] + sorted[len(s)/2]) / 2
}

// withRange formats the median and, of several samples, the lowest and the highest.
func (s Samples) withRange() string {
	if len(s) == 1 {
		return number(s[0])
	}
	return fmt.Sprintf("%s (%s–%s)", number(s.median()), number(slices.Min(s)), number(slices.Max(s)))
}

// Goal is a condition on the subject's samples.
type Goal struct {
	text string
	met  func(subject, baseline Samples) bool
}

// AtMost limits the subject's median.
func AtMost(limit float64) *Goal {
	return &Goal{"≤ " + number(limit), func(subject, _ Samples) bool { return subject.median() <= limit }}
}

// RatioAtMost limits the ratio of the subject's median to the baseline's.
func RatioAtMost(limit float64) *Goal {
	return &Goal{fmt.Sprintf("ratio ≤ %.2g", limit), func(subject, baseline Samples) bool { return subject.median() <= limit*baseline.median() }}
}

// WithinSpread limits the subject's median to the highest sample of the baseline.
func WithinSpread() *Goal {
	return &Goal{"within the spread", func(subject, baseline Samples) bool { return subject.median() <= slices.Max(baseline) }}
}

// Sides names the subject and the baseline.
type Sides [2]string

func (s Sides) String() string { return s[0] + " / " + s[1] }

// Figure is one quantity in one case, such as a path or a size.
type Figure struct {
	Table, Case, Measure string
	Sides                Sides
	Subject, Baseline    Samples
	// YesNo says that the value is 1 for yes and 0 for no.
	YesNo bool
	Goal  *Goal // nil: none
}

func (f Figure) cell() string {
	if f.YesNo {
		words := map[float64]string{0: "no", 1: "yes"}
		return words[f.Subject.median()] + " / " + words[f.Baseline.median()]
	}
	return number(f.Subject.median()) + " / " + number(f.Baseline.median())
}

// Report collects the figures of a run.
type Report struct {
	// Setup is a sentence that says what was compared.
	Setup   string
	Figures []Figure
	// Load holds samples of the machine's load average.
	Load Samples
}

// Markdown formats the figures with a goal by their Sides, and then all figures by their Table.
func (r *Report) Markdown() string {
	var b strings.Builder
	if r.Setup != "" {
		b.WriteString(r.Setup + "\n\n")
	}
	for _, sides := range distinct(r.Figures, func(f Figure) Sides { return f.Sides }) {
		r.writeGoals(&b, sides)
	}
	for _, table := range distinct(r.Figures, func(f Figure) string { return f.Table }) {
		writeTable(&b, table, slices.DeleteFunc(slices.Clone(r.Figures), func(f Figure) bool { return f.Table != table }))
	}
	if len(r.Load) > 0 {
		fmt.Fprintf(&b, "Load average: %s.\n", r.Load.withRange())
	}
	return b.String()
}

func (r *Report) writeGoals(b *strings.Builder, sides Sides) {
	figures := slices.DeleteFunc(slices.Clone(r.Figures), func(f Figure) bool { return f.Goal == nil || f.Sides != sides })
	if len(figures) == 0 {
		return
	}
	writeHeader(b, "Measure", "Case", sides[0], sides[1], "Ratio", "Goal", "Met")
	for _, measure := range distinct(figures, func(f Figure) string { return f.Measure }) {
		for _, f := range figures {
			if f.Measure != measure {
				continue
			}
			ratio, met := "", "**no**"
			if f.Baseline.median() != 0 {
				ratio = fmt.Sprintf("%.2f", f.Subject.median()/f.Baseline.median())
			}
			if f.Goal.met(f.Subject, f.Baseline) {
				met = "yes"
			}
			writeRow(b, f.Measure, f.Case, f.Subject.withRange(), f.Baseline.withRange(), ratio, f.Goal.text, met)
		}
	}
	b.WriteString("\n")
}

// writeTable writes a column for each case, and a row for each measure.
func writeTable(b *strings.Builder, title string, figures []Figure) {
	cases := distinct(figures, func(f Figure) string { return f.Case })
	writeHeader(b, append([]string{title + ": " + figures[0].Sides.String()}, cases...)...)
	for _, measure := range distinct(figures, func(f Figure) string { return f.Measure }) {
		cells := make([]string, len(cases))
		for _, f := range figures {
			if f.Measure == measure {
				cells[slices.Index(cases, f.Case)] = f.cell()
			}
		}
		writeRow(b, append([]string{measure}, cells...)...)
	}
	b.WriteString("\n")
}

func writeHeader(b *strings.Builder, cells ...string) {
	writeRow(b, cells...)
	b.WriteString(strings.Repeat("|---", len(cells)) + "|\n")
}

func writeRow(b *strings.Builder, cells ...string) {
	b.WriteString("| " + strings.Join(cells, " | ") + " |\n")
}

// distinct returns the keys in the order of their first appearance.
func distinct[K comparable](figures []Figure, key func(Figure) K) []K {
	var keys []K
	for _, f := range figures {
		if !slices.Contains(keys, key(f)) {
			keys = append(keys, key(f))
		}
	}
	return keys
}

// number rounds to an integer from 10 upwards, and to two digits below.
func number(v float64) string {
	if v >= 10 {
		return strconv.FormatFloat(math.Round(v), 'f', 0, 64)
	}
	return strconv.FormatFloat(v, 'g', 2, 64)
}
