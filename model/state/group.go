package state

import (
	"maps"
	"slices"
	"strings"

	"github.com/cilium/statedb"

	"kvnet/model"
)

// grouped lets a View read which keys of a group are in use. Such a read changes only when a list of the
// group gets its first object or loses its last, however many objects the group has.
func (x nameIndex[T]) grouped(group func(key string) string) nameIndex[T] {
	var o T
	x.group, x.groups = group, sourceOf(o.Kind(), x.Name+" groups")
	return x
}

// touchedGroups tells a graph of the groups whose keys in use may differ after a change from old to new.
func (t table[T]) touchedGroups(by *secondary[T], old, new model.Object, g *graph) {
	if by.group == nil || !g.reads(by.groups) {
		return
	}
	inUse := func(txn statedb.ReadTxn, key string) bool {
		_, _, found := t.Get(txn, by.Query(key))
		return found
	}
	for _, o := range [...]model.Object{old, new} {
		if o == nil {
			continue
		}
		for _, key := range by.keys(o.(T)) {
			if inUse(reading(g.previous.txn), key) != inUse(reading(g.view.txn), key) {
				g.changed(by.groups, by.group(key))
			}
		}
	}
}

func deviceOfPlace(key string) string {
	device, _, _ := strings.Cut(key, "/")
	return device
}

// NetworksByDevice returns the ids of the networks for which PortsByPlace or PortStatusesByPlace has a
// port on the worker with that br-int, ascending.
func (v View) NetworksByDevice(d model.DPID) []string {
	t, device := typed(v.t), d.String()
	v.record.read(portByPlace.groups, device)
	v.record.read(portStatusByPlace.groups, device)
	ids := map[string]bool{}
	for p := range t.ports.List(reading(v.txn), portByReference.Query(referenceKey(model.KindSwitch, device))) {
		ids[p.NetworkID] = true
	}
	for s := range t.portStatuses.List(reading(v.txn), portStatusByDevice.Query(device)) {
		ids[s.NetworkID] = true
	}
	return slices.Sorted(maps.Keys(ids))
}
