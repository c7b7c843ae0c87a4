package state

import "kvnet/model"

// DerivedParts are parts that an object does not list itself, for example the workers of a network.
// Like the function of a fact, parts must depend on nothing but its arguments. It returns each part once.
func DerivedParts[P comparable](k model.Kind, parts func(db View, key string) []P) Subjects {
	return Subjects{kind: k, derived: &derivation{
		list: func(db View, key string) any { return parts(db, key) },
		changed: func(old, new any) (gone, came []any) {
			was, _ := old.([]P)
			is, _ := new.([]P)
			return changedParts(was, is)
		},
	}}
}

// derivation hides the type of some derived parts. A list is a slice of them, or nil.
type derivation struct {
	list    func(db View, key string) any
	changed func(old, new any) (gone, came []any)
}

// partList follows which derived parts an object has. The graph treats it as a unit, but the Follower runs it itself.
type partList struct {
	node
	object Subject
	parts  any
}

// partListOf returns the list of an object. A new one is empty until relist.
func (f *Follower[D]) partListOf(source int, key string) *partList {
	object := Subject{Source: source, Key: key}
	l := f.partLists[object]
	if l == nil {
		l = &partList{mark: stale, object: object}
		f.graph.add(l)
		f.partLists[object] = l
	}
	return l
}

// relist brings a list up to date, and drops it with its object.
func (f *Follower[D]) relist(l *partList) (removed, added []any) {
	if l.mark == gone {
		return nil, nil
	}
	s := f.subjects[l.object.Source]
	old := l.parts
	l.parts = nil
	l.mark = current
	exists := false
	f.graph.run(&l.node, func(db View) {
		if exists = db.Get(s.kind, l.object.Key) != nil; exists {
			l.parts = s.derived.list(db, l.object.Key)
		}
	})
	if !exists {
		f.dropPartList(l)
	}
	return s.derived.changed(old, l.parts)
}

func (f *Follower[D]) dropPartList(l *partList) {
	f.graph.drop(l)
	delete(f.partLists, l.object)
}
