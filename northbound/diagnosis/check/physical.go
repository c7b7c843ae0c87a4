package check

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/southbound/flow"
	"kvnet/southbound/tap"
	"kvnet/southbound/trace"
)

// physicalProbe is a test packet of a provider network, with its length from the IP header on.
type physicalProbe struct {
	network  *model.Network
	from, to endpoint
	length   int
}

func (p physicalProbe) path() path { return path{p.from.node.Hostname, p.to.node.Hostname} }

func (p physicalProbe) withLength(length int) physicalProbe {
	p.length = length
	return p
}

// ring returns short probes from each endpoint to the next few.
func ring(n *model.Network, ends []endpoint, peers int) (probes []physicalProbe) {
	for i, from := range ends {
		for step := range min(peers, len(ends)-1) {
			probes = append(probes, physicalProbe{n, from, ends[(i+step+1)%len(ends)], shortest})
		}
	}
	return probes
}

// physical sends packets with the tag of each provider network around the nodes that need the network: a short one,
// and one with the network's MTU.
func (c *checker) physical(ctx context.Context) error {
	var short, forMTU []physicalProbe
	for n := range c.DB.Networks() {
		short = append(short, ring(n, c.endpointsOf(n), 1)...)
		for _, p := range ring(n, c.mtuEndpoints(n, minRing), 1) {
			forMTU = append(forMTU, p, p.withLength(probeLength(n)))
		}
	}
	arrived, err := c.sendOnUplinks(ctx, slices.Concat(short, forMTU))
	if err != nil {
		return err
	}
	results := map[*model.Network]map[path]bool{}
	for _, p := range short {
		if results[p.network] == nil {
			results[p.network] = map[path]bool{}
		}
		results[p.network][p.path()] = arrived[p]
	}
	c.brokenSegments(results)
	return c.physicalMTU(ctx, arrived)
}

// sendOnUplinks returns for each probe whether it has arrived.
func (c *checker) sendOnUplinks(ctx context.Context, probes []physicalProbe) (map[physicalProbe]bool, error) {
	probes = dedup.List(probes)
	x := tap.Experiment{Wait: crossingWait, Enough: allSeen}
	sources := map[endpoint]model.MAC{} // one for each, because a physical switch may limit the MACs of a port
	for i, p := range probes {
		if sources[p.from].IsZero() {
			sources[p.from] = probeMAC(len(sources) + 1)
		}
		tag, _ := handlers.VLANTag(c.DB.View, p.network.ID)
		nobody := netip.IPv4Unspecified()
		packet := trace.Packet{EthSrc: sources[p.from], EthDst: floodedMAC(i), VLAN: tag, Protocol: flow.ProtoUDP, Src: nobody, Dst: nobody}
		frame, err := tap.Frame(packet, make([]byte, p.length-headersLen))
		if err != nil {
			return nil, err
		}
		probe := tap.Probe{Switch: p.from.dpid(), Frame: frame}
		for _, port := range c.uplinks(p.from, p.network) {
			probe.Actions = append(probe.Actions, flow.Output{Port: flow.NumberedPort(port.Number)})
		}
		arrival := flow.Match{EthDst: packet.EthDst, VLAN: matchVLAN(tag)}
		if ports := c.uplinks(p.to, p.network); len(ports) == 1 {
			arrival.InPort = flow.NumberedPort(ports[0].Number)
		}
		x.Probes = append(x.Probes, probe)
		x.Taps = append(x.Taps, flow.Rule{Switch: p.to.dpid(), Match: arrival})
	}
	seen, err := c.run(ctx, x)
	arrived := map[physicalProbe]bool{}
	for i, frames := range seen {
		arrived[probes[i]] = len(frames) > 0
	}
	return arrived, err
}

// brokenSegments reports where each physical network loses frames, with all VLANs that this concerns.
func (c *checker) brokenSegments(results map[*model.Network]map[path]bool) {
	type link struct {
		at       location
		physical string
	}
	losses := map[link]loss{}
	for n, arrived := range results {
		frames := "untagged frames"
		if n.Type == model.NetworkVLAN {
			frames = "VLAN " + n.SegmentID
		}
		for at, paths := range locate(arrived) {
			x := link{at, cmp.Or(c.physicalNetworks(at.nodes(paths)[0], n.ID)...)}
			losses[x] = losses[x].with(paths, frames, n.ID)
		}
	}
	for x, l := range losses {
		f := c.addLoss("physical", x.at, l, fmt.Sprintf("the physical network does not carry %s %s", some(sortedSet(l.packets)), l.where()),
			"check the nodes' phyIntfs, their cables, and the VLANs of their ports on the physical switches")
		nodes := x.at.nodes(l.paths)
		for _, node := range nodes {
			f.establishes(faultSegment.onUplinks(node, x.physical)...).causedBy(faultUplink.onUplinks(node, x.physical)...)
			if alone := faultEndpoint.onUplinks(node, x.physical); len(nodes) == 1 {
				f.establishes(alone...)
			} else { // a network with more nodes may show which one it is
				f.causedBy(alone...)
			}
		}
	}
}

// lacksCarrier reports whether all uplinks of a node to a network are down. That has a finding of its own.
func (c *checker) lacksCarrier(node *model.Node, n *model.Network) bool {
	physical := c.physicalNetworks(node.Hostname, n.ID)
	return len(physical) > 0 && !slices.ContainsFunc(node.PhysIntfs, func(p model.PhysicalIntf) bool {
		return slices.Contains(physical, p.Network) && !diagnosis.UplinkDown(c.DB.View, node, p)
	})
}

// endpoint is a bridge at which a provider network ends: that of a node's routers, or else its br-int.
type endpoint struct {
	node    *model.Node
	gateway bool
	// external says that the network is outside of the routers.
	external bool
}

func (e endpoint) dpid() model.DPID {
	if e.gateway {
		return e.node.GatewayDPID()
	}
	return e.node.IntegrationDPID()
}

func (e endpoint) String() string {
	if e.gateway && e.node.IsCombined() {
		return model.BridgeGateway + " of " + e.node.Hostname
	}
	return e.node.Hostname
}

// endpointsOf returns the bridges under control that have a VM or the router of a provider network, by node.
// A node that the network has no uplink on is left out: the objects' warnings say so.
func (c *checker) endpointsOf(n *model.Network) (ends []endpoint) {
	if n.Type.IsTunnel() {
		return nil
	}
	found := map[endpoint]bool{}
	for p := range c.DB.PortsByNetwork(n.ID) {
		if node := c.DB.Node(handlers.PlaceOf(c.DB.View, p).Worker); node != nil {
			found[endpoint{node: node, gateway: node.IsDedicatedGateway()}] = true
		}
	}
	for r := range c.DB.RoutersByInternal(n.ID) {
		if node := c.DB.Node(handlers.SiteOf(c.DB.View, r.Name).Hostname); node != nil {
			found[endpoint{node: node, gateway: node.IsGateway()}] = true
		}
	}
	for e := range found {
		if c.controls(e.dpid()) && !c.lacksCarrier(e.node, n) && (len(e.node.PhysIntfs) == 0 || len(handlers.UplinksOf(c.DB.View, e.node.Hostname, n.ID).Names) > 0) {
			ends = append(ends, e)
		}
	}
	slices.SortFunc(ends, func(a, b endpoint) int {
		return cmp.Or(cmp.Compare(a.node.Hostname, b.node.Hostname), cmp.Compare(a.String(), b.String()))
	})
	return ends
}

// uplinks returns the ports of an endpoint that carry a network. If the node's phyIntfs don't say which,
// they are all that lead to physical networks.
func (c *checker) uplinks(e endpoint, n *model.Network) []*model.SwitchPort {
	var named []flow.Port
	prefix, tunnel := model.PatchPortPrefix, flow.PortIntToTun
	switch {
	case e.external:
		named = append(named, flow.NamedPort(handlers.ExternalPatch(c.DB.View, e.node, n.ID)))
	case e.gateway:
		site := handlers.Site{Gateway: handlers.GatewayOf(e.node), Patch: e.node.ExternalPatchPort()}
		named = site.PortsTo(c.DB.View, n)
		prefix, tunnel = e.node.GatewayPatchPort(""), e.node.GatewayTunnelPort()
	default:
		for _, name := range handlers.UplinksOf(c.DB.View, e.node.Hostname, n.ID).Names {
			named = append(named, flow.NamedPort(model.PatchPort(name)))
		}
	}
	return slices.DeleteFunc(slices.Collect(c.DB.SwitchPorts(e.dpid())), func(p *model.SwitchPort) bool {
		if len(named) > 0 {
			return !slices.Contains(named, flow.NamedPort(p.Name))
		}
		return !strings.HasPrefix(p.Name, prefix) || p.Name == tunnel
	})
}
