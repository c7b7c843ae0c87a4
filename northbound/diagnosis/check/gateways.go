package check

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"kvnet/internal/quote"
	"kvnet/internal/spelling"
	"kvnet/model"
	"kvnet/model/decide"
)

// gateways checks that each gateway could run each router, and that there is a standby.
func (c *checker) gateways() {
	c.unfitNodes(c.DB.FloatingIPs())
	serving := 0
	for n := range c.DB.Gateways() {
		c.gateway(n)
		if !n.Drained && c.DB.NodeState(n.Hostname) == model.NodeComplete {
			serving++
		}
	}
	// A cluster of one node has nothing to fail over to, and its owner knows that.
	if serving == 1 && c.DB.Len(model.KindRouter) > 0 && c.DB.Len(model.KindNode) > 1 {
		c.add(warning, "gateway", "all routers", "only one gateway is available, so routers cannot fail over",
			c.addGateway("another")).
			causedBy(c.gatewayOutages()...).affects("gateway redundancy")
	}
}

func (c *checker) gateway(n *model.Node) {
	c.gatewayFaults(n, c.DB.Routers())
	if fault := decide.EgressFault(c.DB.View, n.Hostname); !fault.IsZero() { // also before the first router
		c.egressFinding(n.Hostname, fault)
	}
	if routers := len(slices.Collect(c.DB.RoutersByGateway(n.Hostname))); n.Cordoned && !n.Drained && routers > 0 {
		c.addFor(warning, "gateway", model.RefOf(n), "the node is cordoned, but runs "+spelling.Count(routers, "router")+", whose traffic pauses if it stops",
			"routers stay if no other gateway can take them, and on the node egress; to move those too: kvnet gateway drain "+quote.Operand(n.Hostname))
	}
	if n.Drained {
		c.addFor(warning, "gateway", model.RefOf(n), c.drainedText(n), "when its maintenance is over: kvnet gateway undrain "+quote.Operand(n.Hostname))
	}
}

// drainedText warns of routers that have not left a drained gateway, or have returned to it in a failover.
func (c *checker) drainedText(n *model.Node) string {
	routers := len(slices.Collect(c.DB.RoutersByGateway(n.Hostname)))
	if routers == 0 {
		return "the gateway is drained"
	}
	return "the gateway is drained, but runs " + spelling.Count(routers, "router") + ", so do not stop it yet"
}

// manyGateways is the number above which docs/reference/sizing.md advises to choose a few.
const manyGateways = 100

// gatewayCount warns of a large site whose nodes are all gateways, as they are by default with the node egress.
func (c *checker) gatewayCount() {
	gateways := slices.Collect(c.DB.Gateways())
	if len(gateways) <= manyGateways {
		return
	}
	remedy := "keep about eight gateways in different racks"
	if c.usesChart() {
		value := "gateways"
		if countWithNodeEgress(gateways) > len(gateways)/2 {
			value = "nodeEgressSelector"
		}
		remedy = "label about eight nodes in different racks, and select them with the chart value " + value
	}
	found := fmt.Sprintf("%d nodes are gateways, and each costs the servers CPU and memory even without a router", len(gateways))
	c.add(warning, "gateway", "all gateways", found, remedy+" (docs/reference/sizing.md#gateways)")
}

func countWithNodeEgress(nodes []*model.Node) (count int) {
	for _, n := range nodes {
		if n.HasNodeEgress() {
			count++
		}
	}
	return count
}

// gatewayOutages returns the faults that would take a gateway out of service.
func (c *checker) gatewayOutages() (faults []fault) {
	for n := range c.DB.Gateways() {
		faults = append(faults, faultControl.on(n.Hostname), faultNotReady.on(n.Hostname))
	}
	return faults
}

// gatewayFaults reports what a gateway does not reach of all that routers need. That is a problem if one of
// those routers runs there or had to leave. Otherwise it only keeps them from failing over.
func (c *checker) gatewayFaults(gateway *model.Node, routers iter.Seq[*model.Router]) {
	byLink, texts := map[gatewayLink]*finding{}, map[gatewayLink][]string{}
	for r := range routers {
		for _, x := range decide.FaultsOn(c.DB, r, gateway) {
			link := linkOf(x)
			if byLink[link] == nil {
				byLink[link] = c.gatewayFinding(gateway.Hostname, x)
			}
			if !link.upstream.IsValid() {
				texts[link] = append(texts[link], x.String())
			}
			f, moved := byLink[link], c.failover(r, gateway.Hostname)
			switch st := c.DB.RouterStatus(r.Name); {
			case st != nil && st.Gateway == gateway.Hostname:
				f.affectsObjects(linkToRouter(r.Name)).Severity = problem
			case link.upstream.IsValid():
			case len(moved) > 0:
				f.handledBy(moved...).Severity = problem
			default:
				f.affects("failover of router " + r.Name)
			}
		}
	}
	for link, list := range texts {
		byLink[link].Found = some(sortedSet(list))
	}
}

// gatewayLink is what the faults of a gateway share if they have one cause. The zero value is the tunnels.
type gatewayLink struct {
	physical string
	network  string     // if the gateway names no uplink for it
	upstream netip.Addr // if no gateway reaches it
}

func linkOf(x decide.GatewayFault) gatewayLink {
	switch {
	case x.Network == nil:
		return gatewayLink{}
	case x.NextHop != nil && len(x.NextHop.Reachable) == 0:
		return gatewayLink{network: x.Network.ID, upstream: x.NextHop.IP}
	case len(x.Uplinks) == 0:
		return gatewayLink{network: x.Network.ID}
	}
	return gatewayLink{physical: strings.Join(physicalOf(x), ",")}
}

func physicalOf(x decide.GatewayFault) (names []string) {
	for _, p := range x.Uplinks {
		names = append(names, p.Network)
	}
	return names
}

func (c *checker) gatewayFinding(gateway string, x decide.GatewayFault) (f *finding) {
	add := func(remedy string) *finding {
		return c.addFor(warning, "gateway", nodeRef(gateway), x.String(), remedy)
	}
	switch {
	case x.Network == nil:
		f = add("check the node's dataIp and the link that has it; kvnet check without --passive tests each tunnel").
			causedBy(faultTunnels.on(gateway)).establishes(faultTunnels.on(gateway))
	case !x.Egress.IsZero():
		f = c.egressFinding(gateway, x.Egress)
	case linkOf(x).upstream.IsValid():
		f = c.silentUpstream(warning, x.Network.ID, x.NextHop.IP)
	case len(x.Uplinks) == 0:
		f = add("name the uplink in the node's phyIntfs, and an external one also in gatewayBridgeName: "+c.edit(nodeRef(gateway))).
			establishes(fault{faultField, nodeRef(gateway), "phyIntfs"}, fault{faultField, nodeRef(gateway), "gatewayBridgeName"})
	default:
		f = add(on(gateway, "ip -s link show %s; check its cable, and the VLANs of its port on the physical switch", x.Uplinks[0].Intf)).
			establishes(faultUplink.onUplinks(gateway, physicalOf(x)...)...)
	}
	return f.establishes(faultWayOut.on(gateway)).causedBy(faultControl.on(gateway)).causedBy(faultCarrier.onUplinks(gateway, physicalOf(x)...)...)
}

func (c *checker) egressFinding(gateway string, fault model.EgressFault) *finding {
	return c.addFor(warning, "gateway", nodeRef(gateway), decide.GatewayFault{Egress: fault}.String(), "on "+gateway+": "+fault.Remedy).
		causedBy(faultControl.on(gateway))
}

func (c *checker) silentUpstream(severity, network string, ip netip.Addr) *finding {
	probes, fields := "ARP", "peerRouter.ip of the routers, or the network's segmentId"
	if ip.Is6() {
		probes, fields = "neighbour solicitations", "peerRouter.ip6 of the routers, or the network's gatewayIp6"
	}
	return c.addFor(severity, "gateway", model.Ref{Kind: model.KindNetwork, Key: network},
		fmt.Sprintf("upstream router %s does not respond to %s", ip, probes),
		"check that it is up and that the gateways' uplinks reach it; or correct "+fields)
}
