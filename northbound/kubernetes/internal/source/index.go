package source

import (
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/btree/v2"

	"kvnet/model"
	"kvnet/model/state"
)

// Index is a way to find the objects of a kind.
type Index string

// The indexes.
const (
	ByKey    Index = "key"    // of the stored object that they define
	ByName   Index = "name"   // of VMs, in all namespaces
	BySource Index = "source" // of Ports: namespace/name of the VM or Service that they show
	ByClaim  Index = "claim"  // in team.AllocatedAnnotation

	ByMAC        Index = "mac"        // of a VM's interfaces
	ByNetwork    Index = "network"    // the names of their NetworkAttachmentDefinitions
	ByDefinition Index = "definition" // namespace/name of those
	ByPod        Index = "pod"        // the UIDs of an instance's pods
	ByNode       Index = "node"       // VM.Hosts

	byUID Index = "uid"
)

// These name reads that need no index.
const (
	byPath      Index = "path"
	byNamespace Index = "namespace"
	byVersion   Index = "version"
	byListing   Index = "listing"
)

// key quotes the value, so that no key begins with another.
func (i Index) key(value string) string { return string(i) + strconv.Quote(value) }

// indexKeys returns the keys under which an object, which may be nil, is found.
func (o *Object) indexKeys() (keys []string) {
	if o == nil {
		return nil
	}
	add := func(i Index, values ...string) {
		for _, value := range values {
			keys = append(keys, i.key(value))
		}
	}
	add(byUID, string(o.UID))
	for _, c := range o.Allocated.Claims() {
		add(ByClaim, c.String())
	}
	switch {
	case o.Wanted != nil:
		add(ByKey, o.Wanted.Key())
	case o.Kind == PortViews:
		add(BySource, PortViewSource(o))
	case o.Kind.Makes == model.KindPort:
		add(ByName, o.Name)
	}
	if o.VM != nil {
		for _, i := range o.VM.Interfaces {
			add(ByNetwork, i.Network)
			add(ByDefinition, i.Definition())
			if !i.MAC.IsZero() {
				add(ByMAC, i.MAC.String())
			}
		}
		add(ByPod, slices.Collect(maps.Keys(o.VM.Pods))...)
		add(ByNode, o.VM.Hosts()...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// table has the objects of a kind. A published one never changes.
type table struct {
	objects *btree.Map[string, *Object] // by path
	// index has the path of an object under each of its keys, followed by that path.
	index *btree.Map[string, string]
	// listed says that the first list has arrived.
	listed  bool
	absence absence
}

func newTable() table {
	return table{objects: btree.NewMap[string, *Object](), index: btree.NewMap[string, string]()}
}

func (t table) at(path string) *Object {
	return t.objects.Get(path)
}

// clone returns a copy that may be written to. It shares all that it does not change.
func (t table) clone() table {
	t.objects = t.objects.Clone()
	t.index = t.index.Clone()
	return t
}

// set stores an object, or removes one for nil. It leaves the index as it is.
func (t table) set(path string, o *Object) {
	if o == nil {
		t.objects.Delete(path)
	} else {
		t.objects.Set(path, o)
	}
}

// setIndexed is set with an update of the index.
func (t table) setIndexed(path string, o *Object) {
	left, entered := state.Changed(t.at(path).indexKeys(), o.indexKeys())
	for _, key := range left {
		t.index.Delete(key + path)
	}
	for _, key := range entered {
		t.index.Set(key+path, path)
	}
	t.set(path, o)
}

func withPrefix[V any](m *btree.Map[string, V], prefix string) iter.Seq[V] {
	return func(yield func(V) bool) {
		for key, value := range m.Ascend(prefix) {
			if !strings.HasPrefix(key, prefix) || !yield(value) {
				return
			}
		}
	}
}
