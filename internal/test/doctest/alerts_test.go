package doctest

import (
	"regexp"
	"slices"
	"testing"
)

func TestTheManualAnswersEveryAlert(t *testing.T) {
	names := func(file, pattern string) (out []string) {
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(read(t, file), -1) {
			out = append(out, m[1])
		}
		slices.Sort(out)
		return out
	}
	alerts := names("deploy/chart/files/alerts.yaml", `- alert: (\w+)`)
	rows := names("docs/tasks/alerts.md", "(?m)^\\| `(\\w+)` \\|")
	if len(alerts) == 0 || !slices.Equal(alerts, rows) {
		t.Errorf("the chart has the alerts %q, and docs/tasks/alerts.md has %q", alerts, rows)
	}
}
