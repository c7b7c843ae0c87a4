package claim

import (
	"slices"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// Record returns what the annotation of an object must say. ok is false while nothing is stored for it.
func Record(in source.Input, o *source.Object) (record team.Allocated, ok bool) {
	record, ok = withStored(in, o, o.Allocated)
	record.Kind = o.Kind.Name
	record.Namespace = o.Namespace
	record.Name = o.Name
	return record, ok
}

// withStored is Allocated.WithStored for VMs too. Those lose the entries of interfaces that they no longer have.
func withStored(in source.Input, o *source.Object, former team.Allocated) (_ team.Allocated, ok bool) {
	db := in.DB.View
	if o.Spec != nil {
		return former.WithStored(db, o.Spec.Ref)
	}
	if o.VM == nil {
		return former, false
	}
	out := team.Allocated{Interfaces: map[string]team.Interface{}}
	asked := map[string]source.Entry{}
	entryOf := o.VM.Entries()
	for _, i := range o.VM.Interfaces {
		asked[i.Name] = entryOf(i)
		if entry, has := former.Interfaces[i.Name]; has {
			if i.MACRequested && i.MAC != entry.MAC {
				entry.MAC = model.MAC{}
			}
			out.Interfaces[i.Name] = entry
		}
	}
	ports := in.PortsOf(o)
	for _, p := range ports {
		entry := team.Interface{MAC: p.MAC, Network: p.NetworkID, Prefix: team.ClaimOf(db.Network(p.NetworkID))}
		entry.MACRequested = slices.ContainsFunc(o.VM.Interfaces, func(i source.Interface) bool { return i.MACRequested && i.MAC == p.MAC })
		if p.IP.Is4() {
			entry.Address = p.IP
		}
		// The network may be gone before the port, or wait for its ProviderNetwork.
		if before := out.Interfaces[p.Origin.Part]; before.Network == p.NetworkID && !entry.Prefix.HasValue() {
			entry.Prefix = before.Prefix
		}
		if e := asked[p.Origin.Part]; e.IsQualified() {
			entry.Qualified = out.Interfaces[p.Origin.Part].Qualified || o.VM.Addresses.For(e).ShowsIn(p)
		}
		out.Interfaces[p.Origin.Part] = entry
	}
	return out, len(ports) > 0
}
