package decide

import (
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/state"
)

// UnboundInterfaces decides NodeStatus.Unbound and NodeStatus.InterfacesKnown. While the node's
// database is not heard, what is stored stays.
//
// An interface that is about to be bound needs care, because the binding is a later write. One that
// is listed stays so until its binding is stored, and the first list waits for all bindings: a VM
// is never in neither place. A new one is not listed, so it gets nothing meant for unbound ports.
func UnboundInterfaces(db state.Snapshot, n *model.Node) (unbound []model.UnboundInterface, known bool) {
	old := db.NodeStatus(n.Hostname)
	if old == nil {
		old = &model.NodeStatus{}
	}
	heard := false
	for i := range db.InterfacesByHost(n.Hostname) {
		heard = true
		if !forVMs(n, i) {
			continue
		}
		stored, pending := bindingOf(db, n, i)
		if pending && !old.InterfacesKnown {
			return nil, false
		}
		listed := slices.ContainsFunc(old.Unbound, func(u model.UnboundInterface) bool { return u.Name == i.Name })
		if !stored && (!pending || listed) && !i.Plugin {
			unbound = append(unbound, model.UnboundInterface{Name: i.Name, Bridge: i.Bridge, Tag: i.Tag, HasMAC: !i.AttachedMAC.IsZero(), HasID: i.ID != ""})
		}
	}
	if !heard {
		return old.Unbound, old.InterfacesKnown
	}
	slices.SortFunc(unbound, func(a, b model.UnboundInterface) int { return strings.Compare(a.Name, b.Name) })
	return unbound, true
}

// HasPluginInterfaces decides NodeStatus.PluginInterfaces. While the node's database is not heard, what is
// stored stays.
func HasPluginInterfaces(db state.Snapshot, n *model.Node) bool {
	heard := false
	for i := range db.InterfacesByHost(n.Hostname) {
		if i.Plugin {
			return true
		}
		heard = true
	}
	old := db.NodeStatus(n.Hostname)
	return !heard && old != nil && old.PluginInterfaces
}

// forVMs reports whether a VM may be behind an interface.
func forVMs(n *model.Node, i *model.Interface) bool {
	switch {
	case n.IsDedicatedGateway(), i.Name == i.Bridge && !i.Up: // a bridge's own port is down unless the host uses it
		return false
	case i.Bridge == model.BridgeIntegration:
		return i.Name != model.PatchPort("tun") && !slices.Contains(n.PhysicalPorts(), i.Name)
	}
	return strings.HasPrefix(i.Bridge, model.BridgeIntegration+"-") && !strings.HasPrefix(i.Name, model.TenantPatchPrefix)
}

// bindingOf reports whether a port's stored status binds an interface, or else whether the next will.
func bindingOf(db state.Snapshot, n *model.Node, i *model.Interface) (stored, pending bool) {
	binds := func(st *model.PortStatus) bool {
		return st != nil && slices.ContainsFunc(st.Plugs(), func(x model.Plug) bool {
			return x.DeviceID == n.IntegrationBridge && x.Interface == i.Name
		})
	}
	var ports []*model.Port
	if i.AttachedMAC.IsZero() {
		ports = slices.Collect(db.PortsByInterface(i.ID))
	} else if p := db.Port(i.AttachedMAC); p != nil {
		ports = append(ports, p)
	}
	for _, p := range ports {
		if binds(db.PortStatus(p)) {
			return true, false
		}
		pending = pending || binds(Place(db, p))
	}
	return false, pending
}
