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

func TestAStaticRouteIsRoutedOnlyIfItAsksAndMay(t *testing.T) {
	prefix := netip.MustParsePrefix
	const own, vm = "2001:db8:0:1::/64", "2001:db8:0:1::5"
	team := func(namespace string) model.Written {
		return model.Written{Origin: model.Origin{Kind: "Router.kvnet.io", Namespace: namespace}}
	}
	for name, c := range map[string]struct {
		to, via         string
		asks            bool
		routed, warning string
	}{
		"granted":           {"2001:db8:0:100::/56", vm, true, "[" + own + " 2001:db8:0:100::/56]", ""},
		"as it was stored":  {"2001:db8:0:100::/56", vm, false, "[" + own + "]", "does not reach the external network: the route lacks routeExternal"},
		"a stored default":  {"::/0", vm, false, "[" + own + "]", ""},
		"a default":         {"::/0", vm, true, "[" + own + "]", "it is a default route"},
		"not granted":       {"2001:db8:1::/56", vm, true, "[" + own + "]", "not inside the routedPrefixes"},
		"around the uplink": {"2001:db8::/56", vm, true, "[" + own + "]", "overlaps the external network"},
		"through the LAN":   {"2001:db8:0:100::/56", "2001:db8::7", true, "[" + own + "]", "not behind an internal network"},
		"another's routed":  {"2001:db8:0:200::/56", vm, true, "[" + own + "]", "another router routes 2001:db8:0:201::/64"},
		"another's by pool": {"2001:db8:0:300::/56", vm, true, "[" + own + "]", "allocated to a Network of another namespace"},
		"IPv4":              {"198.51.100.0/24", "10.0.0.5", true, "[" + own + "]", "the router lacks routeExternal"},
	} {
		r := &model.Router{
			Written: team("red"), Name: "r", Internal: []string{"in"}, RouteExternal6: true,
			External: &model.External{NetworkID: "out", IPText: "192.0.2.10"},
			Routes:   []model.Route{{Destination: prefix(c.to), Nexthop: netip.MustParseAddr(c.via), RouteExternal: c.asks}},
		}
		store := state.New()
		if err := store.Replace(1, []model.Object{
			r, &model.Network{ID: "in", CIDR: "10.0.0.0/24", CIDR6: prefix(own)},
			&model.Network{ID: "out", CIDR: "192.0.2.0/24", CIDR6: prefix("2001:db8::/64"), RoutedPrefixes: []netip.Prefix{prefix("2001:db8::/48")}},
			&model.Network{Written: team("blue"), ID: "blue", CIDR: "10.0.0.0/24", CIDR6: prefix("2001:db8:0:301::/64"), CIDR6From: "out"},
			&model.Router{Name: "other", RouteExternal6: true},
			&model.RouterStatus{Name: "other", Routed: []netip.Prefix{prefix("2001:db8:0:201::/64")}},
		}); err != nil {
			t.Fatal(err)
		}
		db := store.Snapshot().View
		routed, warnings := NewPrefixClaims(db).Claim(r), strings.Join(fieldtext.Strings(LintRouteExternal(db, r)), "\n")
		if fmt.Sprint(routed) != c.routed || !strings.Contains(warnings, c.warning) || (warnings == "") != (c.warning == "") {
			t.Errorf("%s: routes %s, with the warnings %q", name, routed, warnings)
		}
	}
}
