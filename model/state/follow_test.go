package state

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"kvnet/model"
)

// The functions of these tests are programs that stand in the state: the names of
// networks and the VMs of ports. Each letter reads something in another way.

const things = 5 // of each kind

// programFact is the result of the program of a network. It has few values, so that it
// often stays as it was.
var programFact *Fact[int, int]

func init() {
	programFact = NewFact(func(db View, i int) int {
		n := db.Network(strconv.Itoa(i))
		if n == nil {
			return 0
		}
		return (run(db, n.Name, i) + int(n.MTU)) % 3
	})
}

// run executes a program. It asks only for facts of networks after the one that it
// belongs to, so that no fact needs itself.
func run(db View, program string, self int) (sum int) {
	for i := 0; i+1 < len(program); i += 2 {
		key, n := program[i+1:i+2], int(program[i+1]-'0')
		switch program[i] {
		case 'n': // an object, or that there is none
			if n := db.Network(key); n != nil {
				sum += int(n.MTU)
			}
		case 'l': // the objects of a list
			for r := range db.RoutersByExternal(key) {
				sum += len(r.Name) + len(r.Internal)
			}
		case 'k': // the keys of a list
			for range db.RoutersByGateway(key) {
				sum++
			}
		case 'a': // all objects of a kind
			for r := range db.Routers() {
				sum += len(r.Internal)
			}
		case 'f':
			if n > self {
				sum += programFact.Of(db, n)
			}
		}
	}
	return sum
}

func drawProgram(t *rapid.T) string {
	return rapid.StringMatching(`([nlkaf][0-4]){0,3}`).Draw(t, "program")
}

func drawThing(t *rapid.T) model.Object {
	key := func(label string) string { return strconv.Itoa(rapid.IntRange(0, things-1).Draw(t, label)) }
	switch rapid.IntRange(0, 3).Draw(t, "kind") {
	case 0:
		return &model.Network{ID: key("network"), Name: drawProgram(t), MTU: rapid.Int32Range(0, 2).Draw(t, "mtu")}
	case 1:
		internal := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"0", "1", "2", "3", "4"}), 0, 3, rapid.ID[string]).Draw(t, "internal")
		slices.Sort(internal)
		return &model.Router{Name: key("router"), Internal: internal, External: &model.External{NetworkID: key("external")}}
	case 2:
		return &model.RouterStatus{Name: key("router"), Gateway: key("gateway"), Zone: rapid.Uint16Range(0, 1).Draw(t, "zone")}
	}
	return &model.Port{MAC: model.MAC{2, 0, 0, 0, 0, byte(rapid.IntRange(1, things).Draw(t, "port"))}, VMName: drawProgram(t), NetworkID: key("network")}
}

// computed is what the functions of the test say for a subject.
func computed(db View, s Subject) string {
	if s.Source == 0 {
		p := db.PortByKey(s.Key)
		n, _ := strconv.Atoi(p.NetworkID)
		return fmt.Sprint(run(db, p.VMName, -1), programFact.Of(db, n))
	}
	n, _ := strconv.Atoi(s.Part.(string))
	return fmt.Sprint(programFact.Of(db, n))
}

func internalNetworks(r *model.Router) []string { return r.Internal }

// firstNetworks are as many as the program of a network says.
func firstNetworks(db View, network string) []string {
	return []string{"0", "1", "2"}[:run(db, db.Network(network).Name, -1)%4]
}

func TestUnitsFollowAnyOrderOfChanges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		db, revision := New(), int64(0)
		sub, _ := db.Subscribe()
		defer sub.Close()
		f := NewFollower[string](Objects(model.KindPort), Parts(internalNetworks), DerivedParts(model.KindNetwork, firstNetworks))
		apply := func(o model.Object, deleted bool) {
			revision++
			*o.Revisions() = model.Meta{Created: revision, Modified: revision}
			if old := db.Snapshot().Get(o.Kind(), o.Key()); old != nil {
				o.Revisions().Created = old.Revisions().Created
			}
			e := Event{Kind: o.Kind(), Key: o.Key(), Object: o}
			if deleted {
				e.Object = nil
			}
			if err := db.Apply(revision, []Event{e}); err != nil {
				t.Fatal(err)
			}
		}
		update := func() {
			snap, changes := sub.Take()
			for _, u := range f.Update(snap.View, changes) {
				if !u.Gone() {
					f.Run(u, func(db View) { u.Data = computed(db, u.Subject) })
				}
			}
			got, want := map[Subject]string{}, map[Subject]string{}
			for u := range f.Units() {
				got[u.Subject] = u.Data
			}
			for _, u := range NewFollower[string](f.subjects...).Renew(snap.View) {
				want[u.Subject] = computed(snap.View, u.Subject)
			}
			subjects := 0
			for _, s := range f.subjects {
				subjects += len(slices.Collect(s.In(snap.View)))
			}
			if !maps.Equal(got, want) || f.Len() != subjects {
				t.Fatalf("got  %v\nwant %v", got, want)
			}
		}
		for range rapid.IntRange(1, 40).Draw(t, "rounds") {
			for range rapid.IntRange(1, 4).Draw(t, "changes at once") {
				apply(drawThing(t), rapid.IntRange(0, 3).Draw(t, "fate") == 0)
			}
			update()
		}
		for _, k := range model.WantedKinds {
			for o := range db.Snapshot().Objects(k) {
				apply(o, true)
			}
		}
		update()
		f.Update(db.Snapshot().View, nil) // forgets the facts that are not read since
		facts, _ := f.graph.values[programFact].(map[int]*value[int, int])
		if n := treeOf(f.graph.readers).Len(); n+f.Len()+len(facts) != 0 {
			t.Fatalf("%d reads, %d units and %d facts are left", n, f.Len(), len(facts))
		}
	})
}

func TestEachGroupOfChangesGetsTheUnitsThatItConcerns(t *testing.T) {
	db := New()
	port := func(i byte, program string) model.Object {
		return &model.Port{MAC: model.MAC{2, 5: i}, VMName: program}
	}
	// The fact of network 0 rests on that of network 1.
	objects := []model.Object{&model.Network{ID: "0", Name: "f1"}, port(1, "f0"), port(2, "n2"), port(3, "f0n2"), port(4, "n4")}
	if err := db.Replace(1, objects); err != nil {
		t.Fatal(err)
	}
	sub, snap := db.Subscribe()
	defer sub.Close()
	f := NewFollower[string](Objects(model.KindPort), DerivedParts(model.KindNetwork, firstNetworks))
	for _, u := range f.Renew(snap.View) {
		f.Run(u, func(db View) { run(db, db.PortByKey(u.Key).VMName, -1) })
	}
	for i, o := range []model.Object{&model.Network{ID: "1", MTU: 1}, &model.Network{ID: "2"}, port(5, "")} {
		if err := db.Apply(int64(2+i), []Event{{Kind: o.Kind(), Key: o.Key(), Object: o}}); err != nil {
			t.Fatal(err)
		}
	}
	snap, changes := sub.Take()
	var got [][]string
	for _, units := range f.UpdateGroups(snap.View, slices.Collect(slices.Chunk(changes, 1))) {
		var keys []string
		for _, u := range units {
			keys = append(keys, u.Key[len(u.Key)-1:])
		}
		slices.Sort(keys)
		got = append(got, keys)
	}
	if want := "[[0 1 3] [2 3] [5]]"; fmt.Sprint(got) != want { // 0 is the new part of network 0
		t.Errorf("got %v, want %s", got, want)
	}
}
