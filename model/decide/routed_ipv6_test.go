package decide

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"kvnet/internal/fieldtext"
	"kvnet/model"
	"kvnet/model/state"
)

func TestOneRouterClaimsAGrantedIPv6Prefix(t *testing.T) {
	prefix := netip.MustParsePrefix
	objects := []model.Object{&model.Network{ID: "out", CIDR: "192.0.2.0/24", CIDR6: prefix("2001:db8::/64"), RoutedPrefixes: []netip.Prefix{prefix("2001:db8::/48")}}}
	cases := []struct {
		cidr6           string
		route6          bool
		routed, warning string
	}{
		{"2001:db8:0:1::/64", true, "[2001:db8:0:1::/64]", ""},
		{"2001:db8:0:1::/64", true, "[]", "router r0 routes 2001:db8:0:1::/64"},
		{"2001:db8:0:2::/64", false, "[]", ""},
		{"2001:db8::/64", true, "[]", "overlaps the external network"},
		{"fd00::/64", true, "[]", "not inside the routedPrefixes"},
	}
	for i, c := range cases {
		name := fmt.Sprint("r", i)
		objects = append(objects, &model.Network{ID: name, CIDR: "10.0.0.0/24", CIDR6: prefix(c.cidr6)},
			&model.Router{Name: name, Internal: []string{name}, RouteExternal6: c.route6, External: &model.External{NetworkID: "out", IPText: fmt.Sprint("192.0.2.1", i)}})
	}
	store := state.New()
	if err := store.Replace(1, append(objects, &model.RouterStatus{Name: "r0", Routed: []netip.Prefix{prefix(cases[0].cidr6)}})); err != nil {
		t.Fatal(err)
	}
	db := store.Snapshot().View
	for i, c := range cases {
		r := db.Router(fmt.Sprint("r", i))
		routed, warnings := NewPrefixClaims(db).Claim(r), strings.Join(fieldtext.Strings(LintRouteExternal(db, r)), "\n")
		if fmt.Sprint(routed) != c.routed || !strings.Contains(warnings, c.warning) || (warnings == "") != (c.warning == "") {
			t.Errorf("%+v: routes %s, with the warnings %q", c, routed, warnings)
		}
	}
	if got := fmt.Sprint(UpstreamRoutes(db, db.Router("r0"))); got != "[{2001:db8:0:1::/64 2001:db8::c000:20a false}]" {
		t.Errorf("the upstream routes are %s", got)
	}
}
