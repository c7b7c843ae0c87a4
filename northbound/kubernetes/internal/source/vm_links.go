package source

import (
	"slices"
	"time"
)

// For some seconds after a migration, KubeVirt can report an interface as if only the pod had it, although the guest uses it.

// excuseInterfaces keeps those interfaces of a new object up that the guest had, during the grace period. A server without
// a previous object cannot tell them from those that await hotplug. It returns whether there are any.
func (o *Object) excuseInterfaces(previous *Object, now time.Time) (some bool) {
	if o.VM == nil || o.VM.Grace.denied || !now.Before(o.VM.Grace.until) {
		return false
	}
	for k := range o.VM.Interfaces {
		i := &o.VM.Interfaces[k]
		wasUp := func(old Interface) bool { return old.Name == i.Name && !old.Down }
		if i.unreported && (!o.isUpdateOf(previous) || slices.ContainsFunc(previous.VM.Interfaces, wasUp)) {
			i.Down = false
			some = true
		}
	}
	return some
}

// endExcuses takes the excused interfaces of an object down, unless a newer one has replaced it.
func (c *Cache) endExcuses(o *Object) {
	vm := *o.VM
	vm.Interfaces = slices.Clone(vm.Interfaces)
	for k, i := range vm.Interfaces {
		vm.Interfaces[k].Down = i.Down || i.unreported
	}
	expired := *o
	expired.VM = &vm
	c.edit(o.Kind, func(d *draft) {
		if d.tables[o.Kind].at(o.Path()) == o {
			d.set(o.Path(), &expired)
		}
	})
}
