package plan

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/state"
)

func TestSmallFailoversShareAJobAndPassALargeOne(t *testing.T) {
	const workers = 10
	teams := 240
	if testing.Short() {
		teams = 24
	}
	objects := append(fleet(workers), team("large", 1, 100, workers)...)
	for i := range teams {
		objects = append(objects, team(fmt.Sprint("small", i, "-"), byte(2+i), 4, workers)...)
	}
	db := state.New()
	if err := db.Replace(1, objects); err != nil {
		t.Fatal(err)
	}
	n := neighbours{planner: plannerOf(t, db, all.Handlers()...)}
	var failovers []state.Event
	for _, router := range db.Snapshot().Keys(model.KindRouter)[1:] {
		failovers = append(failovers, failoverOf(db.Snapshot(), router))
	}
	before := n.number
	cpu := threadCPU(func() {
		for update := range slices.Chunk(failovers[2:], teams/4) {
			n.apply(update...)
			n.turns(100_000)
		}
	})
	t.Logf("%d teams: %d publications in %s", teams, n.number-before, cpu)
	if got := n.number - before; got > 4*3 {
		t.Errorf("four updates need %d publications", got)
	}

	small := []string{failovers[0].Key}
	large := []string{"large"}
	ofSmall := n.outputsOf(small)
	ofLarge := n.outputsOf(large)
	n.apply(failoverOf(db.Snapshot(), "large"), failovers[0], failovers[1])
	for n.Busy() && maps.Equal(n.outputsOf(small), ofSmall) {
		n.Step()
	}
	if !maps.Equal(n.outputsOf(large), ofLarge) {
		t.Error("the small teams have waited for the large one")
	}
	n.turns(100_000)
	if !slices.Equal(n.claims(), plannerOf(t, db, all.Handlers()...).claims()) {
		t.Error("the rules differ from those of a full computation")
	}
}
