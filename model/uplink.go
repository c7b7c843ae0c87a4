package model

import "slices"

// UplinksFor returns the physical networks of the node that may carry a FLAT or VLAN network: the
// one that the network names, else the one with its id or name, else all candidates. More than one
// means that the choice is ambiguous. A gateway's external uplink is a candidate only if it has no
// other.
func (n *Node) UplinksFor(network *Network) []string {
	var all, internal []string
	for _, p := range n.PhysIntfs {
		if slices.Contains(all, p.Network) || p.Network == NodeEgress && !network.IsNodeEgress() {
			continue
		}
		all = append(all, p.Network)
		if !n.IsExternalUplink(p.Network) {
			internal = append(internal, p.Network)
		}
	}
	names := []string{network.ID, network.Name}
	if network.PhysicalNetwork != "" {
		names = []string{network.PhysicalNetwork}
	}
	if i := slices.IndexFunc(all, func(name string) bool { return slices.Contains(names, name) }); i >= 0 {
		return all[i : i+1]
	}
	switch {
	case network.PhysicalNetwork != "":
		return nil
	case len(internal) > 0:
		return internal
	}
	return all
}
