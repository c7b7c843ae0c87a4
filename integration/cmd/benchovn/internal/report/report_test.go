package report

import "testing"

func TestEachFigureIsPrintedAndJudgedByItsMedian(t *testing.T) {
	t.Parallel()
	ovn, earlier := Sides{"kvnet", "OVN"}, Sides{"kvnet", "earlier"}
	r := Report{Setup: "Versions.", Load: Samples{2, 4}, Figures: []Figure{
		{Table: "Paths", Case: "near", Measure: "tunnels", Sides: ovn, Subject: Samples{0}, Baseline: Samples{0}, Goal: AtMost(0)},
		{Table: "Paths", Case: "near", Measure: "CPU", Sides: ovn, Subject: Samples{90, 21, 20}, Baseline: Samples{22, 19, 20}, Goal: RatioAtMost(1.1)},
		{Table: "Paths", Case: "far", Measure: "tunnels", Sides: ovn, Subject: Samples{1.5}, Baseline: Samples{1}},
		{Table: "Paths", Case: "far", Measure: "CPU", Sides: ovn, Subject: Samples{10, 23, 24}, Baseline: Samples{22, 19, 20}, Goal: RatioAtMost(1.1)},
		{Table: "Paths", Case: "far", Measure: "works", Sides: ovn, Subject: Samples{0}, Baseline: Samples{1}, YesNo: true},
		{Table: "Paths", Case: "near", Measure: "rules", Sides: ovn, Subject: Samples{100}, Baseline: Samples{300}, Goal: RatioAtMost(0.5)},
		{Table: "Paths", Case: "far", Measure: "rules", Sides: ovn, Subject: Samples{151}, Baseline: Samples{300}, Goal: RatioAtMost(0.5)},
		{Table: "Versions", Case: "near", Measure: "CPU", Sides: earlier, Subject: Samples{22}, Baseline: Samples{22, 19, 20}, Goal: WithinSpread()},
		{Table: "Versions", Case: "far", Measure: "CPU", Sides: earlier, Subject: Samples{23}, Baseline: Samples{22, 19, 20}, Goal: WithinSpread()},
	}}
	const want = `Versions.

| Measure | Case | kvnet | OVN | Ratio | Goal | Met |
|---|---|---|---|---|---|---|
| tunnels | near | 0 | 0 |  | ≤ 0 | yes |
| CPU | near | 21 (20–90) | 20 (19–22) | 1.05 | ratio ≤ 1.1 | yes |
| CPU | far | 23 (10–24) | 20 (19–22) | 1.15 | ratio ≤ 1.1 | **no** |
| rules | near | 100 | 300 | 0.33 | ratio ≤ 0.5 | yes |
| rules | far | 151 | 300 | 0.50 | ratio ≤ 0.5 | **no** |

| Measure | Case | kvnet | earlier | Ratio | Goal | Met |
|---|---|---|---|---|---|---|
| CPU | near | 22 | 20 (19–22) | 1.10 | within the spread | yes |
| CPU | far | 23 | 20 (19–22) | 1.15 | within the spread | **no** |

| Paths: kvnet / OVN | near | far |
|---|---|---|
| tunnels | 0 / 0 | 1.5 / 1 |
| CPU | 21 / 20 | 23 / 20 |
| works |  | no / yes |
| rules | 100 / 300 | 151 / 300 |

| Versions: kvnet / earlier | near | far |
|---|---|---|
| CPU | 22 / 20 | 23 / 20 |

Load average: 3 (2–4).
`
	if got := r.Markdown(); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
