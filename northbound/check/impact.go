package check

import (
	"fmt"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/northbound/effect"
)

// portsOn returns the ports whose VMs run on a node.
func (c *checker) portsOn(hostname string) []*model.Port {
	c.locatePorts.Do(func() {
		c.portsByNode = map[string][]*model.Port{}
		db := c.DB.CacheFacts()
		for p := range db.Ports() {
			worker := handlers.PlaceOf(db, p).Worker
			c.portsByNode[worker] = append(c.portsByNode[worker], p)
		}
	})
	return c.portsByNode[hostname]
}

// workloadsOn names the VMs and routers on a node.
func (c *checker) workloadsOn(hostname string) (names []string) {
	for _, p := range c.portsOn(hostname) {
		names = append(names, vmName(p))
	}
	for router := range c.DB.RoutersByGateway(hostname) {
		names = append(names, "router "+router)
	}
	return names
}

// vmsBehind names the VMs of a node that use its uplink to a physical network.
func (c *checker) vmsBehind(hostname, physical string) (names []string) {
	for _, p := range c.portsOn(hostname) {
		if slices.Contains(c.physicalNetworks(hostname, p.NetworkID), physical) {
			names = append(names, vmName(p))
		}
	}
	return names
}

// physicalNetworks returns those that carry a network on a node.
func (c *checker) physicalNetworks(hostname, network string) []string {
	if n := c.DB.Network(network); n == nil || n.Type.IsTunnel() {
		return nil
	}
	return handlers.UplinksOf(c.DB.View, hostname, network).Names
}

func vmName(p *model.Port) string { return model.Workload(effect.VMName(p)) }

// failovers says where the routers of a failed gateway are now.
func (c *checker) failovers(gateway string) (actions []string) {
	for r := range c.DB.Routers() {
		actions = append(actions, c.failover(r, gateway)...)
	}
	return actions
}

func (c *checker) failover(r *model.Router, gateway string) []string {
	if st := c.DB.RouterStatus(r.Name); st != nil && st.FailedGateway == gateway && st.Gateway != "" {
		return []string{fmt.Sprintf("router %s moved to %s", r.Name, st.Gateway)}
	}
	return nil
}

// pathFaults returns the faults that would cut a node off from a network.
func (c *checker) pathFaults(hostname, network string) []fault {
	faults := []fault{faultControl.on(hostname)}
	if n := c.DB.Network(network); n != nil && n.Type.IsTunnel() {
		return append(faults, faultTunnels.on(hostname))
	}
	physical := c.physicalNetworks(hostname, network)
	return slices.Concat(faults, faultCarrier.onUplinks(hostname, physical...), faultUplink.onUplinks(hostname, physical...),
		faultSegment.onUplinks(hostname, physical...))
}
