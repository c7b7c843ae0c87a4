package check

import (
	"fmt"
	"iter"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
)

// wanted returns those of some ports whose findings are wanted. includes tells of one port whether it is among them.
// The check of a node names all its VMs.
func (c *checker) wanted(ports iter.Seq[*model.Port], includes func(*model.Port) bool) iter.Seq[*model.Port] {
	if c.only == nil || c.only.Kind() == model.KindNode {
		return ports
	}
	return func(yield func(*model.Port) bool) {
		if p, ok := c.only.(*model.Port); ok && includes(p) {
			yield(p)
		}
	}
}

func (c *checker) wantedPorts() iter.Seq[*model.Port] {
	return c.wanted(c.DB.Ports(), func(*model.Port) bool { return true })
}

// wantedNodes returns the nodes whose findings may concern c.only.
func (c *checker) wantedNodes() iter.Seq[*model.Node] {
	if n, ok := c.only.(*model.Node); ok {
		return slices.Values([]*model.Node{n})
	}
	return c.DB.Nodes()
}

// wantedNetworks returns the networks whose findings may concern c.only.
func (c *checker) wantedNetworks() iter.Seq[*model.Network] {
	if n, ok := c.only.(*model.Network); ok {
		return slices.Values([]*model.Network{n})
	}
	return c.DB.Networks()
}

// portsOn returns the ports whose VMs run on a node.
func (c *checker) portsOn(hostname string) []*model.Port {
	c.locatePorts.Do(func() {
		c.portsByNode = map[string][]*model.Port{}
		db := c.DB.CacheFacts()
		for p := range c.wantedPorts() {
			worker := handlers.PlaceOf(db, p).Worker
			c.portsByNode[worker] = append(c.portsByNode[worker], p)
		}
	})
	return c.portsByNode[hostname]
}

// workloadsOn names the VMs and routers on a node.
func (c *checker) workloadsOn(hostname string) (names []api.Link) {
	for _, p := range c.portsOn(hostname) {
		names = append(names, linkToVM(p))
	}
	for router := range c.DB.RoutersByGateway(hostname) {
		names = append(names, linkToRouter(router))
	}
	return names
}

// vmsBehind names the VMs of a node that use its uplink to a physical network.
func (c *checker) vmsBehind(hostname, physical string) (names []api.Link) {
	for _, p := range c.portsOn(hostname) {
		if slices.Contains(c.physicalNetworks(hostname, p.NetworkID), physical) {
			names = append(names, linkToVM(p))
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

func vmName(p *model.Port) string { return model.Workload(diagnosis.VMName(p)) }

func linkToVM(p *model.Port) api.Link { return api.LinkTo(model.RefOf(p), vmName(p)) }

func linkToNode(hostname string) api.Link { return api.LinkTo(nodeRef(hostname), "node "+hostname) }

func linkToNetwork(id string) api.Link {
	return api.Link{Text: "network " + id, Kind: model.KindNetwork, Key: id}
}

func linkToRouter(name string) api.Link {
	return api.Link{Text: "router " + name, Kind: model.KindRouter, Key: name}
}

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
