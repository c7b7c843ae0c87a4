package routing_test

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/network"
	"kvnet/handlers/routing"
	"kvnet/model"
)

func TestARouterWaitsForAGatewayOnlyIfItsTrafficNeedsOne(t *testing.T) {
	route := func(nextHop string) func(*handlertest.Lab) {
		return func(l *handlertest.Lab) {
			l.Edit("r1", func(r *model.Router) {
				r.Routes = []model.Route{{Destination: netip.MustParsePrefix("10.99.0.0/16"), Nexthop: netip.MustParseAddr(nextHop)}}
			})
		}
	}
	second := func(change func(*model.Network)) func(*handlertest.Lab) {
		return func(l *handlertest.Lab) {
			n := *l.DB.Snapshot().Network("net2")
			change(&n)
			l.Put(&n)
		}
	}
	const gateway = "a gateway node to run router r1"
	for name, c := range map[string]struct {
		change func(*handlertest.Lab)
		want   string // empty: nothing waits
	}{
		"tunnel networks":            {func(*handlertest.Lab) {}, ""},
		"a static route":             {route("10.20.0.21"), ""},
		"a route without a next hop": {route("10.20.0.99"), "port with address 10.20.0.99"},
		"a VLAN network":             {second(func(n *model.Network) { n.Type = model.NetworkVLAN }), gateway},
		"different MTUs":             {second(func(n *model.Network) { n.MTU = 1300 }), gateway},
		"overlapping networks":       {second(func(n *model.Network) { n.CIDR = "10.0.0.0/8" }), gateway},
		"an external network": {func(l *handlertest.Lab) {
			l.Edit("r1", func(r *model.Router) { r.External = &model.External{NetworkID: "ext", IPText: "172.16.0.100"} })
		}, gateway},
	} {
		t.Run(name, func(t *testing.T) {
			l := handlertest.NewCloud(t, routing.New(), network.New())
			for _, id := range []string{"net1", "net2"} {
				n := *l.DB.Snapshot().Network(id)
				n.MTU = 1450
				l.Put(&n)
			}
			l.Edit("r1", func(r *model.Router) { r.Internal, r.External, r.EnableSNAT = []string{"net1", "net2"}, nil, false })
			l.Decide("r1", func(s *model.RouterStatus) { s.Gateway = "" })
			c.change(l)
			var waits []string
			for _, line := range l.Lines("") {
				if strings.Contains(line, "waits") {
					waits = append(waits, line)
				}
			}
			got := strings.Join(waits, "\n")
			if !strings.Contains(got, c.want) || c.want == "" && got != "" || c.want != gateway && strings.Contains(got, gateway) {
				t.Errorf("got %q, want a wait for %q", got, c.want)
			}
		})
	}
}
