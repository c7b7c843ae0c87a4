package handlers_test

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// beyondTranslation reports whether an owner has a gateway's rules for the TTL, MTUs, static routes, helpers or
// the external link.
func beyondTranslation(o flow.Owner) bool {
	handler, _, _ := strings.Cut(string(o), "/")
	return slices.Contains([]string{"icmp", "external", "helper"}, handler) || handler == "routing" && strings.HasSuffix(string(o), "/routes")
}

func TestNoRuleOfAGatewayDisagreesWithWhatARouterDoesBeyondTranslation(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		db := drawState(t)
		type place struct {
			sw  model.DPID
			key flow.Key
		}
		owners, first := map[place]flow.Owner{}, map[place]flow.Rule{}
		var rules []flow.Rule
		desired.Compute(db, func(o flow.Owner, set flow.Set) {
			for _, r := range set.Rules {
				at := place{r.Switch, r.Key()}
				switch other, taken := first[at]; {
				case !isPlainGateway(db, r.Switch):
				case !taken:
					owners[at], first[at], rules = o, r, append(rules, r)
				case (r.Table == flow.TableGwTTL || r.Table == flow.TableGwNeighbour) && sharesAWire(db):
				case !r.SameEffect(other) && !isClause(r) && (beyondTranslation(o) || beyondTranslation(owners[at])):
					t.Fatalf("on %s, %s wants\n\t%s\nand %s\n\t%s", r.Switch, owners[at], other, o, r)
				}
			}
		}, all.Handlers()...)
		for _, pair := range flow.Ambiguous(rules) {
			a, b := owners[place{pair[0].Switch, pair[0].Key()}], owners[place{pair[1].Switch, pair[1].Key()}]
			if beyondTranslation(a) || beyondTranslation(b) {
				t.Fatalf("on %s, a packet may match %s's\n\t%s\nand %s's\n\t%s", pair[0].Switch, a, pair[0], b, pair[1])
			}
		}
	})
}

// isPlainGateway reports whether a switch runs a gateway's routers, and is nothing else.
func isPlainGateway(db state.View, sw model.DPID) bool {
	gateways, others := 0, 0
	for n := range db.Nodes() {
		switch {
		case n.GatewayDPID() == sw && n.IsGateway() && n.TunnelDPID() != sw:
			gateways++
		case n.IntegrationDPID() == sw || n.TunnelDPID() == sw:
			others++
		}
	}
	return gateways == 1 && others == 0
}

// sharesAWire reports whether two external networks have one uplink and tag. An address may then be in use twice, and
// the reconciler reports the conflict, as it does for the ARP responders.
func sharesAWire(db state.View) bool {
	type wire struct {
		bridge model.DPID
		patch  string
		tag    uint16
	}
	networks := map[wire]string{}
	for r := range db.Routers() {
		for n := range db.Gateways() {
			s := handlers.SiteOn(db, r.Name, n.Hostname)
			if s.Hostname == "" || s.Secondary && !handlers.DistributesFloatingIPs(db, s.External) {
				continue
			}
			w := wire{s.Integration, s.Patch, s.ExternalTag}
			if other, used := networks[w]; used && (other != s.External || other == "") { // routers that name no network have none in common
				return true
			}
			networks[w] = s.External
		}
	}
	return false
}
