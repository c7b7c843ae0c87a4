package state

import (
	"reflect"

	"kvnet/model"
)

// Fact is a pure function of the state whose values a Follower remembers. Who reads a
// fact is computed again only if its value differs, not whenever something changes
// that the fact is computed from.
//
// A fact may be asked for a key whose object has just gone. Its value should hold
// only what its readers need: values are compared in depth, and a stored object
// differs after each write.
type Fact[K comparable, V any] struct {
	compute func(View, K) V
	// family is that of the views that compute gets. ipv6 is the same fact for IPv6, or nil if there is one for both.
	family model.Family
	ipv6   *Fact[K, V]
}

// NewFact makes a Fact of a function, which must depend on nothing but its
// arguments. It gets the IPv4 view, whichever view asks.
func NewFact[K comparable, V any](compute func(db View, key K) V) *Fact[K, V] {
	return &Fact[K, V]{compute: compute}
}

// NewFamilyFact is NewFact for a function that gets a view of the same family as its reader's. So the fact has a
// value for each family.
func NewFamilyFact[K comparable, V any](compute func(db View, key K) V) *Fact[K, V] {
	return &Fact[K, V]{compute: compute, ipv6: &Fact[K, V]{compute: compute, family: model.IPv6}}
}

// Of returns the fact for a key. Its value must not be modified.
func (f *Fact[K, V]) Of(db View, key K) V {
	if db.family == model.IPv6 && f.ipv6 != nil {
		f = f.ipv6
	}
	if db.record == nil {
		return f.unrecorded(db.In(f.family), key)
	}
	g := db.record.graph
	values, ok := g.values[f].(map[K]*value[K, V])
	if !ok {
		values = map[K]*value[K, V]{}
		g.values[f] = values
	}
	x := values[key]
	if x == nil {
		x = &value[K, V]{fact: f, key: key, node: node{mark: stale}}
		x.id = add[derived](&g.facts, &g.free[0], x)
		values[key] = x
	}
	g.settle(x)
	db.record.add(factRead | read(x.id))
	return x.value
}

// factCache holds a map from keys to values for each fact.
type factCache map[any]any

// CacheFacts returns a view of the same state that computes each fact at most once, independently
// of any Follower. It is not safe for concurrent use.
func (v View) CacheFacts() View {
	v.cache = &factCache{}
	return v
}

func (f *Fact[K, V]) unrecorded(db View, key K) V {
	if db.cache == nil {
		return f.compute(db, key)
	}
	values, ok := (*db.cache)[f].(map[K]V)
	if !ok {
		values = map[K]V{}
		(*db.cache)[f] = values
	}
	v, ok := values[key]
	if !ok {
		v = f.compute(db, key)
		values[key] = v
	}
	return v
}

// value is a fact for one key.
type value[K comparable, V any] struct {
	node
	fact  *Fact[K, V]
	key   K
	value V
}

func (x *value[K, V]) compute(g *graph) (changed bool) {
	old := x.value
	g.run(&x.node, func(db View) { x.value = x.fact.compute(db.In(x.fact.family), x.key) })
	return !reflect.DeepEqual(old, x.value)
}

func (x *value[K, V]) forget(g *graph) { delete(g.values[x.fact].(map[K]*value[K, V]), x.key) }
