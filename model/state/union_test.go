package state

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"kvnet/internal/test/testseed"
	"kvnet/model"
)

func TestAUnionFollowsAListThatGrowsAndShrinksAndReadsFewPorts(t *testing.T) {
	const ports = 600
	random, reads := rand.New(rand.NewPCG(testseed.Get(t), 0)), 0
	names := NewFact(NewUnion(GroupMembers, func(_ View, _ string, p *model.Port) []string {
		reads++
		return []string{p.VMName}
	}, cmp.Compare[string]).Of)
	db, revision := New(), int64(0)
	sub, _ := db.Subscribe()
	defer sub.Close()
	f := NewFollower[struct{}](Objects(model.KindNode))
	var got []string
	write := func(e Event) {
		revision++
		if err := db.Apply(revision, []Event{e}); err != nil {
			t.Fatal(err)
		}
		snap, changes := sub.Take()
		reads = 0
		for _, u := range f.Update(snap.View, changes) {
			f.Run(u, func(db View) { got = names.Of(db, "a") })
		}
		var want []string
		for p := range snap.PortsByGroup("a") {
			want = append(want, p.VMName)
		}
		if slices.Sort(want); !slices.Equal(got, slices.Compact(want)) || reads > 3*leafSize {
			t.Fatalf("write %d: %d ports were read, and the union has %d values", revision, reads, len(got))
		}
	}
	write(Event{Kind: model.KindNode, Key: "reader", Object: &model.Node{Hostname: "reader"}})
	put := func(i int, deleted bool) {
		p := &model.Port{
			MAC: model.MAC{2, 0, 0, 0, byte(i >> 8), byte(i)}, VMName: string(rune('a' + random.IntN(300))),
			SecurityGroups: [][]string{{"a"}, {"a"}, {"a", "a0"}, {"a0"}}[random.IntN(4)],
		}
		e := Event{Kind: p.Kind(), Key: p.Key(), Object: p}
		if deleted {
			e.Object = nil
		}
		write(e)
	}
	for range 2 * ports {
		put(random.IntN(ports), false)
	}
	for _, i := range random.Perm(ports) {
		put(i, true)
	}
}
