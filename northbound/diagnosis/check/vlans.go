package check

import (
	"fmt"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/uplinks"
)

// filteredVLANs reports the VLAN networks whose frames a node's Linux bridge drops.
func (c *checker) filteredVLANs() {
	for node := range c.wantedNodes() {
		host := c.DB.Host(node.Hostname)
		if host == nil {
			continue
		}
		for _, uplink := range node.PhysIntfs {
			if allowed, filters := host.Agent.UplinkVLANs[uplink.Intf]; filters {
				c.missingVLANs(node.Hostname, uplink, allowed, host.Agent.UplinkFilters[uplink.Intf])
			}
		}
	}
}

func (c *checker) missingVLANs(node string, uplink model.PhysicalIntf, allowed uplinks.VLANs, filter uplinks.VLANFilter) {
	for n := range c.wantedNetworks() {
		if n.VLAN() == 0 || !slices.Contains(c.physicalNetworks(node, n.ID), uplink.Network) {
			continue
		}
		if remedy := vlanRemedy(node, uplink.Intf, n.VLAN(), allowed, filter); remedy != "" {
			c.addFor(warning, "vlan", nodeRef(node), fmt.Sprintf("uplink %s filters VLANs, and drops VLAN %d", uplink.Intf, n.VLAN()), remedy).
				affectsObjects(linkToNetwork(n.ID))
		}
	}
}

// vlanRemedy says how to let a VLAN pass a bridge, or returns "" if it passes. No command turns an untagged VLAN into a
// tagged one, which would cut off the host or the FLAT networks.
func vlanRemedy(node, bridge string, vlan uint16, allowed uplinks.VLANs, filter uplinks.VLANFilter) string {
	const (
		fixNIC  = "give the bridge's NIC that VLAN in the host's network configuration; "
		fixPort = "kvnet's port does not get that VLAN from the bridge's NIC; "
	)
	nicLacks := len(filter.NICs) > 0 && !filter.OfNICs.Contains(vlan)
	portLacks := !allowed.Contains(vlan)
	if !nicLacks && !portLacks {
		return ""
	}
	if filter.Untagged.Contains(vlan) {
		return "the bridge carries FLAT networks in that VLAN, without a tag: use a FLAT network, or another VLAN id"
	}
	advice := fixPort
	if nicLacks {
		advice = fixNIC
	}
	var devices []string
	if nicLacks {
		devices = slices.Clone(filter.NICs)
	}
	// Otherwise the agent copies it, and a command for the port could end that.
	if portLacks && (filter.Manual || !nicLacks) {
		devices = append(devices, uplinks.Veth(bridge).Outer)
	}
	var commands []string
	for _, device := range devices {
		commands = append(commands, shellf("bridge vlan add dev %s vid %d", device, vlan))
	}
	return advice + "until the next boot, on " + node + ": " + strings.Join(commands, " && ")
}
