package bridges

import (
	"strings"

	"kvnet/model"
)

// uplink is a physical network that br-int is connected to.
type uplink struct {
	network string
	bridge  *Bridge
}

// AlternateName is the name of a physical bridge whose usual name, br-NAME, is that of a bridge of the host.
func AlternateName(usual string) string { return "kv" + strings.TrimPrefix(usual, "br") }

// physical connects br-int to a physical network. On a dedicated gateway rules choose the way
// there; on other nodes the bridge is an ordinary switch.
func (b *builder) physical(p model.PhysicalIntf) {
	who, name := "physical network "+p.Network, model.PhysicalBridge(p.Network)
	inner, outer := model.PatchPort(p.Network), model.PatchPortPeer(p.Network)
	names := []string{inner, outer}
	if p.Intf != name {
		names = append(names, p.Intf)
	}
	if !b.claim(who, names...) {
		return
	}
	gateway := b.node.IsDedicatedGateway()
	var d model.DPID
	if gateway {
		if d, _ = p.PhysBridge.DPID(); d == 0 {
			b.problem("physBridgeId %q of %s is not the id of an OpenFlow switch", p.PhysBridge, who)
			return
		}
	}
	bridge := b.add(name, d, who, gateway)
	if bridge == nil {
		return
	}
	bridge.Physical = true
	// The host checks and limits only what arrives by the uplink.
	bridge.IsolateLocal = p.Network == model.NodeEgress
	patch(b.integration, inner, bridge, outer)
	// A worker must never forward from one uplink to another.
	b.integration.Ports[len(b.integration.Ports)-1].Protected = b.node.RunsVMs()
	bridge.Ports = append(bridge.Ports, Port{Name: p.Intf, Uplink: true})
	b.uplinks = append(b.uplinks, uplink{p.Network, bridge})
}
