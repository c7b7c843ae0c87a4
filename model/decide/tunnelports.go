package decide

import (
	"cmp"

	"kvnet/model"
	"kvnet/model/state"
)

// chooseTunnelPorts takes the ports that the switches have, as after a lost store, and otherwise free ones. It waits for the first
// tunnel network, by when the pod network has its devices, and until every host has responded or failed to.
func chooseTunnelPorts(db state.Snapshot) (ports model.TunnelPorts, pending bool) {
	if !hasNetwork(db, func(n *model.Network) bool { return n.Type.IsTunnel() }) {
		return ports, true
	}
	read := false
	for n := range db.Nodes() {
		switch h := db.Host(n.Hostname); {
		case h == nil && n.ManagementIP.IsValid():
			return model.TunnelPorts{}, true
		case h != nil && h.TunnelPorts != nil:
			read = true
			ports.VXLAN = cmp.Or(ports.VXLAN, h.TunnelPorts.VXLAN)
			ports.Geneve = cmp.Or(ports.Geneve, h.TunnelPorts.Geneve)
		}
	}
	if !read {
		return ports, true
	}
	ports.VXLAN = cmp.Or(ports.VXLAN, FreeTunnelPort(db, model.VXLANPort))
	ports.Geneve = cmp.Or(ports.Geneve, FreeTunnelPort(db, model.GenevePort))
	return ports, false
}

// FreeTunnelPort returns a standard port if no host has a tunnel device on it, and otherwise one below the NodePorts and ephemeral ports.
func FreeTunnelPort(db state.Snapshot, standard uint16) uint16 {
	taken := map[uint16]bool{}
	for n := range db.Nodes() {
		if h := db.Host(n.Hostname); h != nil {
			for _, d := range h.Agent.TunnelDevices {
				taken[d.UDPPort] = true
			}
		}
	}
	const (
		offset     = 10000
		candidates = 1000
	)
	port := standard
	for i := uint16(0); taken[port] && i < candidates; i++ {
		port = standard + offset + i
	}
	return port
}

func hasNetwork(db state.Snapshot, match func(*model.Network) bool) bool {
	for n := range db.Networks() {
		if match(n) {
			return true
		}
	}
	return false
}
