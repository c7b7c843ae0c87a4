package external

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/icmp"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A distributed floating IP changes its MAC whenever its VM migrates, and some upstream routers ignore gratuitous ARP. So each
// gateway with the uplink relays what it still gets to the node that answers now. The TTL ends a loop between two that disagree.

// relaysOf are the hostnames of the gateways with the uplink of an external network, if that distributes floating IPs.
var relaysOf = state.NewFact(func(db state.View, network string) (hostnames []string) {
	if !handlers.DistributesFloatingIPs(db, network) {
		return nil
	}
	if _, missing := handlers.VLANTag(db, network); missing != nil {
		return nil
	}
	for n := range db.Gateways() {
		if n.IntegrationDPID() != 0 && handlers.ExternalPatch(db, n, network) != "" {
			hostnames = append(hostnames, n.Hostname)
		}
	}
	return hostnames
})

var relayingNodes = state.DerivedParts(model.KindNetwork, relaysOf.Of)

// relayLink returns the link of one of relaysOf. It has no router.
func relayLink(db state.View, network, hostname string) link {
	n := db.Node(hostname)
	if n == nil {
		return link{}
	}
	site := handlers.Site{Gateway: handlers.GatewayOf(n), Patch: handlers.ExternalPatch(db, n, network), ExternalMAC: handlers.ExternalMAC(db, n)}
	site.ExternalTag, _ = handlers.VLANTag(db, network) // relaysOf has checked it
	return link{Site: site, key: icmp.NetworkKey(site.Patch, site.ExternalTag)}
}

// relay leads the packets for a gateway's own MAC that none of its routers has taken to flow.TableGwRelay.
func relay(db state.View, s state.Subject, out *rule.Output) {
	network, hostname := s.Key, s.Part.(string)
	l := relayLink(db, network, hostname)
	if l.Patch == "" {
		return
	}
	w := l.writeTo(out.Owner(db, name, "network", network, "node", hostname))
	w.arrivals()
	w.fromUplink.In(flow.TableGwEntry, flow.PriorityUnknown+1).IP().ToMAC(w.ExternalMAC).Goto(flow.TableGwRelay)
	w.gateway.In(flow.TableGwRelay, 0).Goto(flow.TableDrops)
}

// relayTo has all gateways but some relay an address to the writer's site.
func (w *writer) relayTo(db state.View, ip netip.Addr, except []model.DPID) {
	for _, key := range keysOf.Of(db, w.External) {
		others := gatewaysByKey.On(w.set, networkKey{w.External, key}, except...)
		others.In(flow.TableGwRelay, flow.PrioritySpecific).If(reg.External.Is(key)).ToIP(ip).
			Do(act.Move(flow.FieldEthDst, flow.FieldEthSrc), act.SetEthDst(w.ExternalMAC), act.Output(flow.InPort))
	}
}
