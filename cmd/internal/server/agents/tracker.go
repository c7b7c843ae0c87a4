package agents

import (
	"reflect"
	"sync"

	"kvnet/model"
	"kvnet/model/state"
)

// tracked is the value of one node.
type tracked[T any] struct {
	value T
	// replaced is closed when it changes. It is nil for a host that is no node.
	replaced chan struct{}
}

// tracker follows a pure function of the state for each node, so that a change wakes only the agents that it concerns.
type tracker[T any] struct {
	compute  func(state.View, *model.Node) T
	follower *state.Follower[struct{}] // belongs to the caller of update

	mu    sync.Mutex
	nodes map[string]tracked[T]
}

func newTracker[T any](compute func(state.View, *model.Node) T) *tracker[T] {
	return &tracker[T]{compute: compute, nodes: map[string]tracked[T]{}}
}

// update takes in the changes that lead to a state. The first call ignores them, and reads the whole state.
func (t *tracker[T]) update(db state.View, changes []model.Change) {
	var units []*state.Unit[struct{}]
	if t.follower == nil {
		t.follower = state.NewFollower[struct{}](state.Objects(model.KindNode))
		units = t.follower.Renew(db)
	} else {
		units = t.follower.Update(db, changes)
	}
	for _, u := range units {
		if !u.Gone() {
			t.follower.Run(u, func(db state.View) {
				if n := db.Node(u.Key); n != nil {
					t.set(u.Key, t.compute(db, n))
				}
			})
		} else if db.Node(u.Key) == nil {
			t.remove(u.Key)
		}
	}
}

func (t *tracker[T]) set(node string, value T) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old, ok := t.nodes[node]; ok {
		if reflect.DeepEqual(old.value, value) {
			return
		}
		close(old.replaced)
	}
	t.nodes[node] = tracked[T]{value, make(chan struct{})}
}

// remove wakes nobody: the shared settings change with every node.
func (t *tracker[T]) remove(node string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.nodes, node)
}

func (t *tracker[T]) of(node string) tracked[T] {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.nodes[node]
}
