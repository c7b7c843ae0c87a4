// Package ratios prints the figures of a benchmark beside those of an earlier binary.
package ratios

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"text/tabwriter"
)

// Figure is one measurement of one binary.
type Figure struct {
	Name  string  // with the unit
	Value float64 // NaN if it was not measured
}

// Compare measures a binary and, unless its path is empty, an earlier one, and returns their table.
// measure must always return the same figures in the same order. Its name tells the runs apart, as for profiles.
//
// A first run can take twice the CPU time of the next, so a comparison begins with one that it discards.
func Compare(binary, earlier string, measure func(name, binary string) []Figure) string {
	if earlier == "" {
		return table(measure("current", binary), nil)
	}
	measure("warm-up", earlier)
	current := measure("current", binary)
	return table(current, measure("earlier", earlier))
}

// table returns a row for each figure. earlier may be nil.
func table(current, earlier []Figure) string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	if earlier != nil {
		fmt.Fprintln(w, "\tthis binary\tearlier\tratio")
	}
	for i, f := range current {
		fmt.Fprintf(w, "%s\t%s", f.Name, format(f.Value))
		if earlier != nil {
			fmt.Fprintf(w, "\t%s\t%s", format(earlier[i].Value), format(f.Value/earlier[i].Value))
		}
		fmt.Fprintln(w)
	}
	_ = w.Flush() // a strings.Builder does not fail
	return strings.TrimSuffix(text.String(), "\n")
}

func format(v float64) string {
	switch {
	case math.IsNaN(v) || math.IsInf(v, 0):
		return "-"
	case v >= 100:
		return strconv.FormatFloat(v, 'f', 0, 64)
	}
	return strconv.FormatFloat(v, 'g', 3, 64)
}
