package claim

import (
	"slices"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/kubernetes/internal/reservation"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// This file says what a reserved value is to its holder, and whether that has given it up.

// Holder returns the object with a UID, or nil. A VirtualMachine has what its instance says.
func Holder(objects source.Snapshot, uid string) *source.Object {
	for _, k := range source.AnnotatedKinds {
		switch o := objects.ByUID(k, uid); {
		case o == nil:
		case k == source.Machines:
			return objects.VM(o.Path())
		default:
			return o
		}
	}
	return nil
}

func isVM(o *source.Object) bool { return o.Kind.Makes == model.KindPort }

func hasFloatingIP(o *source.Object) bool {
	return o.Kind == source.TeamKinds[team.KindFloatingIP] || o.Kind == source.TeamKinds[team.KindService]
}

// isOwnAddress is false for prefixes, MACs and allowed addresses.
func isOwnAddress(o *source.Object, v reservation.Value) bool {
	return v.Use == reservation.Allocated && v.Prefix.IsSingleIP() && (!isVM(o) || interfaceOf(o, v) != "")
}

// interfaceOf is Value.Interface, also for the reservations of v0.7.0.
func interfaceOf(o *source.Object, v reservation.Value) string {
	for name, i := range o.Allocated.Interfaces {
		if v.Interface == "" && v.Prefix.IsSingleIP() && i.Network == v.Network && i.Address == v.Prefix.Addr() && isVM(o) && !isAllowed(o.VM, v) {
			return name
		}
	}
	return v.Interface
}

// isWanted is reservation.Config.Wanted. An annotation can only give a reservation up, and an invalid object gives up none.
func isWanted(in source.Input, v reservation.Value) bool {
	o := Holder(in.Snapshot, v.Holder)
	switch {
	case o == nil:
		return !in.Known(source.AnnotatedKinds...)
	case o.Err != nil:
		return true
	case o.VM != nil:
		return vmWants(in, o, v)
	case o.Spec == nil: // a Service of another type by now
		return false
	}
	switch spec := o.Spec.Spec.(type) {
	case *team.RouterSpec:
		if providerID(spec.External) != v.Network {
			return false
		}
		if v.Use == reservation.Routed {
			return asksToRoute(in, o.Namespace, spec, v)
		}
	case *team.NetworkSpec:
		if providerID(spec.CIDR6From) != v.Network {
			return false
		}
	case *team.ServiceSpec:
		if spec.Internal {
			return false
		}
	}
	record, _ := Record(in, o)
	return !record.External.HasValue() || record.External.Network == v.Network && record.External.Prefix() == v.Prefix
}

func providerID(name string) string { return defaults.ID(defaults.ProviderScope, name) }

func asksToRoute(in source.Input, namespace string, spec *team.RouterSpec, v reservation.Value) bool {
	if ip := v.Prefix.Addr(); ip.Is4() && !spec.RouteExternal || ip.Is6() && !spec.RouteExternal6 {
		return false
	}
	for _, name := range spec.Networks {
		if n := in.DB.Network(defaults.ID(namespace, name)); n != nil && (n.Prefix().Overlaps(v.Prefix) || n.CIDR6.Overlaps(v.Prefix)) {
			return true
		}
	}
	return slices.ContainsFunc(spec.Routes, func(r team.Route) bool { return r.RouteExternal && r.Destination.Overlaps(v.Prefix) })
}

func vmWants(in source.Input, o *source.Object, v reservation.Value) bool {
	record, _ := Record(in, o)
	entryOf := o.VM.Entries()
	return slices.ContainsFunc(o.VM.Interfaces, func(i source.Interface) bool {
		entry := entryOf(i)
		last := record.Interfaces[i.Name]
		switch {
		case providerID(i.Network) != v.Network, last.Network != "" && last.Network != v.Network:
			return false
		case v.Use == reservation.PortMAC:
			return last.MAC.IsZero() || last.MAC == v.MAC
		case isOwnAddress(o, v):
			return interfaceOf(o, v) == i.Name && (!last.Address.IsValid() || last.Address == v.Prefix.Addr())
		}
		// Without the annotation, a reservation of v0.7.0 may be for the port's own address.
		return last.Network == "" || o.VM.Unreadable(entry) || isAllowed(o.VM, v)
	})
}

// isAllowed reports whether a VM, which may be nil, lists a value among its allowed addresses or MACs.
func isAllowed(vm *source.VM, v reservation.Value) bool {
	if vm == nil {
		return false
	}
	for _, entries := range vm.Addresses {
		for _, asked := range entries {
			if slices.Contains(asked.Allowed, v.Prefix) || slices.Contains(asked.MACs, v.MAC) {
				return true
			}
		}
	}
	return false
}
