package changes

import (
	"encoding/json"
	"slices"
	"testing"

	"kvnet/integration/internal/restfields"
	"kvnet/internal/test/rulefields"
)

// needLab are the kinds of changes that do more than edit objects.
var needLab = []string{"port/delete", "port/migrate", "plain/migrate", "router/address", "router/gateway", "balancer/health", "node/drain", "server/restart", "upstream/forget"}

func TestEveryFieldThatRulesReadIsDrawn(t *testing.T) {
	s := planSite(t, 1)
	edits := &deck{random: s.random, all: slices.DeleteFunc(slices.Clone(kinds), func(k kind) bool { return slices.Contains(needLab, k.name) })}
	drawn := rulefields.Drawn{}
	for range 5 * len(kinds) {
		edits.play(s)
		for _, o := range s.objects() {
			restfields.Add(t, drawn, o.kind, json.RawMessage(o.body))
		}
	}
	const (
		inIsolation = "the isolation test draws it"
		noOracle    = "the oracle does not know its effect"
	)
	restfields.Check(t, drawn, map[string]string{
		"Network.EVPN":                      inIsolation,
		"Router.EVPN":                       inIsolation,
		"Network.GatewayIP6":                inIsolation,
		"Network.PhysicalNetwork":           inIsolation,
		"Network.RoutedPrefixes":            inIsolation,
		"Router.Peer.MAC":                   inIsolation,
		"SecurityGroup.Rules.PortRangeMax":  inIsolation,
		"SecurityGroup.Rules.PortRangeMin":  inIsolation,
		"SecurityGroup.Rules.RemoteGroupID": inIsolation,

		"LoadBalancer.HealthCheck.Path":    noOracle,
		"LoadBalancer.HealthCheck.Timeout": noOracle,
		"LoadBalancer.SourceRanges":        noOracle,
		"Network.AllowedPrefixes":          noOracle,
		"Network.BlockedPrefixes":          noOracle,
		"Network.DHCPOptions":              noOracle,
		"Network.GrantedMACs":              noOracle,
		"Port.IP6":                         noOracle,
		"Router.External.IP6":              noOracle,
		"Router.Peer.IP6":                  noOracle,
		"Router.Routes.RouteExternal":      noOracle,
	})
}
