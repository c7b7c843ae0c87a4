package tenants

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/server"
	"kvnet/northbound/api"
)

const pagePorts = 10_000

// BenchmarkPortPage needs an idle machine. Two sites take turns, and the median round counts.
func BenchmarkPortPage(b *testing.B) {
	const rounds, pages, tolerance = 5, 300, 1.25
	costs := [2]map[string][]float64{{}, {}}
	sites := [2]crowdedSite{newCrowdedSite(b, 100), newCrowdedSite(b, pagePorts)}
	for range rounds {
		for i, s := range sites {
			before := s.usage()
			for range pages {
				s.Send(http.MethodGet, "/kvnet/v1/describe/port/"+s.port, nil)
				s.Send(http.MethodGet, "/kvnet/v1/traffic/port/"+s.port, nil)
			}
			for name, total := range s.usage() {
				costs[i][name] = append(costs[i][name], (total-before[name])/pages)
			}
		}
	}
	for _, name := range []string{"ms", "ms of server CPU", "kB allocated", "ms of switch CPU"} {
		slices.Sort(costs[0][name])
		slices.Sort(costs[1][name])
		few, many := costs[0][name][rounds/2], costs[1][name][rounds/2]
		b.Logf("%-17s %7.2f among 100 ports, %7.2f among %d: %.2f times", name, few, many, pagePorts, many/few)
		if many > tolerance*few {
			b.Errorf("%s: more than %.2f times", name, tolerance)
		}
	}
}

// crowdedSite has one VM with drops and a bandwidth limit. The other ports share its network, security group and router,
// and half of them its bridge. They have rules, but no interfaces.
type crowdedSite struct {
	*site
	port string
}

func newCrowdedSite(t testing.TB, ports int) crowdedSite {
	s := newSite(t, "--audit-interval=2h", "--full-audit-interval=2h")
	n := s.AddNetwork("crowd", vxlan, testsite.FirstSubnet, object{"cidr": testsite.FirstSubnet + ".0/16"})
	r := s.AddRouter("crowd", s.NewMAC(), n)
	vm := s.addQuietVM("vm", n, w1, 11, limited(object{egressKbps: fastKbps}))
	s.Settle()
	drops := dropCounts{}
	s.expectDropsCounted(vm.UDPAs(endpoint{MAC: vm.MAC, IP: n.Address(12)}, testsite.Broadcast), vm, drops, "portSecurity")
	s.expectDropsCounted(vm.UDPTo(endpoint{MAC: r.MAC, IP: n.Address(12)}), vm, drops, "noRoute")

	mac := func(i int) string { return fmt.Sprintf("02:00:00:00:%02x:%02x", i/256, i%256) }
	var g errgroup.Group
	g.SetLimit(16)
	for i := 1; i < ports; i++ {
		body := testbed.PortBody(fmt.Sprint("crowd", i), n.ID, mac(i), fmt.Sprintf("10.10.%d.%d", 1+i/256, i%256), []string{w1, w2}[i%2], testsite.AllowAll)
		g.Go(func() error { return s.Write(s.Ctx, http.MethodPost, server.NetworkingPath+"/port", body) })
	}
	s.NoError(g.Wait())
	t.Cleanup(func() {
		for i := 1; i < ports; i++ {
			g.Go(func() error { return s.Write(s.Ctx, http.MethodDelete, server.ObjectPath("port", mac(i)), nil) })
		}
		s.NoError(g.Wait())
	})
	for i := ports - 1; i > 0; i -= 49 {
		harness.Eventually(t, 10*time.Minute, "the rules of all ports are installed", func() error {
			var story api.Story
			err := s.Read(s.Ctx, "/kvnet/v1/describe/port/"+mac(i), &story)
			if len(story.Flows) == 0 || slices.ContainsFunc(story.Flows, func(f api.FlowView) bool { return f.State != "installed" }) {
				return errors.Join(err, fmt.Errorf("port %s waits for %v", mac(i), story.Waiting))
			}
			return nil
		})
	}
	s.expectDrops("port", vm.MAC, drops)
	return crowdedSite{s, vm.MAC.String()}
}

// usage returns what has been used so far, by unit.
func (s crowdedSite) usage() map[string]float64 {
	metric := func(name string) float64 {
		value, ok, err := s.Metric(s.Ctx, name)
		if !ok {
			s.T.Fatalf("read metric %s: %v", name, err)
		}
		return value
	}
	var switches time.Duration
	for _, node := range s.Nodes() {
		used, err := s.Node(node).SwitchTime()
		s.NoError(err)
		switches += used
	}
	return map[string]float64{
		"ms": float64(time.Now().UnixMilli()), "ms of switch CPU": 1000 * switches.Seconds(),
		"ms of server CPU": 1000 * metric("process_cpu_seconds_total"), "kB allocated": metric("go_memstats_alloc_bytes_total") / 1000,
	}
}
