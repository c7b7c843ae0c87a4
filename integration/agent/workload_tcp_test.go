package agent

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/released"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/internal/workload"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

type tcpStep struct {
	name string
	do   func(*testsite.Site, []*balancedTenant)
}

// Each case begins with all routers on the first gateway, and with the members 0 and 1.
var tcpCases = []struct {
	name     string
	nodes    lab.BareConfig
	released bool // the lab starts with the last release
	paths    func(*testsite.Site, []*balancedTenant) []workload.Path
	steps    []tcpStep
}{
	{name: "dedicated gateways", nodes: twoGateways, paths: tenantPaths, steps: []tcpStep{
		{"a member is added", setMembers(0, 1, 2)},
		{"a member is removed", setMembers(1, 2)},
		{"a member is replaced", setMembers(0, 2)},
		{"a planned move", moveRouters("gw2")},
		{"the move back", moveRouters(gw1)},
		{"the gateway's death", unplugFirstGateway},
		{"its return", plugFirstGateway},
		{"a drain", drainSecondGateway},
	}},
	// No step unplugs a combined node, because its VMs would go too.
	{name: "combined nodes", nodes: combinedNodes, paths: tenantPaths, steps: []tcpStep{
		{"a member is replaced", setMembers(1, 2)},
		{"a planned move", moveRouters(w2)},
		{"a drain", drainSecondGateway},
		{"the uplink's failure", failUplink},
		{"its repair", repairUplink},
		{"the gateway role is removed", setGatewayRoleOfW2(false)},
		{"the role is added", setGatewayRoleOfW2(true)},
		{"the move back", moveRouters(w2)},
	}},
	{name: "external VLAN", nodes: lab.BareConfig{Gateways: 2, Workers: 2, ExternalVLAN: 100}, paths: tenantPaths, steps: []tcpStep{
		{"a member is replaced", setMembers(1, 2)},
		{"the gateway's death", unplugFirstGateway},
		{"its return", plugFirstGateway},
		{"the move back", moveRouters(gw1)},
	}},
	{name: "a thousand connections", nodes: twoGateways, paths: collidingPaths, steps: []tcpStep{{"the gateway's death", unplugFirstGateway}}},
	{name: "floods", nodes: oneGateway, paths: tenantPaths, steps: []tcpStep{
		{"SYNs to a load balancer", floodBalancer},
		{"ACKs to a SNAT address", floodSNATAddress},
	}},
	{name: "last release", nodes: oneGateway, released: true, paths: tenantPaths, steps: []tcpStep{{"the upgrade", upgradeServer}}},
}

// TCP survives these changes on either datapath, and behind routers of FLAT, VLAN and tunnel networks.
func TestWorkloadSurvivesWithoutAgents(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	// A check then waits about a minute. By the manual, the last of a thousand connections may take half of that.
	recovery := workload.Allowance{Gap: 22 * time.Second}
	for _, c := range tcpCases {
		t.Run(c.name, func(t *testing.T) {
			testenv.Separate(t)
			var options harness.Options
			if c.released {
				options.Binary = func() (string, error) { return released.Last(t), nil }
			}
			s := testsite.New(t, c.nodes, options)
			if c.nodes.ExternalVLAN != 0 {
				external := testbed.External
				external.Type = model.NetworkVLAN
				external.Segment = uint32(c.nodes.ExternalVLAN)
				s.Update("network", external.ID, external.Body())
			}
			tenants := []*balancedTenant{addBalancedTenant(s, testsite.Flat), addBalancedTenant(s, testsite.VLAN), addBalancedTenant(s, testsite.VXLAN)}
			moveRouters(s.GatewayNodes()[0])(s, tenants)
			traffic := s.StartWorkload(workload.Config{Checks: len(c.steps)}, c.paths(s, tenants)...)
			s.Settle()
			for _, step := range c.steps {
				step.do(s, tenants)
				// On a combined node, a router's move rewrites the megaflows of local VMs.
				for _, node := range s.Workers[:c.nodes.Combined] {
					s.NoError(s.Node(node).PurgeIfMegaflowsGoStale(s.Ctx))
				}
				began := time.Now()
				report := traffic.Check(recovery)
				if err := report.Err(); err != nil {
					t.Fatalf("after %s:\n%v", step.name, err)
				}
				t.Logf("after %s: %d connections respond within %.1f s", step.name, len(report), time.Since(began).Seconds())
			}
		})
	}
}

// balancedTenant has a load balancer with a floating IP in its first network, and a client in each network.
type balancedTenant struct {
	*testsite.Tenant
	layout            testsite.Layout
	vip, floatingIP   netip.Addr
	backends          []*testsite.Host // the possible members
	neighbour, routed *testsite.Host
}

func addBalancedTenant(s *testsite.Site, l testsite.Layout) *balancedTenant {
	t := &balancedTenant{Tenant: s.AddTenant("tenant", l), layout: l}
	for i, worker := range []string{w1, w2, w1} {
		t.backends = append(t.backends, s.AddVM("member", t.First, worker, 21+i))
	}
	t.neighbour = s.AddVM("client", t.First, w1, 11)
	t.routed = s.AddVM("client", t.Second, w2, 12)
	t.vip = t.First.Address(251)
	s.Add("loadbalancer", t.Name, t.balancerBody(0, 1))
	t.floatingIP, _ = s.AddFloatingIP("fip", t.Router, "", t.vip)
	return t
}

func (t *balancedTenant) balancerBody(backends ...int) testbed.Object {
	var members []netip.Addr
	for _, i := range backends {
		members = append(members, t.backends[i].Addr)
	}
	rule := testbed.Object{"protocol": "TCP", "portRangeMin": portBalanced, "portRangeMax": portBalanced}
	return testbed.Object{"name": t.Name, "networkId": t.First.ID, "vip": t.vip, "members": members, "rules": []testbed.Object{rule}}
}

// path has n connections of each of five kinds.
func (t *balancedTenant) path(name string, n int, client *testsite.Host, to netip.Addr, servers ...*testsite.Host) workload.Path {
	var namespaces []*netns.NS
	for _, h := range servers {
		namespaces = append(namespaces, h.NS)
	}
	kinds := []workload.Kind{workload.Echo, workload.Push, workload.Upload, workload.ClientFirst, workload.ServerFirst}
	return workload.Path{
		Name: fmt.Sprintf("%s, %s", name, t.layout), Client: client.NS, To: netip.AddrPortFrom(to, portBalanced), Servers: namespaces,
		Kinds: slices.Repeat(kinds, n), Interval: time.Second,
	}
}

// tenantPaths repeats the balanced connections, so that each member gets some.
func tenantPaths(s *testsite.Site, tenants []*balancedTenant) (paths []workload.Path) {
	for _, t := range tenants {
		paths = append(paths,
			t.path("SNAT", 1, t.routed, internet, s.Upstream),
			t.path("SNAT of a member", 1, t.backends[0], internet, s.Upstream),
			t.path("balancer from outside", 4, s.Upstream, t.floatingIP, t.backends...),
			t.path("balancer from its network", 4, t.neighbour, t.vip, t.backends...),
			t.path("balancer from another network", 4, t.routed, t.vip, t.backends...))
	}
	return paths
}

// collidingPaths lead from five VMs of one router to one port. Each VM shares ten source ports with the next, which SNAT must remap.
func collidingPaths(s *testsite.Site, tenants []*balancedTenant) (paths []workload.Path) {
	t := tenants[len(tenants)-1]
	for i, client := range append([]*testsite.Host{t.neighbour, t.routed}, t.backends...) {
		p := t.path("SNAT of "+client.Name, 40, client, internet, s.Upstream)
		p.FirstSourcePort = uint16(20000 + i*(len(p.Kinds)-10))
		paths = append(paths, p)
	}
	return paths
}

func setMembers(backends ...int) func(*testsite.Site, []*balancedTenant) {
	return func(s *testsite.Site, tenants []*balancedTenant) {
		for _, t := range tenants {
			s.Update("loadbalancer", t.Name, t.balancerBody(backends...))
		}
		s.Settle()
	}
}

func waitRoutersOn(s *testsite.Site, tenants []*balancedTenant, gateway string) {
	for _, t := range tenants {
		s.Eventually(t.Name+" on "+gateway, func() error {
			router, err := s.Router(s.Ctx, t.Name)
			if err == nil && router.Gateway != gateway {
				err = fmt.Errorf("it is on %q", router.Gateway)
			}
			return err
		})
	}
}

func moveRouters(gateway string) func(*testsite.Site, []*balancedTenant) {
	return func(s *testsite.Site, tenants []*balancedTenant) {
		for _, t := range tenants {
			// A gateway that has just returned takes no router until its links have been probed.
			s.Eventually(gateway+" is fit for "+t.Name, func() error {
				warnings := strings.Join(s.UpdateRouter(t.Tenant, testbed.Object{"gateway": gateway}), "\n")
				if strings.Contains(warnings, gateway+" has no effect") {
					return errors.New(warnings)
				}
				return nil
			})
		}
		waitRoutersOn(s, tenants, gateway)
		s.Settle()
	}
}

func drainSecondGateway(s *testsite.Site, tenants []*balancedTenant) {
	gateways := s.GatewayNodes()
	waitRoutersOn(s, tenants, gateways[1])
	for _, action := range []string{"drain", "undrain"} {
		s.Send(http.MethodPost, "/kvnet/v1/gateways/"+gateways[1]+"/"+action, nil)
		waitRoutersOn(s, tenants, gateways[0])
	}
	s.Settle()
}

func unplugFirstGateway(s *testsite.Site, tenants []*balancedTenant) {
	s.NoError(s.Node(gw1).Unplug(s.Ctx))
	waitRoutersOn(s, tenants, "gw2")
}

func plugFirstGateway(s *testsite.Site, _ []*balancedTenant) {
	s.NoError(s.Node(gw1).Plug(s.Ctx))
	s.WaitHealthy(s.Ctx)
	s.Settle()
}

func failUplink(s *testsite.Site, tenants []*balancedTenant) {
	s.NoError(s.Node(w1).NS.IP(s.Ctx, "link", "set", lab.IntfExternal, "down"))
	waitRoutersOn(s, tenants, w2)
	s.Settle()
}

func repairUplink(s *testsite.Site, _ []*balancedTenant) {
	s.NoError(s.Node(w1).NS.IP(s.Ctx, "link", "set", lab.IntfExternal, "up"))
	s.WaitHealthy(s.Ctx)
	s.Settle()
}

func setGatewayRoleOfW2(on bool) func(*testsite.Site, []*balancedTenant) {
	return func(s *testsite.Site, tenants []*balancedTenant) {
		s.SetCombined(s.Ctx, w2, on)
		waitRoutersOn(s, tenants, w1)
		s.Settle()
	}
}

func upgradeServer(s *testsite.Site, _ []*balancedTenant) {
	binary, err := server.Binary()
	s.NoError(err)
	s.NoError(s.Server.Stop())
	s.Server.Binary = binary
	s.NoError(s.Server.Start(s.Ctx))
	s.WaitHealthy(s.Ctx)
	s.Settle()
}
