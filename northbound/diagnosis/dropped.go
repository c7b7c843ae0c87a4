package diagnosis

import (
	"maps"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/api/fields"
	"kvnet/northbound/api/lint"
)

// droppedFields warns of the fields that an object in use has lost, because the request did not have them. A client
// that is older than a field drops it with every write. All clients know ONOS's fields.
func droppedFields(w Write) (out lint.Findings) {
	if w.Request == nil {
		return nil
	}
	if p, ok := w.New.(*model.FirewallPolicy); ok {
		return droppedFromPolicy(w.Old.(*model.FirewallPolicy), p)
	}
	if p, ok := w.New.(*model.Port); ok && w.After.Network(p.NetworkID).IsPlain() {
		w.Old = withoutFieldsThatPlainIgnores(*w.Old.(*model.Port))
	}
	for _, text := range api.LiftedRestrictions(w.Old, w.New) {
		out.Add("%s", text)
	}
	if n, ok := w.New.(*model.Network); ok && !isUsed(w.After, n) {
		return out
	}
	old := bodyOf(w.Old)
	lost := fields.Omitted(old, bodyOf(w.New)) // the server keeps some fields that a request omits
	omitted := fields.Omitted(old, w.Request)
	for _, path := range slices.Sorted(maps.Keys(lost)) {
		if value, ok := omitted[path]; ok && !hasLiftWarning[path] && !changesNothing(w, path) {
			out.Add("{%s} was %s and is now removed: a write replaces the whole object, so repeat the field to keep it", path, model.Shown(fields.Show(value)))
		}
	}
	return out.Bounded()
}

// withoutFieldsThatPlainIgnores returns a port without the fields that it is right to drop in a plain network.
func withoutFieldsThatPlainIgnores(p model.Port) *model.Port {
	p.IP = netip.Addr{}
	p.IP6 = netip.Addr{}
	p.IPGiven = false
	p.SecurityGroups = nil
	p.AllowedAddresses = nil
	p.AllowedMACs = nil
	return &p
}

// hasLiftWarning are the fields that api.LiftedRestrictions reports although they lack the tag restricts.
var hasLiftWarning = map[string]bool{"bandwidth": true, "dhcp": true, "physicalNetwork": true}

// changesNothing reports whether a dropped field of a network had its default value.
func changesNothing(w Write, path string) bool {
	old, ok := w.Old.(*model.Network)
	if !ok {
		return false
	}
	n := w.New.(*model.Network)
	return path == "dedicatedBridge" && old.HasDedicatedBridge() == n.HasDedicatedBridge() ||
		path == "ipv6Mode" && old.Addressing6() == n.Addressing6()
}

func isUsed(db state.Snapshot, n *model.Network) bool {
	return exists(db.PortsByNetwork(n.ID)) || exists(db.RoutersByInternal(n.ID)) || exists(db.RoutersByExternal(n.ID))
}

func bodyOf(o model.Object) any {
	switch x := o.(type) {
	case *model.Network:
		return api.NetworkOf(x)
	case *model.Port:
		return api.PortOf(x)
	case *model.Router:
		return api.RouterOf(x, "", model.MAC{})
	case *model.FloatingIP:
		return api.FloatingIPOf(x)
	case *model.LoadBalancer:
		return api.LoadBalancerOf(x)
	case *model.SecurityGroup:
		return api.SecurityGroupOf(x)
	}
	return nil
}
