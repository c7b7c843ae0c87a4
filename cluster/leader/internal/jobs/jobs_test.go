package jobs

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/state"
)

// nodeJob is a job for each node. It starts with the nodes b and a, in this order.
type nodeJob struct {
	*Job
	t    *testing.T
	db   *state.DB
	sub  *state.Subscription
	read func(db state.Snapshot, key string)
}

func newNodeJob(t *testing.T, set *Set, read func(db state.Snapshot, key string)) nodeJob {
	j := nodeJob{Job: set.ForEach(model.KindNode), t: t, db: state.New(), read: read}
	j.write("b", &model.Node{Created: 1, Hostname: "b"})
	j.write("a", &model.Node{Created: 2, Hostname: "a"})
	j.sub, _ = j.db.Subscribe()
	t.Cleanup(j.sub.Close)
	set.Start(j.db.Snapshot())
	j.expect("the start", "b", "a")
	return j
}

func (j nodeJob) write(key string, node model.Object) {
	if err := j.db.Apply(j.db.Snapshot().Revision()+1, []state.Event{{Kind: model.KindNode, Key: key, Object: node}}); err != nil {
		j.t.Fatal(err)
	}
}

func (j nodeJob) expect(after string, want ...string) {
	j.t.Helper()
	j.set.Update(j.sub.Take())
	var got []string
	j.Run(func(db state.Snapshot, key string) {
		got = append(got, key)
		if db.Node(key) != nil {
			j.read(db, key)
		}
	})
	if !slices.Equal(got, want) {
		j.t.Errorf("after %s the job ran for %q, want %q", after, got, want)
	}
}

func TestAJobFollowsItsObjects(t *testing.T) {
	j := newNodeJob(t, &Set{}, func(state.Snapshot, string) {})
	j.expect("no change")
	j.write("a", &model.Node{Created: 2, Hostname: "a", Drained: true})
	j.expect("a change that no rule reads", "a")
	j.write("a", nil)
	j.expect("a deletion", "a")
	j.AddIfMissing("b")
	j.AddIfMissing("c")
	j.expect("AddIfMissing", "c")

	j.AddIfMissing("a")
	j.write("a", &model.Node{Hostname: "a"})
	j.expect("the return of a missing object", "a")
	j.write("a", &model.Node{Hostname: "a", Drained: true})
	j.expect("its next change", "a")
}

func TestAnInputWakesOnlyTheReadersOfAChangedKey(t *testing.T) {
	var set Set
	in := NewInput[[]int](&set)
	unread := NewInput[int](&set)
	signal := NewSignal(&set)
	j := newNodeJob(t, &set, func(db state.Snapshot, key string) {
		if key == "b" {
			in.All(db)
		} else if in.Get(db, key) != nil {
			signal.Await(db)
		}
	})
	in.Set("a", []int{1})
	j.expect("a new value", "b", "a")
	in.Set("a", []int{1})
	unread.Set("a", 1)
	j.expect("an equal value, and one of another input")
	in.Set("c", []int{1})
	j.expect("another key", "b")
	signal.Raise()
	j.expect("an awaited signal", "a")
	in.Replace(nil)
	j.expect("a removal", "b", "a")
	signal.Raise()
	j.expect("a signal that is no longer awaited")
}

func TestAJobRunsAgainAtEachTimeThatItHasAskedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var set Set
		began := time.Now()
		timeouts := map[string][]time.Duration{"a": {3 * time.Second, time.Second}, "b": {2 * time.Second, time.Hour}}
		j := newNodeJob(t, &set, func(_ state.Snapshot, key string) {
			for _, timeout := range timeouts[key] {
				set.Passed(began.Add(timeout))
			}
		})
		for i, key := range []string{"a", "b", "a"} {
			<-set.Alarm()
			if waited := time.Since(began); waited != time.Duration(i+1)*time.Second {
				t.Errorf("alarm %d came after %s", i, waited)
			}
			j.expect("an alarm", key)
		}
		j.write("b", nil)
		j.expect("a deletion", "b")
		time.Sleep(time.Hour)
		j.expect("the deadline of a deleted object")
		if set.Alarm() != nil {
			t.Error("an alarm is set without a deadline")
		}
	})
}
