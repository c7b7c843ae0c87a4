package isolation

import (
	"math/rand/v2"
	"testing"

	"kvnet/integration/internal/restfields"
	"kvnet/internal/test/rulefields"
)

func TestEveryFieldThatRulesReadIsDrawn(t *testing.T) {
	drawn := rulefields.Drawn{}
	standbys := 0
	for seed := range uint64(10) {
		d := dice{rand.New(rand.NewPCG(seed, 0))}
		w := &world{topology: drawTopology(d, workers), create: func(kind string, body object) { restfields.Add(t, drawn, kind, body) }}
		w.topology.drawIPv6(d)
		w.topology.drawOptional(d)
		w.topology.drawDistribution(d)
		w.topology.drawLogging(d)
		w.topology.drawPolicies(d)
		w.topology.drawFabric(d)
		w.topology.addPlainNetworks()
		w.createPolicies(w.topology.policies...)
		w.createNetworksAndGroups()
		w.createPortsAndRouters()
		standbys += len(where(w.topology.ports, func(p *port) bool { return p.standby != nil }))
	}
	if standbys < 10 {
		t.Errorf("only %d ports of ten topologies share a MAC with a neighbour", standbys)
	}
	const (
		inChanges = "the change test draws it"
		inBGP     = "package bgp tests it"
		noOracle  = "the oracle does not know its effect"
	)
	restfields.Check(t, drawn, map[string]string{
		"FirewallPolicy.Rules.ID":       inChanges,
		"LoadBalancer.HealthCheck":      inChanges,
		"LoadBalancer.Rules.TargetPort": inChanges,
		"LoadBalancer.SessionAffinity":  inChanges,
		"Network.Bandwidth":             inChanges,
		"Network.HostRoutes":            inChanges,
		"Port.Bandwidth":                inChanges,
		"Port.DeviceID":                 inChanges,
		"Router.Bandwidth":              inChanges,

		"Network.EVPN.CIDRs":          "only a router has it",
		"Network.EVPN.RoutedPrefixes": "only a router has it",
		"Network.EVPN.RouteTargets":   inBGP,
		"Router.EVPN.RouteTargets":    inBGP,
		"Router.EVPN.RoutedPrefixes":  inBGP,

		"LoadBalancer.SourceRanges":   noOracle,
		"Network.AllowedPrefixes":     noOracle,
		"Network.BlockedPrefixes":     noOracle,
		"Network.DHCPOptions":         noOracle,
		"Network.GrantedMACs":         noOracle,
		"Port.IP6":                    noOracle,
		"Router.External.IP6":         noOracle,
		"Router.Peer.IP6":             noOracle,
		"Router.Routes.RouteExternal": noOracle,
	})
}
