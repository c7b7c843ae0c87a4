package check

import (
	"fmt"
	"slices"

	"kvnet/internal/uplinks"
	"kvnet/model"
)

// filteredVLANs reports the VLAN networks whose frames a node's Linux bridge drops.
func (c *checker) filteredVLANs() {
	for node := range c.DB.Nodes() {
		host := c.DB.Host(node.Hostname)
		if host == nil {
			continue
		}
		for _, uplink := range node.PhysIntfs {
			if allowed, filters := host.Agent.UplinkVLANs[uplink.Intf]; filters {
				c.missingVLANs(node.Hostname, uplink, allowed)
			}
		}
	}
}

func (c *checker) missingVLANs(node string, uplink model.PhysicalIntf, allowed uplinks.VLANs) {
	for n := range c.DB.Networks() {
		if n.VLAN() == 0 || allowed.Contains(n.VLAN()) || !slices.Contains(c.physicalNetworks(node, n.ID), uplink.Network) {
			continue
		}
		c.addFor(warning, "vlan", nodeRef(node), fmt.Sprintf("uplink %s filters VLANs, and drops VLAN %d", uplink.Intf, n.VLAN()),
			"give the bridge's NIC that VLAN in the host's network configuration; if this warning stays, "+
				on(node, "bridge vlan add dev %s vid %d", uplinks.Veth(uplink.Intf).Outer, n.VLAN())).
			affects("network " + n.ID)
	}
}
