package kubernetes

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

const (
	toRed   = `{namespace: red, router: edge, key: 4f9c27d1, cidrs: [10.50.0.0/16, "fd00:50::/48"]}`
	toGreen = `{namespace: green, router: edge, key: 77e01b3a, cidrs: [10.60.0.0/16]}`
	toBlue  = `{namespace: blue, router: edge, key: 4f9c27d1, cidrs: [10.10.0.0/16, "fd00:10::/48"]}`
)

var teamRouters = source.TeamKinds[team.KindRouter]

// edgeYAML is the Router of a team of newPeers. fields are further ones of its spec.
func edgeYAML(fields string, peerings ...string) string {
	return teamYAML(team.KindRouter, "edge", fmt.Sprintf("{networks: [app], peerings: [%s], %s}", strings.Join(peerings, ", "), fields))
}

func beingDeleted(manifest string) string {
	return regexp.MustCompile(`metadata: \{name: [^,}]+`).ReplaceAllString(manifest, `$0, deletionTimestamp: "2026-01-15T12:00:00Z"`)
}

// addBlue gives blue a Router that lists red and green.
func (l *teamLab) addBlue() {
	l.apply("blue", teamYAML(team.KindNetwork, "app", `{cidr: 10.10.0.0/24, cidr6: "fd00:10::/64"}`), edgeYAML("", toRed, toGreen))
}

func (l *teamLab) addRed(peerings ...string) {
	l.apply("red", teamYAML(team.KindNetwork, "app", `{cidr: 10.50.0.0/24, cidr6: "fd00:50::/64"}`), edgeYAML("", peerings...))
}

func (l *teamLab) peerBlueAndRed() {
	l.addBlue()
	l.addRed(toBlue)
	l.wantPeered(true)
}

func (l *teamLab) wantPeered(want bool) {
	l.t.Helper()
	if got := handlers.PeeringStatusOf(l.db.Snapshot().View, "red/edge", "blue/edge").Active; got != want {
		l.t.Errorf("the peering is active: %t, want %t", got, want)
	}
}

// peersOf names the peers to which a stored router consents.
func (c *cluster) peersOf(router string) (names []string) {
	if r := c.db.Snapshot().Router(router); r != nil {
		for _, p := range r.Peerings {
			if p.Key != defaults.EndedPeeringKey(router) {
				names = append(names, p.Router)
			}
		}
	}
	return names
}

// wantOffDefaultRoute requires of a stored router whether it keeps some addresses of a peer from leaving by its default route.
func (c *cluster) wantOffDefaultRoute(router string, want bool, addresses ...string) {
	c.t.Helper()
	db := c.db.Snapshot()
	for _, text := range addresses {
		ip := netip.MustParseAddr(text)
		routes := handlers.RoutingTableOf(db.In(model.FamilyOf(ip)), router).Routes
		if got := slices.ContainsFunc(routes, func(r handlers.Route) bool { return r.Destination.Contains(ip) }); got != want && db.Router(router) != nil {
			c.t.Errorf("%s has a route for %s: %t, want %t", router, ip, got, want)
		}
	}
}

func TestTheStatusOfARouterShowsItsPeerings(t *testing.T) {
	l := newTeamLab(t)
	l.peerBlueAndRed()
	l.wantStatus(team.KindRouter, "blue/edge", `"type":"Ready","status":"True"`,
		`"peerings":[{"namespace":"red","router":"edge","state":"Active","prefixes":["10.50.0.0/24","fd00:50::/64"]},{"namespace":"green","router":"edge","state":"Waiting"}]`)
	if status := l.status(team.KindRouter, "red/edge"); !strings.Contains(status, notDegraded) || strings.Contains(status, "reach nothing") {
		t.Errorf("a Router with a working peering has the status %s", status)
	}
	wantEqual(t, "writes of a new leader", l.restart(), "0")

	l.apply("red", edgeYAML(""))
	l.wantStatus(team.KindRouter, "red/edge", `"peerings":null`)
	l.wantStatus(team.KindRouter, "blue/edge", `"type":"Ready","status":"True"`, `{"namespace":"red","router":"edge","state":"Waiting"}`)
}

func TestAPeerWithoutANamespaceIsInTheRoutersOwn(t *testing.T) {
	l := newTeamLab(t)
	l.addRed(toBlue)
	l.apply("blue", teamYAML(team.KindRouter, "lab", "{networks: [], peerings: [{router: edge, key: 4f9c27d1, cidrs: [10.50.0.0/16]}]}"))
	wantEqual(t, "peers", l.peersOf("blue/lab"), "[blue/edge]")
}

func TestAnInvalidPeeringIsRefusedWithItsFieldAndCause(t *testing.T) {
	entry := func(peer, cidrs string) string { return fmt.Sprintf("{%s, key: 4f9c27d1, cidrs: [%s]}", peer, cidrs) }
	const red, cidr = "namespace: red, router: edge", "10.50.0.0/16"
	peers := repeat(model.MaxPeerings+1, func(i int) string { return entry(fmt.Sprint("router: r", i), fmt.Sprintf("10.50.%d.0/24", i)) })
	l := newTeamLab(t)
	for _, c := range []struct{ peerings, cause string }{
		{entry("router: edge", cidr), "peerings[0].router must name another router"},
		{entry("namespace: blue, router: edge", cidr), "peerings[0].router must name another router"},
		{entry("router: lab", cidr) + "," + entry("namespace: blue, router: lab", "10.60.0.0/16"), "peerings[1].router blue/lab is listed twice"},
		{entry("namespace: red", cidr), "peerings[0].router"},
		{entry("router: red/edge", cidr), "peerings[0].router"},
		{entry("namespace: red, router: 'edge:service'", cidr), "peerings[0].router"},
		{entry("namespace: red/a, router: edge", cidr), "peerings[0].namespace"},
		{entry("namespace: kvnet.io, router: edge", cidr), "peerings[0].namespace"},
		{"{" + red + ", key: short, cidrs: [" + cidr + "]}", "peerings[0].key must have 8 to 64 characters"},
		{entry(red, ""), "peerings[0].cidrs is empty"},
		{entry(red, "10.50.0.1/16"), "peerings[0].cidrs[0] 10.50.0.1/16 is not a prefix without host bits"},
		{entry(red, "'::/0'"), "peerings[0].cidrs[0] ::/0 is a default route"},
		{toGreen + "," + entry(red, "10.60.1.0/24"), "peerings[1].cidrs[0] 10.60.1.0/24 overlaps 10.60.0.0/16"},
		{entry(red, "10.9.0.0/16"), "peerings[0].cidrs[0] 10.9.0.0/16 is also the destination of a static route"},
		{entry(red, repeat(model.MaxPeeringCIDRs+1, prefix)), "257 cidrs in all"},
		{peers, "peerings has 65 entries"},
	} {
		l.apply("blue", edgeYAML("routes: [{destination: 10.9.0.0/16, nextHop: 10.10.0.9}]", c.peerings))
		l.wantStatus(team.KindRouter, "blue/edge", `"reason":"Invalid"`, c.cause)
		l.has(model.KindRouter)
	}
}

func TestATeamPeersWithNoRouterOfRESTOrONOSWhateverItsName(t *testing.T) {
	const spec = "{name: red/edge, mac: '02:00:00:00:50:01', peerings: [{router: blue/edge, key: 4f9c27d1, cidrs: [10.10.0.0/16]}]}"
	for name, create := range map[string]func(*teamLab){
		"REST": func(l *teamLab) {
			l.byREST(one(t, "kind: VirtualRouter\nmetadata: {name: r}\nspec: "+spec).Wanted.Apply(nil))
		},
		"ONOS": func(l *teamLab) { l.apply("", "{kind: VirtualRouter, metadata: {name: r}, spec: "+spec+"}") },
	} {
		t.Run(name, func(t *testing.T) {
			l := newTeamLab(t)
			l.addBlue()
			create(l)
			l.drain()
			wantEqual(t, "its peers", l.peersOf("red/edge"), "[blue/edge]")
			l.wantPeered(false)
		})
	}
}

// Two Routers are not written at once, so another form would interrupt every peering during an upgrade.
func TestTheStoredFormOfAKeyStays(t *testing.T) {
	l := newTeamLab(t)
	l.addBlue()
	wantEqual(t, "the key", l.db.Snapshot().Router("blue/edge").Peerings[0].Key, "7432fe819720d2bfaf801370c48dde2b86934957919f924578afbd877a2e20f6")
	l.apply("blue", beingDeleted(edgeYAML("", toRed)))
	wantEqual(t, "the key of an entry that has ended", l.db.Snapshot().Router("blue/edge").Peerings[0].Key, "d8f5fa6452ddfd6ab5ebc6cd5d95494b147fd157c2a07ddd4255f62cecc07d31")
}

// withdrawals are the ways in which blue ends its peering with red. keeps are the peers to which its router consents afterwards.
var withdrawals = []struct {
	name, keeps string
	do          func(*teamLab)
}{
	{"an edit", "[green/edge]", func(l *teamLab) { l.apply("blue", edgeYAML("", toGreen)) }},
	{"another key", "[red/edge green/edge]", func(l *teamLab) {
		l.apply("blue", edgeYAML("", strings.Replace(toRed, "4f9c", "0000", 1), toGreen))
	}},
	{"an invalid edit", "[green/edge]", func(l *teamLab) { l.apply("blue", edgeYAML("routeExternal: true", toGreen)) }},
	{"an invalid edit of the key", "[green/edge]", func(l *teamLab) {
		l.apply("blue", edgeYAML("", strings.Replace(toRed, "4f9c", "", 1), toGreen))
	}},
	{"an invalid edit of the cidrs", "[green/edge]", func(l *teamLab) {
		l.apply("blue", edgeYAML("routeExternal: true", strings.Replace(toRed, "/16", "/25", 1), toGreen))
	}},
	{"overlapping cidrs", "[green/edge]", func(l *teamLab) {
		l.apply("blue", edgeYAML("", strings.Replace(toRed, "[", "[10.50.1.0/24, ", 1), toGreen))
	}},
	{"an unreadable list of networks", "[]", func(l *teamLab) {
		l.apply("blue", strings.Replace(edgeYAML("", toRed, toGreen), "[app]", "app", 1))
	}},
	{"an unreadable entry", "[green/edge]", func(l *teamLab) {
		l.apply("blue", edgeYAML("", strings.Replace(toRed, "/16", "/x", 1), toGreen))
	}},
	{"an unreadable list", "[]", func(l *teamLab) {
		l.apply("blue", teamYAML(team.KindRouter, "edge", "{networks: [app], peerings: none}"))
	}},
	{"an edit that exceeds a limit", "[green/edge]", func(l *teamLab) {
		networks := "app, " + repeat(model.MaxRouterNetworks, named)
		l.apply("blue", strings.Replace(edgeYAML("", toGreen), "[app]", "["+networks+"]", 1))
	}},
	{"an edit that gets no address", "[green/edge]", func(l *teamLab) {
		l.apply("blue", edgeYAML("external: outside, externalAddress: 192.0.2.9", toGreen))
	}},
	{"a deletion", "[]", func(l *teamLab) { l.delete(teamRouters, "blue/edge") }},
	{"a deletion that a finalizer holds", "[]", func(l *teamLab) { l.apply("blue", beingDeleted(edgeYAML("", toRed, toGreen))) }},
	{"a deletion that is held back", "[]", func(l *teamLab) {
		l.gone[teamRouters] = errors.New("its definition is new")
		l.delete(teamRouters, "blue/edge")
		l.has(model.KindRouter, "blue/edge", "red/edge")
	}},
	{"a deletion of a router in use", "[]", func(l *teamLab) {
		l.byREST(&model.FloatingIP{ID: "user", RouterName: "blue/edge", FloatingIP: netip.MustParseAddr("192.0.2.9")})
		l.delete(teamRouters, "blue/edge")
		l.has(model.KindRouter, "blue/edge", "red/edge")
	}},
	{"a namespace that is being deleted", "[]", func(l *teamLab) { l.apply("", beingDeleted(namespaceYAML("blue", "{}"))) }},
	{"a namespace that leaves its Router", "[]", func(l *teamLab) { l.delete(source.Namespaces, "blue") }},
	{"a new namespace with the former one's Router", "[]", func(l *teamLab) {
		l.unset(l.latest().At(source.Namespaces, "blue"))
		l.clock = l.clock.Add(time.Minute)
		l.apply("", namespaceYAML("blue", "{}"))
		l.wantStatus(team.KindRouter, "blue/edge", `"type":"Degraded","status":"True"`, "earlier namespace")
	}},
	{"a new namespace with an invalid Router", "[]", func(l *teamLab) {
		l.unset(l.latest().At(teamRouters, "blue/edge"))
		l.unset(l.latest().At(source.Namespaces, "blue"))
		l.set(manifestIn(l.t, "", namespaceYAML("blue", "{}"))[0])
		l.apply("blue", edgeYAML("routeExternal: true"))
	}},
}

func TestConsentEndsAndNoStoreRevivesIt(t *testing.T) {
	for _, w := range withdrawals {
		t.Run(w.name, func(t *testing.T) {
			l := newRestoreLab(t)
			l.peerBlueAndRed()
			l.converge()
			backup := l.backUp()
			w.do(l.teamLab)
			l.wantPeered(false)
			// Only a valid spec without the entry gives its cidrs back to the default route.
			dropped := w.name != "an edit" && w.name != "an edit that gets no address"
			l.wantOffDefaultRoute("blue/edge", dropped, "10.50.0.5", "fd00:50::5")
			wantEqual(t, "peers", l.peersOf("blue/edge"), w.keeps)
			wantEqual(t, "writes of a new leader", l.restart(), "0")
			l.converge()

			// The switches follow a restored store as soon as lead returns.
			l.openStore(backup)
			l.wantPeered(true)
			l.must(l.lead(engine.Store))
			l.wantPeered(false)
			wantEqual(t, "peers after a restore", l.peersOf("blue/edge"), w.keeps)
			l.wantOffDefaultRoute("blue/edge", dropped, "10.50.0.5", "fd00:50::5")

			l.replaceStore(nil)
			l.wantPeered(false)
			l.wantOffDefaultRoute("blue/edge", dropped, "10.50.0.5", "fd00:50::5")
		})
	}
}

func TestAPeeringOutlastsWhatDoesNotWithdrawIt(t *testing.T) {
	l := newRestoreLab(t)
	l.peerBlueAndRed()
	l.converge()
	l.replaceStore(l.backUp())
	l.wantPeered(true)
	l.replaceStore(nil)
	l.wantPeered(true)

	for _, k := range []*source.Kind{teamRouters, source.Namespaces} {
		l.unsynced(k)
		wantEqual(t, "writes before the list of "+k.Name, l.restart(), "0")
		l.relist()
	}

	// An invalid Router gains no entry, and the order of cidrs means nothing.
	reordered := `{namespace: red, router: edge, key: 4f9c27d1, cidrs: ["fd00:50::/48", 10.50.0.0/16]}`
	before := l.db.Snapshot().Revision()
	l.apply("blue", edgeYAML("externalAddress: nonsense", toGreen, "{router: lab, key: 4f9c27d1, cidrs: [10.70.0.0/16]}", reordered))
	wantEqual(t, "writes for an invalid Router", l.db.Snapshot().Revision()-before, "0")
	l.wantStatus(team.KindRouter, "blue/edge", `"reason":"Invalid"`, `"state":"Active"`)
}

func TestTwoEntriesThatHaveEndedDoNotPeerUntilBothAreCorrected(t *testing.T) {
	l := newTeamLab(t)
	l.peerBlueAndRed()
	l.apply("blue", edgeYAML("routeExternal: true"))
	l.apply("red", edgeYAML("routeExternal: true"))
	l.wantPeered(false)
	l.addRed(toBlue)
	l.wantPeered(false)
	db := l.db.Snapshot()
	for router, peer := range map[string]string{"blue/edge": "red/edge", "red/edge": "blue/edge"} {
		l.refused(diagnosis.WhyPeeringWaits(db.View, db.Router(router), peer), "the entry of router blue/edge has ended")
	}
	l.addBlue()
	l.wantPeered(true)
}

func TestARefusedEditStillTakesANetworkFromThePeers(t *testing.T) {
	offered := func(l *teamLab, router, peer string) []netip.Prefix {
		return handlers.PeeringStatusOf(l.db.Snapshot().View, peer, router).Prefixes
	}
	for name, edit := range map[string]string{
		"overlapping cidrs":   edgeYAML("", toRed, strings.Replace(toGreen, "10.60.0.0/16", "10.50.1.0/24", 1)),
		"an unreadable field": edgeYAML("externalAddress: nonsense", toRed),
		"too many networks":   strings.Replace(edgeYAML("", toRed), "[app]", "[app, "+repeat(model.MaxRouterNetworks, named)+"]", 1),
	} {
		t.Run(name, func(t *testing.T) {
			l := newTeamLab(t)
			l.peerBlueAndRed()
			l.apply("blue", teamYAML(team.KindNetwork, "db", `{cidr: 10.10.1.0/24, cidr6: "fd00:10:0:1::/64"}`), strings.Replace(edgeYAML("", toRed), "[app]", "[app, db]", 1))
			wantEqual(t, "prefixes before", offered(l, "blue/edge", "red/edge"), "[10.10.0.0/24 10.10.1.0/24 fd00:10::/64 fd00:10:0:1::/64]")
			l.apply("blue", edit)
			l.wantStatus(team.KindRouter, "blue/edge", `"reason":"Invalid"`)
			wantEqual(t, "prefixes", offered(l, "blue/edge", "red/edge"), "[10.10.0.0/24 fd00:10::/64]")
			wantEqual(t, "writes of a new leader", l.restart(), "0")
		})
	}
	t.Run("a VirtualRouter", func(t *testing.T) {
		l := newTeamLab(t)
		router := func(fields string) string {
			return onosYAML("VirtualRouter", "name: a, mac: '02:00:00:00:50:01', peerings: [{router: b, key: 4f9c27d1, cidrs: [10.50.0.0/16]}], "+fields)
		}
		l.apply("", router("internal: [app, db]"))
		l.apply("", router("internal: [app, new], routeExternal: maybe"))
		wantEqual(t, "networks", l.db.Snapshot().Router("a").Internal, "[app]")
		wantEqual(t, "peers", l.peersOf("a"), "[b]")
	})
}

func TestAValidEditOfAnEntryDoesNotInterruptIt(t *testing.T) {
	l := newTeamLab(t)
	l.peerBlueAndRed()
	before := l.writes
	l.apply("blue", edgeYAML("", strings.Replace(toRed, "[", "[10.51.0.0/16, ", 1)))
	wantEqual(t, "writes", l.writes-before, "1")
	l.wantPeered(true)
}

func TestConsentEndsWhileANewLeaderWaitsForOtherLists(t *testing.T) {
	l := newTeamLab(t)
	l.peerBlueAndRed()
	l.unsynced(source.TeamKinds[team.KindProviderNetwork])
	l.restart()
	l.gate.held = map[subject]bool{}
	l.set(manifestIn(t, "blue", edgeYAML("", toGreen))[0])
	for l.queue.Len() > 0 {
		x, _ := l.queue.Get()
		l.work(t.Context(), x, func(err error) { t.Error(err) })
		l.queue.Done(x)
	}
	wantEqual(t, "peers while the gate is closed", l.peersOf("blue/edge"), "[green/edge]")

	l.openGate()
	l.apply("blue", edgeYAML(""))
	wantEqual(t, "peers while nothing can be translated", l.peersOf("blue/edge"), "[]")
}

func TestTheConsentOfAVirtualRouterEnds(t *testing.T) {
	const toB, toC = "{router: b, key: 4f9c27d1, cidrs: [10.50.0.0/16]}", "{router: c, key: 77e01b3a, cidrs: [10.60.0.0/16]}"
	router := func(fields, peerings string) string {
		return fmt.Sprintf("{kind: VirtualRouter, metadata: {name: a}, spec: {name: a, mac: '02:00:00:00:50:01', peerings: [%s], %s}}", peerings, fields)
	}
	for name, c := range map[string]struct {
		keeps string
		do    func(*teamLab)
	}{
		"an edit":         {"[c]", func(l *teamLab) { l.apply("", router("", toC)) }},
		"an invalid edit": {"[c]", func(l *teamLab) { l.apply("", router("routeExternal: maybe", toC)) }},
		"an invalid entry": {"[c]", func(l *teamLab) {
			l.apply("", router("", strings.Replace(toB, "/16", "/x", 1)+", "+toC))
		}},
		"a refused edit": {"[c]", func(l *teamLab) {
			l.apply("", router("internal: [blue/app]", toC))
			l.refused(l.events(), "belongs to namespace blue")
		}},
		"a finalizer": {"[]", func(l *teamLab) { l.apply("", beingDeleted(router("", toB+", "+toC))) }},
		"a deletion that is held back": {"[]", func(l *teamLab) {
			l.gone[source.Routers] = errors.New("its definition is new")
			l.delete(source.Routers, "a")
		}},
		"a deletion of a router in use": {"[]", func(l *teamLab) {
			l.byREST(&model.FloatingIP{ID: "user", RouterName: "a", FloatingIP: netip.MustParseAddr("192.0.2.9")})
			l.delete(source.Routers, "a")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newRestoreLab(t)
			l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"))
			l.apply("", router("", toB+", "+toC))
			wantEqual(t, "peers before", l.peersOf("a"), "[b c]")
			backup := l.backUp()
			c.do(l.teamLab)
			l.has(model.KindRouter, "a")
			wantEqual(t, "peers", l.peersOf("a"), c.keeps)
			l.wantOffDefaultRoute("a", name != "an edit", "10.50.0.5")
			wantEqual(t, "writes of a new leader", l.restart(), "0")
			l.openStore(backup)
			l.must(l.lead(engine.Store))
			wantEqual(t, "peers after a restore", l.peersOf("a"), c.keeps)
		})
	}
}

// shownToBlue returns the status and the events of blue's Router.
func (l *teamLab) shownToBlue() string {
	shown := transitionTime.ReplaceAllString(l.status(team.KindRouter, "blue/edge"), "")
	for _, e := range l.lastingEvents() {
		if e.Namespace == "blue" {
			shown += "\n" + e.Reason + ": " + e.Text
		}
	}
	return shown
}

func TestATeamLearnsNothingOfARouterThatHasNotConsented(t *testing.T) {
	l := newTeamLab(t)
	l.addBlue()
	want := l.shownToBlue()
	l.refused(want, `"type":"Ready","status":"True"`, `"type":"Degraded","status":"True"`, "NotAsWanted: peerings[0] with red/edge is Waiting")
	revision := *l.db.Snapshot().Router("blue/edge").Revisions()
	for _, c := range []struct {
		name   string
		change func()
	}{
		{"it exists", func() { l.addRed() }},
		{"it lists another Router", func() { l.addRed(toGreen) }},
		{"it has another key", func() { l.addRed(strings.Replace(toBlue, "4f9c", "0000", 1)) }},
		{"it is invalid", func() { l.apply("red", edgeYAML("routeExternal: true", toBlue)) }},
		{"it is gone", func() { l.delete(teamRouters, "red/edge") }},
		{"it is a router of REST", func() { l.byREST(&model.Router{Name: "red/edge"}) }},
		{"its namespace is gone", func() { l.delete(source.Namespaces, "red") }},
	} {
		c.change()
		l.drain()
		wantEqual(t, c.name, l.shownToBlue(), want)
		wantEqual(t, "revisions when "+c.name, *l.db.Snapshot().Router("blue/edge").Revisions(), fmt.Sprint(revision))
	}
}

func TestAPeerShowsOnlyItsPrefixesInsideTheCIDRs(t *testing.T) {
	l := newTeamLab(t)
	l.addBlue()
	l.apply("blue", teamYAML(team.KindNetwork, "db", "{cidr: 10.50.7.0/24}"), strings.Replace(edgeYAML("", toRed), "[app]", "[app, db]", 1))
	l.apply("red", teamYAML(team.KindNetwork, "secret-1", "{cidr: 10.50.0.0/24, mtu: 1311}"), teamYAML(team.KindNetwork, "secret-2", "{cidr: 10.50.7.0/25}"),
		teamYAML(team.KindNetwork, "secret-3", "{cidr: 172.16.0.0/24}"), instanceYAML("secret-vm", "secret-1", macOf(1), true, webLabel),
		strings.Replace(edgeYAML("", toBlue), "[app]", "[secret-1, secret-2, secret-3]", 1))
	shown := l.shownToBlue()
	l.refused(shown, `"type":"Ready","status":"True"`, `"prefixes":["10.50.0.0/24"]`, "PeeringOverlap")
	if strings.Contains(shown, "secret") || strings.Contains(shown, "172.16.") || strings.Contains(shown, "1311") {
		t.Error(shown)
	}
}

func TestARouterIsDegradedIfItsPeerAcceptsNoNetworkOfAFamily(t *testing.T) {
	const red4, red6, blue4, blue6 = "10.50.0.0/16", "fd00:50::/48", "10.10.0.0/16", "fd00:10::/48"
	entry := func(namespace string, cidrs []string) string {
		return fmt.Sprintf(`{namespace: %s, router: edge, key: 4f9c27d1, cidrs: ["%s"]}`, namespace, strings.Join(cidrs, `", "`))
	}
	l := newTeamLab(t)
	l.peerBlueAndRed()
	for _, c := range []struct {
		name                string
		redLists, blueLists []string
		red, blue           string // what the Router is Degraded for
	}{
		{"blue leaves out a family", []string{blue4, blue6}, []string{red4}, "passes no IPv6,", ""},
		{"no family is common", []string{blue6}, []string{red4}, "passes no IPv6,", "passes no IPv4,"},
		{"blue lists a wrong prefix", []string{blue4, blue6}, []string{"10.51.0.0/16"}, "passes no IPv4 or IPv6,", "has no prefixes"},
		{"both leave out a family", []string{blue4}, []string{red4}, "", ""},
		{"blue accepts only a part", []string{blue4}, []string{"10.50.0.0/28"}, "", ""},
	} {
		l.apply("red", edgeYAML("", entry("blue", c.redLists)))
		l.apply("blue", edgeYAML("", entry("red", c.blueLists)))
		for router, want := range map[string]string{"red/edge": c.red, "blue/edge": c.blue} {
			status := l.status(team.KindRouter, router)
			if isDegraded := strings.Contains(status, `"type":"Degraded","status":"True"`); isDegraded != (want != "") || !strings.Contains(status, want) {
				t.Errorf("%s: want %s to be Degraded for %q, got %s", c.name, router, want, status)
			}
		}
	}
}
