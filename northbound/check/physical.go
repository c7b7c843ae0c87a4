package check

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/tap"
	"kvnet/southbound/trace"
)

// physical sends a packet with the tag of each provider network around the nodes that need the network.
func (c *checker) physical(ctx context.Context) error {
	x := tap.Experiment{Wait: crossingWait, Enough: allSeen}
	var ways []crossing
	var networks []*model.Network
	for n := range c.DB.Networks() {
		ring := c.nodesOf(n)
		tag, _ := handlers.VLANTag(c.DB.View, n.ID)
		vlan := flow.NoVLAN
		if tag != 0 {
			vlan = flow.VLANID(tag)
		}
		for i, from := range ring {
			to, nobody := ring[(i+1)%len(ring)], netip.IPv4Unspecified()
			if to == from {
				break
			}
			// No switch knows the destination, so all flood the packet.
			p := trace.Packet{EthSrc: probeMAC(2*len(ways) + 1), EthDst: probeMAC(2*len(ways) + 2), VLAN: tag, Protocol: flow.ProtoUDP, Src: nobody, Dst: nobody}
			frame, err := tap.Frame(p, nil)
			if err != nil {
				return err
			}
			probe := tap.Probe{Switch: from.IntegrationDPID(), Frame: frame}
			for _, port := range c.uplinks(from, n) {
				probe.Actions = append(probe.Actions, flow.Output{Port: flow.NumberedPort(port.Number)})
			}
			arrival := flow.Match{EthDst: p.EthDst, VLAN: vlan}
			if ports := c.uplinks(to, n); len(ports) == 1 {
				arrival.InPort = flow.NumberedPort(ports[0].Number)
			}
			x.Probes, x.Taps = append(x.Probes, probe), append(x.Taps, flow.Rule{Switch: to.IntegrationDPID(), Match: arrival})
			ways, networks = append(ways, crossing{from: from, to: to}), append(networks, n)
		}
	}
	seen, err := c.run(ctx, x)
	broken := map[*model.Network][]string{}
	for i, frames := range seen {
		if len(frames) == 0 {
			broken[networks[i]] = append(broken[networks[i]], ways[i].String())
		}
	}
	for n, list := range broken {
		what := "packets without a tag"
		if n.Type == model.NetworkVLAN {
			what = "VLAN " + n.SegmentID
		}
		c.add(problem, "physical", "network "+n.ID, fmt.Sprintf("the physical network doesn't carry %s %s", what, some(list)),
			"look at phyIntfs of these nodes, at their cables, and at the VLANs of their ports on the physical switches")
	}
	return err
}

// nodesOf returns the nodes under control that have a VM or the router of a provider network, by name.
// A node that the network has no uplink on is left out: the objects' warnings say so.
func (c *checker) nodesOf(n *model.Network) (nodes []*model.Node) {
	if n.Type.IsTunnel() {
		return nil
	}
	names := map[string]bool{}
	for p := range c.DB.PortsByNetwork(n.ID) {
		names[handlers.PlaceOf(c.DB.View, p).Worker] = true
	}
	for r := range c.DB.RoutersByInternal(n.ID) {
		names[handlers.SiteOf(c.DB.View, r.Name).Hostname] = true
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if node := c.DB.Node(name); node != nil && c.controls(node.IntegrationDPID()) &&
			(len(node.PhysIntfs) == 0 || len(handlers.UplinksOf(c.DB.View, name, n.ID).Names) > 0) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// uplinks returns the ports of a node's br-int that carry a network. If the node's phyIntfs don't say which,
// they are all that lead to physical networks.
func (c *checker) uplinks(node *model.Node, n *model.Network) []*model.SwitchPort {
	var named []flow.Port
	if node.Type == model.NodeGateway {
		site := handlers.Site{Gateway: handlers.Gateway{Hostname: node.Hostname, Integration: node.IntegrationDPID()}, Patch: node.ExternalPatchPort()}
		named = site.PortsTo(c.DB.View, n)
	} else {
		for _, name := range handlers.UplinksOf(c.DB.View, node.Hostname, n.ID).Names {
			named = append(named, flow.NamedPort(model.PatchPort(name)))
		}
	}
	return slices.DeleteFunc(slices.Collect(c.DB.SwitchPorts(node.IntegrationDPID())), func(p *model.SwitchPort) bool {
		if len(named) > 0 {
			return !slices.Contains(named, flow.NamedPort(p.Name))
		}
		return !strings.HasPrefix(p.Name, model.PatchPortPrefix) || p.Name == flow.PortIntToTun
	})
}
