package kubernetes

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

func routingProviderYAML(selector string) string {
	return teamYAML(team.KindProviderNetwork, "outside",
		"{physicalNetwork: outside, cidr: 203.0.113.0/24, pool: {start: 203.0.113.2, end: 203.0.113.254}, external: true, routedPrefixes: [10.10.0.0/16], namespaceSelector: {matchLabels: {"+selector+"}}}")
}

// newRoutingContest has red route a prefix, for which blue's older Router waits.
func newRoutingContest(t *testing.T) *restoreLab {
	l := newRestoreLab(t)
	l.apply("", namespaceYAML("blue", "{team: blue, tier: a}"), namespaceYAML("red", "{tier: a}"), routingProviderYAML("tier: a"))
	router := teamYAML(team.KindRouter, "edge", "{networks: [app], external: outside, routeExternal: true}")
	network := teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}")
	l.apply("blue", router)
	l.apply("red", network, router)
	l.converge()
	l.apply("blue", network)
	l.wantRouted("at first", "[10.10.0.0/24] []")
	return l
}

// wantRouted compares the prefixes of red and blue, after more time than a reservation outlasts its grant.
func (l *restoreLab) wantRouted(when, want string) {
	l.t.Helper()
	l.converge()
	l.endReturnPeriod()
	l.converge()
	db := l.db.Snapshot()
	if got := fmt.Sprint(db.RouterStatus("red/edge").Routed, db.RouterStatus("blue/edge").Routed); got != want {
		l.t.Errorf("%s, red and blue route %s, want %s", when, got, want)
	}
}

func TestAHolderWithoutAGrantIsReportedUntilItIsDeleted(t *testing.T) {
	l := newRoutingContest(t)
	want := l.holdings()
	l.apply("", namespaceYAML("red", "{teir: a}"))
	l.wantRouted("with a mistyped label", "[] []")
	l.refused(fmt.Sprint(l.reserver.report()), "red/edge", "ProviderNetwork outside no longer grants it: address 203.0.113.", "routed prefix 10.10.0.0/24", "delete the object")
	l.refused(l.events(), "Router blue/edge: 10.10.0.0/24 is not routed: it is reserved")
	l.changeLeader()
	l.refused(l.events(), "10.10.0.0/24 is not routed: it is reserved")
	l.apply("", namespaceYAML("red", "{tier: a}"))
	l.wantRouted("after the correction", "[10.10.0.0/24] []")
	l.wantHoldings(want)
	notes, err := engine.Notes(t.Context())
	l.must(err)
	wantEqual(t, "findings and notes", fmt.Sprint(l.reserver.report(), len(notes)), "[] 1")

	l.apply("", routingProviderYAML("team: blue"))
	l.wantRouted("after a revocation", "[] []")
	l.delete(source.TeamKinds[team.KindRouter], "red/edge")
	l.apply("red", teamYAML(team.KindRouter, "edge", "{networks: [app], external: outside, routeExternal: true}"))
	l.wantRouted("after the deletion", "[] [10.10.0.0/24]")
	wantEqual(t, "findings", l.reserver.report(), "[]")
}

func TestAnotherCIDRRenumbersOnlyOnRequest(t *testing.T) {
	l := newRestoreLab(t)
	g := guest{name: "vm", network: "office"}
	l.apply("", officeYAML(""))
	l.apply("blue", g.machine(), teamYAML(team.KindRouter, "edge", "{external: outside}"))
	for name, text := range map[string]string{"office": officeYAML(""), "outside": example(t, "provider-network.yaml")} {
		l.delete(source.TeamKinds[team.KindProviderNetwork], name)
		l.apply("", strings.NewReplacer("198.51.100.", "198.51.7.", "203.0.113.", "203.0.7.").Replace(text))
	}
	l.wantIdentity("in another cidr", "blue", "vm", "no port")
	l.refused(l.events(), "stays reserved until it requests another ipAddress")
	l.wantStatus(team.KindRouter, "blue/edge", "AddressUnavailable", "for another one, request it")

	g.meta = requesting("office", "198.51.7.101")
	l.apply("blue", g.machine(), teamYAML(team.KindRouter, "edge", "{external: outside, externalAddress: 203.0.7.150}"))
	l.refused(l.identity("blue", "vm"), "198.51.7.101")
	l.wantStatus(team.KindRouter, "blue/edge", `"externalAddress":"203.0.7.150"`)
	wantEqual(t, "findings", l.reserver.report(), "[]")
}

func TestARestoreKeepsTheReservationsOfAnEarlierRelease(t *testing.T) {
	l := newRoutingContest(t)
	want := l.holdings()
	red := l.db.Snapshot().Router("red/edge")
	l.delete(source.TeamKinds[team.KindProviderNetwork], "outside")
	l.converge()
	note := fmt.Sprintf(`{"physicalNetwork":"outside","allocated":{"%s/32":[%q]},"routed":{"10.10.0.0/24":[%[2]q]}}`, red.SNATIP(), red.Origin.UID)
	l.must(engine.PutNote(t.Context(), engine.term, "reservations/"+red.External.NetworkID, json.RawMessage(note)))
	l.replaceStore(l.backUp())
	l.apply("", routingProviderYAML("tier: a"))
	l.wantRouted("after the restore", "[10.10.0.0/24] []")
	l.wantHoldings(want)
}

func TestAnInvalidRequestOutlastsTheMistakeOfAProviderNetwork(t *testing.T) {
	for name, request := range map[string]string{"unreadable": "annotations: {interfaces: '['}", "refused": requesting("office", "10.0.0.9")} {
		t.Run(name, func(t *testing.T) {
			l := newRestoreLab(t)
			good := guest{name: "vm", network: "office"}
			l.apply("", officeYAML(""))
			l.apply("blue", good.machine())
			l.converge()
			had := l.identity("blue", "vm")

			l.apply("", strings.Replace(officeYAML(""), "namespaceSelector: {}", "namespaceSelector: {matchLabels: {teem: blue}}", 1))
			l.apply("blue", guest{name: "vm", network: "office", meta: request}.machine())
			l.apply("", officeYAML(""))
			l.converge()
			l.endReturnPeriod()
			for i := range 3 { // as many as the pool has
				l.apply("red", guest{name: fmt.Sprint("other", i), network: "office"}.machine())
			}
			l.apply("blue", good.machine())
			l.wantIdentity("after both corrections", "blue", "vm", had)
		})
	}
}
