package check

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/decide"
)

// contestedPorts reports the devices that have the UDP port of one of kvnet's tunnels. Whichever starts second does not work.
func (c *checker) contestedPorts() {
	for _, tunnel := range []struct {
		flag     string
		standard uint16
		port     func(*model.TunnelPorts) uint16
	}{
		{"vxlan-port", model.VXLANPort, func(p *model.TunnelPorts) uint16 { return p.VXLAN }},
		{"geneve-port", model.GenevePort, func(p *model.TunnelPorts) uint16 { return p.Geneve }},
	} {
		remedy := fmt.Sprintf("restart all servers with --%s=%d, in the chart servers.settings.%[1]s=%[2]d; tunnels pause until all nodes have changed",
			tunnel.flag, decide.FreeTunnelPort(c.DB, tunnel.standard))
		for n := range c.wantedNodes() {
			h := c.DB.Host(n.Hostname)
			if h == nil || h.TunnelPorts == nil {
				continue
			}
			for _, d := range h.Agent.TunnelDevices {
				if d.UDPPort != 0 && d.UDPPort == tunnel.port(h.TunnelPorts) {
					c.add(problem, "tunnel", "tunnel ports", d.Conflict()+" and by kvnet; after a reboot, the second to start does not work", remedy).
						establishes(faultTunnelPort.on(n.Hostname)).affectsObjects(linkToNode(n.Hostname))
				}
			}
		}
	}
}

// isPortConflict reports whether contestedPorts covers a fault of a host.
func isPortConflict(h *model.Host, fault string) bool {
	return slices.ContainsFunc(h.Agent.TunnelDevices, func(d model.TunnelDevice) bool { return strings.Contains(fault, d.Conflict()) })
}

// firewallCommands returns the end of a remedy that opens the firewalls of some nodes for tunnels.
func (c *checker) firewallCommands(nodes []string) (remedy string) {
	byCommands := map[string][]string{}
	for _, node := range nodes {
		if h := c.DB.Host(node); h != nil && h.Agent.AllowTunnels != "" {
			byCommands[h.Agent.AllowTunnels] = append(byCommands[h.Agent.AllowTunnels], node)
		}
	}
	for _, commands := range slices.Sorted(maps.Keys(byCommands)) {
		remedy += "; on " + some(sortedSet(byCommands[commands])) + ": " + commands
	}
	return remedy
}
