package handlers

import (
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// Place is where a VM is plugged in. Its zero value says that nobody knows.
type Place struct {
	Worker string     // the node that runs the VM
	Bridge model.DPID // that the VM's port is on: br-int, or the network's tenant bridge
}

// PlaceOf returns the place of a port. Handlers get it here and from TenantBridgesInUse
// only, so that all their rules agree.
func PlaceOf(db state.View, p *model.Port) Place { return placeAt(db, deviceOf(db, p), p.NetworkID) }

// PlacesOf returns the place of a port and then those that its VM may be moving to. What is for the
// VM goes to all of them, so that none is lost when it moves.
func PlacesOf(db state.View, p *model.Port) []Place {
	out := []Place{PlaceOf(db, p)}
	if st := db.PortStatus(p); st != nil {
		for _, x := range st.Targets {
			if to := placeAt(db, x.DeviceID, p.NetworkID); to != (Place{}) && !slices.Contains(out, to) {
				out = append(out, to)
			}
		}
	}
	return out
}

// BridgeOf returns the bridge that VMs of a network are plugged into on the worker with that
// br-int, or 0.
func BridgeOf(db state.View, device model.DeviceID, network string) model.DPID {
	return placeAt(db, device, network).Bridge
}

// deviceOf is the br-int of the worker that runs a port's VM: where the VM was seen, else
// what the client says.
func deviceOf(db state.View, p *model.Port) model.DeviceID {
	if st := db.PortStatus(p); st != nil {
		return st.DeviceID
	}
	return p.DeviceID
}

func placeAt(db state.View, device model.DeviceID, network string) Place {
	h := hosts.Of(db, device)
	if h == (host{}) {
		return Place{}
	}
	t := TunnelOf(db, network)
	switch {
	case t == Tunnel{}:
		return Place{h.name, h.integration}
	case t.Missing != "" || !h.tenants:
		return Place{}
	}
	return Place{h.name, model.TenantDPID(h.name, t.Segment)}
}

// host is what the ways to the VMs of a node depend on.
type host struct {
	name        string
	integration model.DPID
	data        netip.Addr
	worker      bool // its br-int has tables for the packets of VMs
	tenants     bool // VMs of tunnel networks may run on it
}

// hosts are the nodes by br-int. There is one for each node, and not for each network on
// it: with many ports that takes a good part of their memory.
var hosts = state.NewFact(func(db state.View, device model.DeviceID) host {
	n := db.NodeByIntegration(device)
	if n == nil {
		return host{}
	}
	return host{n.Hostname, n.IntegrationDPID(), DataAddress(db, n.Hostname), n.Type == model.NodeWorker, hasTenantBridges(n)}
})

// LacksDataAddress says why it is not known at which address the worker of a port of a tunnel
// network takes packets from tunnels.
func LacksDataAddress(db state.View, p *model.Port) Waiting {
	device := deviceOf(db, p)
	switch h := hosts.Of(db, device); {
	case device == "":
		return Waitf("place of port %s", p.MAC)
	case !h.tenants:
		return Waitf("worker with integration bridge %s", device)
	case !h.data.Is4():
		return Waitf("IPv4 data address of node %s", h.name)
	}
	return ""
}

// DataAddress returns the address at which a node takes packets from tunnels.
func DataAddress(db state.View, hostname string) netip.Addr { return dataAddresses.Of(db, hostname) }

var dataAddresses = state.NewFact(func(db state.View, hostname string) netip.Addr {
	if n := db.Node(hostname); n != nil {
		return n.DataIP
	}
	return netip.Addr{}
})

// BridgesOf returns the bridges with tables for the packets of a port's VM: the one that it is
// plugged into, and those that it may be moving to, so that the rules are there before it. A
// machine at the br-int of a gateway has none.
func BridgesOf(db state.View, p *model.Port) (out []model.DPID) {
	add := func(device model.DeviceID) {
		b := BridgeOf(db, device, p.NetworkID)
		h := hosts.Of(db, device)
		if b != 0 && (b != h.integration || h.worker) && !slices.Contains(out, b) {
			out = append(out, b)
		}
	}
	add(deviceOf(db, p))
	if st := db.PortStatus(p); st != nil {
		for _, x := range st.Targets {
			add(x.DeviceID)
		}
	}
	return out
}
