package state

import (
	"reflect"

	"kvnet/model"
)

// read stands for something that can be read: the object of a key, a list, all
// objects of a kind, or a fact. For the first three it is a hash. If two have the
// same, too much is computed, never too little.
type read uint32

// factRead is set in reads of facts; the other bits are the fact's number.
const factRead read = 1 << 31

// source is where a read looks for a key: a table or one of its indexes.
type source struct {
	seed uint64
	// bit is one of 64. It lets a graph pass over sources that nobody has read from; two
	// of them may have the same.
	bit uint64
}

// sourceOf and of are FNV-1a, so that a run can be repeated.
func sourceOf(k model.Kind, index string) source {
	h := hash(hash(14695981039346656037, string(k)), "/"+index+"/")
	return source{h, 1 << (h % 64)}
}

func hash(h uint64, text string) uint64 {
	for i := range len(text) {
		h = (h ^ uint64(text[i])) * 1099511628211
	}
	return h
}

func (s source) of(key string) read {
	h := hash(s.seed, key)
	return read(h^h>>32) &^ factRead
}

func (t table[T]) every() source { return t.whole }

// touched tells a graph of each read whose result a change from old to new may have
// altered. A version that doesn't exist is nil.
func (t table[T]) touched(old, new model.Object, g *graph) {
	if old == nil && new == nil {
		return
	}
	present := new
	if present == nil {
		present = old
	}
	g.changed(t.reads, present.Key())
	g.changed(t.whole, "")
	if g.reads(holderReads) || g.reads(nonRoutingReads) {
		g.touchAddresses(model.Change{Kind: present.Kind(), Key: present.Key(), Old: old, New: new})
	}
	for _, by := range t.secondary {
		t.touchedGroups(by, old, new, g)
		if !g.reads(by.reads) {
			continue
		}
		var keys [2][]string
		for i, o := range [...]model.Object{old, new} {
			if o != nil {
				keys[i] = by.keys(o.(T))
			}
		}
		left, entered := Changed(keys[0], keys[1])
		if !by.names {
			entered = keys[1] // also where it stays it is another object now
		}
		for _, k := range left {
			g.changed(by.reads, k)
		}
		for _, k := range entered {
			g.changed(by.reads, k)
		}
	}
}

// Changed returns what is left of two lists without what they have in common at
// their beginnings and ends. Of sorted lists that differ in one item, that item is
// left.
func Changed[T comparable](old, new []T) ([]T, []T) {
	for len(old) > 0 && len(new) > 0 && old[0] == new[0] {
		old, new = old[1:], new[1:]
	}
	for len(old) > 0 && len(new) > 0 && old[len(old)-1] == new[len(new)-1] {
		old, new = old[:len(old)-1], new[:len(new)-1]
	}
	return old, new
}

// sameToAll reports whether two versions of an object differ at most in the revision of
// their last write and in what only people read.
func (t table[T]) sameToAll(old, new model.Object) bool {
	if old == nil || new == nil || old.Revisions().Created != new.Revisions().Created {
		return false
	}
	was, is := reflect.ValueOf(old).Elem(), reflect.New(reflect.TypeFor[T]().Elem()).Elem()
	is.Set(reflect.ValueOf(new).Elem())
	for _, i := range t.ignored {
		is.Field(i).Set(was.Field(i))
	}
	return reflect.DeepEqual(was.Addr().Interface(), is.Addr().Interface())
}

// ignoredFields returns the fields of T on which no rule depends: a change of them alone
// computes nothing again. They have the tag rules:"-", and no handler may read them.
func ignoredFields[T model.Object]() (fields []int) {
	t := reflect.TypeFor[T]().Elem()
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Type == reflect.TypeFor[model.Meta]() || f.Tag.Get("rules") == "-" {
			fields = append(fields, i)
		}
	}
	return fields
}
