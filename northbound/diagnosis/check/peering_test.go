package check

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
)

// peers are two routers that name each other, each with one network.
type peers struct {
	edge, hub   *model.Router
	app, shared *model.Network
}

func newPeers() *peers {
	entry := func(router string) []model.Peering {
		return []model.Peering{{Router: router, Key: "first-key", CIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}}
	}
	return &peers{
		edge:   &model.Router{Name: "edge", MAC: model.MAC{2, 1}, Internal: []string{"app"}, Peerings: entry("hub")},
		hub:    &model.Router{Name: "hub", MAC: model.MAC{2, 2}, Internal: []string{"shared"}, Peerings: entry("edge")},
		app:    &model.Network{ID: "app", Type: model.NetworkVXLAN, SegmentID: "1", MTU: 1450, CIDR: "10.1.0.0/24"},
		shared: &model.Network{ID: "shared", Type: model.NetworkVXLAN, SegmentID: "2", MTU: 1450, CIDR: "10.2.0.0/24"},
	}
}

func (p *peers) snapshot(t *testing.T) state.Snapshot {
	db := state.New()
	must(t, db.Replace(1, []model.Object{p.edge, p.hub, p.app, p.shared}))
	return db.Snapshot()
}

var waitingPeers = map[string]func(*peers){
	"router hub does not exist":                        func(p *peers) { p.hub.Name, p.hub.Peerings = "other", nil },
	"router hub has no entry for edge in its peerings": func(p *peers) { p.hub.Peerings = nil },
	"the entry of router hub has another key":          func(p *peers) { p.hub.Peerings[0].Key = "second-key" },
}

func peeringFindings(t *testing.T, change func(*peers)) (found []string) {
	p := newPeers()
	change(p)
	c := &checker{DB: p.snapshot(t)}
	c.warnings(p.edge)
	c.warnings(p.hub)
	for _, f := range c.rootCauses() {
		found = append(found, f.Subject+": "+f.Found+"; "+f.Cure)
	}
	return found
}

func TestTheAdministratorLearnsOnceWhyAPeeringWaits(t *testing.T) {
	for cause, change := range waitingPeers {
		found := peeringFindings(t, change)
		if len(found) != 1 || !strings.HasPrefix(found[0], "router edge: its peering with hub is Waiting: "+cause+";") || strings.Contains(found[0], "-key") {
			t.Errorf("want one finding with %q and without a key, got %q", cause, found)
		}
	}
}

func TestARoutersOwnFindingsDoNotTellWhyAPeeringWaits(t *testing.T) {
	seen := map[string]bool{}
	for _, change := range waitingPeers {
		p := newPeers()
		change(p)
		findings := diagnosis.Findings(p.snapshot(t), p.edge, lint.OnWrite)
		if len(findings) != 1 {
			t.Fatalf("the findings are %q", findings)
		}
		seen[fmt.Sprintf("%#v", *findings[0].Problem())] = true
	}
	if len(seen) != 1 {
		t.Errorf("the findings differ: %v", seen)
	}
}

func TestAnActivePeeringHasFindingsOnlyIfAPartDoesNotWork(t *testing.T) {
	const unaccepted = "router hub: peerings[0] with edge passes no IPv4,"
	withoutPrefixes := []string{"router edge: peerings[0] with hub has no prefixes", unaccepted}
	for _, c := range []struct {
		name   string
		change func(*peers)
		want   []string
	}{
		{"healthy", func(*peers) {}, nil},
		{"unlisted network", func(p *peers) { p.shared.CIDR = "192.168.0.0/24" }, withoutPrefixes},
		{"VLAN network", func(p *peers) { p.shared.Type = model.NetworkVLAN }, withoutPrefixes},
		{"equal networks", func(p *peers) { p.shared.CIDR = p.app.CIDR }, []string{
			"router edge: peerings[0] with hub leaves out what overlaps this router's own networks or static routes: 10.1.0.0/24",
			"router hub: peerings[0] with edge leaves out",
		}},
		{"static route", func(p *peers) {
			p.edge.Routes = []model.Route{{Destination: netip.MustParsePrefix("10.2.0.128/25"), Nexthop: netip.MustParseAddr("10.1.0.5")}}
		}, []string{"router edge: peerings[0] with hub leaves out what overlaps this router's own networks or static routes: 10.2.0.0/24", unaccepted}},
		{"MTUs", func(p *peers) { p.shared.MTU = 9000 }, nil},
	} {
		found := peeringFindings(t, c.change)
		if !slices.EqualFunc(found, c.want, strings.HasPrefix) {
			t.Errorf("%s: got %q, want %q", c.name, found, c.want)
		}
	}
}
