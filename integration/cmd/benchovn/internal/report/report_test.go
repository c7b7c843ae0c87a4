package report

import "testing"

func TestEachFigureIsPrintedAndJudgedByItsMedian(t *testing.T) {
	t.Parallel()
	r := Report{Setup: "Versions.", Load: Samples{2, 4}, Figures: []Figure{
		{Table: "Paths", Case: "near", Measure: "tunnels", Kvnet: Samples{0}, OVN: Samples{0}, Goal: AtMost(0)},
		{Table: "Paths", Case: "near", Measure: "CPU", Kvnet: Samples{90, 21, 20}, OVN: Samples{22, 19, 20}, Goal: RatioAtMost(1.1)},
		{Table: "Paths", Case: "far", Measure: "tunnels", Kvnet: Samples{1.5}, OVN: Samples{1}},
		{Table: "Paths", Case: "far", Measure: "CPU", Kvnet: Samples{10, 23, 24}, OVN: Samples{22, 19, 20}, Goal: RatioAtMost(1.1)},
		{Table: "Paths", Case: "far", Measure: "works", Kvnet: Samples{0}, OVN: Samples{1}, YesNo: true},
		{Table: "Paths", Case: "near", Measure: "rules", Kvnet: Samples{100}, OVN: Samples{300}, Goal: RatioAtMost(0.5)},
		{Table: "Paths", Case: "far", Measure: "rules", Kvnet: Samples{151}, OVN: Samples{300}, Goal: RatioAtMost(0.5)},
	}}
	const want = `Versions.

| Measure | Case | kvnet | OVN | Ratio | Goal | Met |
|---|---|---|---|---|---|---|
| tunnels | near | 0 | 0 |  | ≤ 0 | yes |
| CPU | near | 21 (20–90) | 20 (19–22) | 1.05 | ratio ≤ 1.1 | yes |
| CPU | far | 23 (10–24) | 20 (19–22) | 1.15 | ratio ≤ 1.1 | **no** |
| rules | near | 100 | 300 | 0.33 | ratio ≤ 0.5 | yes |
| rules | far | 151 | 300 | 0.50 | ratio ≤ 0.5 | **no** |

| Paths: kvnet / OVN | near | far |
|---|---|---|
| tunnels | 0 / 0 | 1.5 / 1 |
| CPU | 21 / 20 | 23 / 20 |
| works |  | no / yes |
| rules | 100 / 300 | 151 / 300 |

Load average: 3 (2–4).
`
	if got := r.Markdown(); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
