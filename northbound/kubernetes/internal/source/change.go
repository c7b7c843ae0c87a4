package source

import (
	"cmp"
	"reflect"
	"slices"
	"time"
)

// Change has two versions of an object, of which one may be nil. If both are, the listing of the kind has changed.
type Change struct {
	Kind     *Kind
	Old, New *Object
}

// Versions returns those that exist. It leaves out joined VMs, whose parts have changes of their own.
func (c Change) Versions() []*Object {
	if c.Kind == joinedVMs {
		return nil
	}
	return slices.DeleteFunc([]*Object{c.Old, c.New}, func(o *Object) bool { return o == nil })
}

// Read names something that a snapshot can be asked.
type Read string

func (k *Kind) readOf(key string) Read { return Read(k.Resource.Group + k.Name + key) }

// Reads returns the reads that may have another result now. matters is false if that is only Snapshot.ReadVersion.
func (c Change) Reads() (reads []Read, matters bool) {
	o := cmp.Or(c.New, c.Old)
	if o == nil {
		return []Read{c.Kind.readOf(byListing.key(""))}, false
	}
	keys := []string{byVersion.key(o.Path())}
	matters = c.Old == nil || c.New == nil || !reflect.DeepEqual(c.Old.content(), c.New.content())
	if matters {
		keys = append(keys, byPath.key(o.Path()), byNamespace.key(o.Namespace), byNamespace.key(""))
		if c.Kind != joinedVMs {
			keys = slices.Concat(keys, c.Old.indexKeys(), c.New.indexKeys())
		}
	}
	for _, key := range keys {
		reads = append(reads, c.Kind.readOf(key))
	}
	return reads, matters
}

// content returns the object without what a heartbeat or kvnet's own status changes.
func (o *Object) content() *Object {
	out := *o
	out.ResourceVersion = ""
	out.Generation = 0
	out.Written = time.Time{}
	out.Status = Status{}
	if o.Kind != PortViews && o.Kind != ProviderViews {
		out.RawStatus = nil
	}
	return &out
}
