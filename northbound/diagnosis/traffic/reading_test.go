package traffic

import (
	"slices"
	"testing"

	"kvnet/northbound/api"
)

func TestManyCountersOfATableTakeOneQuery(t *testing.T) {
	port, rule := query{kind: portStats, id: 7}, query{ruleStats, 90, 1}
	r := reading{{query: port}: {}, {query: port, transmitted: true}: {}, {query: rule}: {}, {query: query{ruleStats, 64, 0}}: {}}
	for cookie := range uint64(maxSingleQueries + 1) {
		r[counter{query: query{ruleStats, 31, 1 + cookie}}] = api.TrafficCounter{}
	}
	got := r.queries()
	slices.SortFunc(got, func(a, b query) int { return int(a.table) - int(b.table) })
	if want := []query{port, {ruleStats, 31, everything}, rule}; !slices.Equal(got, want) {
		t.Errorf("queries %v, want %v", got, want)
	}
}
