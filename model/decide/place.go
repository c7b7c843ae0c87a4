package decide

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/state"
)

// plug is a place where a VM is plugged in, or was when its host was last heard.
type plug struct {
	model.Plug
	bridge model.DPID // 0: unknown
	// works: the link is up, and the host is there.
	works bool
}

// Place decides where the VM of a port is, and to which interface the port is bound. While the VM
// moves it is plugged in on two workers. It stays on the first until it speaks from the other one
// (see Moved), the client names that, or the first doesn't work any more. Place returns nil if
// DeviceID of the port says all there is to say.
func Place(db state.Snapshot, p *model.Port) *model.PortStatus {
	old := db.PortStatus(p)
	st := namedPlace(db, p)
	var known []model.Plug
	if old != nil {
		known = old.Plugs()
		if old.Named == p.DeviceID {
			st.DeviceID = old.DeviceID
		}
		if old.NetworkID != p.NetworkID { // the interfaces were checked against another network
			for i, x := range known {
				known[i] = model.Plug{DeviceID: x.DeviceID}
			}
		}
	}
	known = append(known, model.Plug{DeviceID: p.DeviceID})
	if n := db.NodeByIntegration(st.DeviceID); n != nil && db.Host(n.Hostname) == nil && !isUnconfirmed(db, n) {
		return old // the host may have the VM, and this leader hasn't heard of it yet
	}
	plugs := slices.Collect(plugsOf(db, p))
	for _, x := range known {
		if !slices.ContainsFunc(plugs, func(y plug) bool { return x.DeviceID == y.DeviceID }) && !hasLeft(db, p, x.DeviceID) {
			plugs = append(plugs, unseen(db, x)...)
		}
	}
	if len(plugs) == 0 {
		return PlaceUnmanaged(db, p)
	}
	rank := func(x plug) (r int) {
		if !x.works {
			r = 4
		}
		if x.DeviceID != st.DeviceID {
			r += 2
		}
		if !slices.Contains(known, x.Plug) { // a second interface with the MAC doesn't take the binding
			r++
		}
		return r
	}
	slices.SortFunc(plugs, func(a, b plug) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), strings.Compare(string(a.DeviceID), string(b.DeviceID)), strings.Compare(a.Interface, b.Interface))
	})
	bind(st, plugs[0].Plug, plugs)
	return unlessEmpty(st)
}

// FirstPlug returns where a port without a status is. If exactly one interface names it, on the worker that the port
// names, Place is certain to bind it there. Otherwise it is unbound.
func FirstPlug(db state.View, p *model.Port) model.Plug {
	if plugs := slices.Collect(plugsOf(state.Snapshot{View: db}, p)); len(plugs) == 1 && plugs[0].DeviceID == p.DeviceID {
		return plugs[0].Plug
	}
	return model.Plug{DeviceID: p.DeviceID}
}

// PlaceUnmanaged is Place for a leader that reads no host's database: a port is where its DeviceID
// says, and is not bound.
func PlaceUnmanaged(db state.Snapshot, p *model.Port) *model.PortStatus {
	return unlessEmpty(namedPlace(db, p))
}

// namedPlace is the status of an unbound port, with the virtual addresses and MACs that it may keep and the address that it declines.
func namedPlace(db state.Snapshot, p *model.Port) *model.PortStatus {
	st := &model.PortStatus{MAC: p.MAC, Life: p.Created, NetworkID: p.NetworkID, Named: p.DeviceID, DeviceID: p.DeviceID}
	if old := db.PortStatus(p); old != nil && old.NetworkID == p.NetworkID {
		if old.Declines(p) {
			st.Declined = p.IP
		}
		for _, mac := range old.HeldMACs {
			if slices.Contains(p.AllowedMACs, mac) {
				st.HeldMACs = append(st.HeldMACs, mac)
			}
		}
		for _, ip := range old.VirtualIPs {
			if mac := old.MACOf(ip); mayHold(db, p, ip) && (mac == p.MAC || slices.Contains(p.AllowedMACs, mac)) {
				addVirtual(st, ip, mac)
			}
		}
	}
	return st
}

func unlessEmpty(st *model.PortStatus) *model.PortStatus {
	if st.DeviceID == st.Named && st.Interface == "" && len(st.Targets) == 0 && len(st.VirtualIPs)+len(st.HeldMACs) == 0 && !st.Declined.IsValid() {
		return nil
	}
	return st
}

// bind makes one of the plugs the port's binding. Those on other workers become its targets.
func bind(st *model.PortStatus, to model.Plug, plugs []plug) {
	st.DeviceID, st.Interface, st.Bridge, st.Targets = to.DeviceID, to.Interface, to.Bridge, targets(plugs, to.DeviceID)
	st.ClusterIngress = to.ClusterIngress
}

// Moved decides about a VM that has spoken from a port of a switch. It returns nil if that
// says nothing new. Only a known target of the VM counts: from any other port somebody else
// could take its traffic.
func Moved(db state.Snapshot, mac model.MAC, d model.DPID, number uint32) *model.PortStatus {
	p := db.Port(mac)
	if p == nil {
		return nil
	}
	old := db.PortStatus(p)
	if old == nil {
		return nil
	}
	plugs := slices.Collect(plugsOf(db, p))
	for _, x := range plugs {
		from := db.SwitchPort(d, x.Interface)
		if x.bridge == d && from != nil && from.Number == number && slices.Contains(old.Targets, x.Plug) {
			st := *old
			st.Meta = model.Meta{}
			bind(&st, x.Plug, plugs)
			return &st
		}
	}
	return nil
}

// targets are the plugs on other workers than the one that runs the VM. They are in the same
// order each time.
func targets(plugs []plug, at model.DeviceID) (out []model.Plug) {
	for _, x := range plugs {
		if x.DeviceID != at && x.Interface != "" {
			out = append(out, x.Plug)
		}
	}
	slices.SortFunc(out, func(a, b model.Plug) int {
		return cmp.Or(strings.Compare(string(a.DeviceID), string(b.DeviceID)), strings.Compare(a.Interface, b.Interface))
	})
	return out
}

// InterfacesOf are the interfaces of hosts that name a port's VM: by its MAC, or by an ID.
func InterfacesOf(db state.Snapshot, p *model.Port) (out []*model.Interface) {
	if out = slices.Collect(db.InterfacesByMAC(p.MAC)); len(out) > 0 && p.BindsOnlyByPod(db.Network(p.NetworkID)) {
		out = nil
	}
	for _, id := range p.InterfaceIDs {
		for i := range db.InterfacesByID(id) {
			if i.AttachedMAC.IsZero() {
				out = append(out, i)
			}
		}
	}
	return out
}

// plugsOf are the interfaces of hosts that name a port's VM, on a bridge that carries its
// network, with a tag that fits it.
func plugsOf(db state.Snapshot, p *model.Port) iter.Seq[plug] {
	return func(yield func(plug) bool) {
		for _, i := range InterfacesOf(db, p) {
			network, n := db.Network(p.NetworkID), db.Node(i.Hostname) // a port without interfaces depends on neither
			if network == nil || n == nil || n.IntegrationDPID() == 0 || !network.AttachesTo(i.Bridge) || !i.HasTagOf(network) {
				continue
			}
			if !yield(plug{model.Plug{DeviceID: n.IntegrationBridge, Interface: i.Name, Bridge: i.Bridge, ClusterIngress: i.ClusterIngress}, i.DPID, i.Up && there(db, n)}) {
				return
			}
		}
	}
}

// unseen returns a place that was known before if the database of its host hasn't said to
// this leader what is there.
func unseen(db state.Snapshot, x model.Plug) []plug {
	n := db.NodeByIntegration(x.DeviceID)
	if n == nil {
		return nil
	}
	h := db.Host(n.Hostname)
	if h != nil && h.Managed {
		return nil
	}
	for range db.InterfacesByHost(n.Hostname) {
		return nil
	}
	return []plug{{Plug: x, works: h == nil || there(db, n)}}
}

// there reports whether a node answers, by OVSDB or by OpenFlow.
func there(db state.Snapshot, n *model.Node) bool {
	h := db.Host(n.Hostname)
	return h != nil && h.Managed || Responds(db, n.IntegrationDPID())
}
