package kubernetes

import (
	"testing"

	"kvnet/model/decide"
	"kvnet/northbound/kubernetes/internal/team"
)

func TestATeamRoutesOnlyWhatIsGranted(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), teamYAML(team.KindNetwork, "db", "{cidr: 10.20.0.0/24}"),
		teamYAML(team.KindRouter, "edge", "{networks: [app, db], external: outside, routeExternal: true}"))
	expect := func(what, routed, warnings string) {
		t.Helper()
		db := l.db.Snapshot().View
		wantEqual(t, what, decide.NewPrefixClaims(db).Claim(db.Router("blue/edge")), routed)
		wantEqual(t, what, len(decide.LintRouteExternal(db, db.Router("blue/edge"))), warnings)
	}
	expect("without a grant", "[]", "2")
	l.wantStatus(team.KindRouter, "blue/edge", `"upstreamRoutes":null`)

	provider := example(t, "provider-network.yaml")
	l.apply("", provider+"  routedPrefixes: [10.10.0.0/16, 10.20.0.0/25, '2001:db8::/48']\n")
	expect("with a grant", "[10.10.0.0/24]", "1")
	available, _ := l.latest().Translator().Available("blue", "outside", 0)
	wantEqual(t, "what the team sees", available.RoutedPrefixes, "[10.10.0.0/16 10.20.0.0/25 2001:db8::/48]")

	l.apply("", provider+"  routedPrefixes: [10.0.0.1/8]\n")
	l.wantStatus(team.KindProviderNetwork, "outside", "routedPrefixes[0] 10.0.0.1/8 has host bits")
	expect("with an invalid grant", "[10.10.0.0/24]", "1")

	const invalid = "  routerBandwidth: {ingress: 2T}\n"
	l.apply("", provider+invalid+"  routedPrefixes: [10.10.0.0/20, 10.20.0.0/16]\n")
	expect("with a changed grant in an invalid spec", "[10.10.0.0/24]", "1")
	l.apply("", provider+invalid)
	l.wantStatus(team.KindProviderNetwork, "outside", "routerBandwidth.ingress 2T")
	expect("after an invalid spec has revoked the grant", "[]", "2")

	l.apply("", provider+"  routedPrefixes: [10.10.0.0/16]\n")
	l.apply("", provider)
	expect("after the grant is revoked", "[]", "2")
}
