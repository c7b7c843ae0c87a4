package decide

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/internal/fieldtext"
	"kvnet/model"
	"kvnet/model/state"
)

func TestANextHopThatKvnetOwnsGetsAWarning(t *testing.T) {
	router := func(name, snat string) *model.Router {
		return &model.Router{Name: name, External: &model.External{IPText: snat, NetworkID: "ext"}}
	}
	db := state.New()
	if err := db.Replace(1, []model.Object{
		&model.Network{ID: "ext", CIDR: "172.16.0.0/24"}, router("a", "172.16.0.10"), router("b", "172.16.0.20"),
		&model.FloatingIP{ID: "f", RouterName: "a", FloatingIP: netip.MustParseAddr("172.16.0.11")},
	}); err != nil {
		t.Fatal(err)
	}
	for nexthop, want := range map[string]string{"172.16.0.11": "floating IP f", "172.16.0.20": "router b", "172.16.0.2": ""} {
		r := router("a", "172.16.0.10")
		r.Routes = []model.Route{{Destination: netip.MustParsePrefix("192.168.5.0/24"), Nexthop: netip.MustParseAddr(nexthop)}}
		if got := strings.Join(fieldtext.Strings(LintRoutes(db.Snapshot().View, r)), "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("nexthop %s: warnings %q, want %q", nexthop, got, want)
		}
	}
}
