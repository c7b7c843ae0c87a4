package source

import (
	"cmp"
	"slices"

	"kvnet/northbound/kubernetes/internal/team"
)

// Snapshot has the objects of a cluster at one moment. It never changes, and its lists are ordered by path.
type Snapshot struct {
	tables   map[*Kind]table
	recorder Recorder // may be nil
}

// Recorder is told what is read through a snapshot.
type Recorder interface {
	// Record is for a reader whom every change with this read concerns.
	Record(Read)
	// RecordIf is for one whom only some of them concern.
	RecordIf(r Read, concerns func(Change) bool)
}

// Recording returns the same objects, and reports each read of them.
func (s Snapshot) Recording(r Recorder) Snapshot {
	s.recorder = r
	return s
}

// read is the way to a table that records.
func (s Snapshot) read(k *Kind, i Index, value string) table {
	if s.recorder != nil {
		s.recorder.Record(k.readOf(i.key(value)))
	}
	return s.tables[k]
}

// At returns the object with a path, or nil.
func (s Snapshot) At(k *Kind, path string) *Object { return s.read(k, byPath, path).at(path) }

// By returns the objects that an index has under a value.
func (s Snapshot) By(k *Kind, i Index, value string) (out []*Object) {
	t := s.read(k, i, value)
	for path := range withPrefix(t.index, i.key(value)) {
		out = append(out, t.at(path))
	}
	return out
}

// ByUID returns the object with a UID, or nil.
func (s Snapshot) ByUID(k *Kind, uid string) *Object { return cmp.Or(s.By(k, byUID, uid)...) }

// All returns the objects of a kind.
func (s Snapshot) All(k *Kind) []*Object {
	return slices.Collect(s.read(k, byNamespace, "").objects.Values())
}

// Len counts the objects of a kind.
func (s Snapshot) Len(k *Kind) int { return s.read(k, byNamespace, "").objects.Len() }

// In returns the objects of a namespace, or all for the empty one.
func (s Snapshot) In(k *Kind, namespace string) []*Object {
	if namespace == "" {
		return s.All(k)
	}
	return slices.Collect(withPrefix(s.read(k, byNamespace, namespace).objects, namespace+"/"))
}

// where returns some objects of a namespace. Its reader is concerned by no others, and by no update that it ignores.
func (s Snapshot) where(k *Kind, namespace string, selects func(*Object) bool, ignores func(old, next *Object) bool) (out []*Object) {
	if s.recorder != nil {
		s.recorder.RecordIf(k.readOf(byNamespace.key(namespace)), func(c Change) bool {
			was := c.Old != nil && selects(c.Old)
			is := c.New != nil && selects(c.New)
			return was != is || is && (ignores == nil || !ignores(c.Old, c.New))
		})
	}
	for o := range withPrefix(s.tables[k].objects, namespace+"/") {
		if selects(o) {
			out = append(out, o)
		}
	}
	return out
}

// ReadVersion is for a reader of an object's status, generation or resourceVersion. No other follows those.
func (s Snapshot) ReadVersion(o *Object) { s.read(o.Kind, byVersion, o.Path()) }

// Listed reports whether the first list of each kind has arrived.
func (s Snapshot) Listed(kinds ...*Kind) bool {
	return !slices.ContainsFunc(kinds, func(k *Kind) bool { return !s.read(k, byListing, "").listed })
}

// Absent reports whether the cluster lacks a kind, or does not let kvnet read an optional one.
func (s Snapshot) Absent(k *Kind) bool { return s.read(k, byListing, "").absence != present }

// Forbidden reports whether a kind is absent only for lack of rights. An API server that starts says so of all kinds.
func (s Snapshot) Forbidden(k *Kind) bool { return s.read(k, byListing, "").absence == forbidden }

// Known reports whether each kind is listed or absent.
func (s Snapshot) Known(kinds ...*Kind) bool {
	return !slices.ContainsFunc(kinds, func(k *Kind) bool { return !s.Listed(k) && !s.Absent(k) })
}

// Team returns the object that a reference names, or nil.
func (s Snapshot) Team(ref team.Ref) *Object { return s.At(TeamKinds[ref.Kind], ref.Path()) }
