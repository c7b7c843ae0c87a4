package liveness

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// path tells whether another gateway reaches the wire of one address of a router. A missing response is
// evidence against the router's gateway only if it does.
type path struct {
	network string
	// The upstream router is the witness on an external network. On an internal one, the workers' probes are.
	upstreamIP  netip.Addr
	upstreamMAC model.MAC
	// otherWires are physical networks that the router's gateway has, but does not use for this network.
	otherWires []string
	// unreachable are the gateways that did not reach the wire while the router's gateway did.
	unreachable []string
}

func externalPath(before state.View, site handlers.Site) path {
	p := path{network: site.External, upstreamIP: site.PeerIP, upstreamMAC: site.PeerMAC}
	p.unreachable = p.worseThan(before, site.Hostname)
	return p
}

func internalPath(before, db state.View, gateway *model.Node, network string) path {
	p := path{network: network}
	p.unreachable = p.worseThan(before, gateway.Hostname)
	used := handlers.UplinksOf(db, gateway.Hostname, network).Names
	for _, name := range handlers.PhysicalNetworksOf(db, gateway.Hostname) {
		if !slices.Contains(used, name) {
			p.otherWires = append(p.otherWires, name)
		}
	}
	return p
}

func (p path) worseThan(db state.View, gateway string) []string {
	if h := db.NextHop(p.network, p.upstreamIP); h != nil && slices.Contains(h.Reachable, gateway) {
		return h.Unreachable
	}
	return nil
}

// onOtherWire reports whether a gateway's uplinks for the network all lead elsewhere, as when it has only an external one.
func (p path) onOtherWire(db state.View, gateway *model.Node) bool {
	if len(p.otherWires) == 0 {
		return false
	}
	names := handlers.UplinksOf(db, gateway.Hostname, p.network).Names
	return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(p.otherWires, name) })
}

// reportedWorking reports whether the regular probes pass between a gateway and the wire.
func (p path) reportedWorking(db state.View, gateway *model.Node) bool {
	h := db.NextHop(p.network, p.upstreamIP)
	return h != nil && slices.Contains(h.Reachable, gateway.Hostname)
}

// knownBroken reports whether a gateway would serve the network worse than the router's gateway did.
func (p path) knownBroken(db state.View, gateway *model.Node) bool {
	return p.onOtherWire(db, gateway) || slices.Contains(p.unreachable, gateway.Hostname) && !p.reportedWorking(db, gateway)
}

// witnessFor returns the probe of the upstream router that goes along with a probe of v. The regular ones would take over a
// second to tell a new leader the same.
func witnessFor(db state.Snapshot, from *model.Node, v voice) (question, bool) {
	if !v.path.upstreamIP.Is4() || v.path.upstreamMAC.IsZero() {
		return question{}, false
	}
	v.ip, v.mac = v.path.upstreamIP, v.path.upstreamMAC
	return questionFor(db, from, v)
}

// pathWorks reports whether the wire of v was reached by a gateway whose probes without a response are silent.
func pathWorks(db state.Snapshot, from *model.Node, v voice, silent map[sign]bool) bool {
	witness, sent := witnessFor(db, from, v)
	return sent && !silent[witness.sign] || v.path.reportedWorking(db.View, from)
}

// allCutOff reports whether each of these gateways is known not to reach one of a router's networks.
func allCutOff(db state.View, gateways []*model.Node, voices []voice) bool {
	return !slices.ContainsFunc(gateways, func(g *model.Node) bool {
		return !slices.ContainsFunc(voices, func(v voice) bool { return v.path.knownBroken(db, g) })
	})
}
