// Package tracker follows a pure function of the state for each key, so that a change wakes only the agents that it concerns.
package tracker

import (
	"reflect"
	"slices"
	"sync"

	"kvnet/model"
	"kvnet/model/state"
)

// Tracker publishes a value for each key. Only one goroutine may call Update.
type Tracker[T any] struct {
	compute  func(db state.View, key string) (value T, exists bool)
	follower *state.Follower[struct{}]
	units    map[string]*state.Unit[struct{}]

	mu      sync.Mutex
	values  map[string]T
	changed map[string]chan struct{}
}

// New returns a Tracker without keys. If compute says that a key does not exist, it gets the zero value and is no longer followed.
func New[T any](compute func(db state.View, key string) (value T, exists bool)) *Tracker[T] {
	return &Tracker[T]{
		compute: compute, follower: state.NewFollower[struct{}]().WithAllFields(), units: map[string]*state.Unit[struct{}]{},
		values: map[string]T{}, changed: map[string]chan struct{}{},
	}
}

// Update takes in the changes that lead to a state. It computes the values that they concern, and those of the given keys.
func (t *Tracker[T]) Update(db state.View, changes []model.Change, keys ...string) {
	keys = slices.Clone(keys)
	for _, u := range t.follower.Update(db, changes) {
		keys = append(keys, u.Part.(string))
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if t.units[key] == nil {
			t.units[key] = t.follower.Watch(key)
		}
		var value T
		var exists bool
		t.follower.Run(t.units[key], func(db state.View) { value, exists = t.compute(db, key) })
		t.publish(key, value, exists)
		if !exists {
			t.follower.Unwatch(t.units[key])
			delete(t.units, key)
		}
	}
}

func (t *Tracker[T]) publish(key string, value T, exists bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.values[key]
	t.values[key] = value
	if !exists {
		delete(t.values, key)
	}
	if c := t.changed[key]; c != nil && !reflect.DeepEqual(old, t.values[key]) {
		close(c)
		delete(t.changed, key)
	}
}

// Get returns the value of a key, and a channel that is closed when it changes.
func (t *Tracker[T]) Get(key string) (T, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.changed[key] == nil {
		t.changed[key] = make(chan struct{})
	}
	return t.values[key], t.changed[key]
}
