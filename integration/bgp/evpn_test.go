package bgp

import (
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/routing"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/northbound/api"
)

type hosts = []*testsite.Host

func TestVMsReachAFabric(t *testing.T) {
	testenv.Repeat(t, testenv.KernelDatapath)
	t.Parallel()
	s := newFabricSite(t, lab.BareConfig{Workers: 2, Combined: 1}, 0)
	run := func(family string) {
		s.run(family+", bridged", true, bridgedHosts)
		s.run(family+", routed", true, routedHosts)
		s.run(family+", a machine moves", !s.IPv6, aMachineMoves)
		s.run(family+", the fabric's gateway", !s.IPv6, theFabricsGateway)
	}
	run("IPv4")
	s.run("diagnosis", true, diagnosis)
	s.run("conflicts", true, conflictingVNIs)
	s.UseIPv6()
	run("IPv6")
}

func (s *fabricSite) toAll(from *testsite.Host) testsite.Sender {
	if s.IPv6 {
		return from.UDPTo(testsite.AllNodes)
	}
	return from.UDPTo(testsite.Broadcast)
}

func bridgedHosts(s *fabricSite) {
	red, blue := s.addStretchedTenant("red", testsite.VXLANOnBrInt, redVNI), s.addStretchedTenant("blue", testsite.VXLAN, blueVNI)
	near, far := s.AddVM("near", red.First, "w1", 11), s.AddVM("far", red.First, "w2", 12)
	closed := s.AddVM("closed", red.First, "w2", 13, testsite.InGroups(testsite.EgressOnly))
	twin := s.AddVM("twin", blue.First, "w2", 11)
	metal, blueMetal := s.addLeafHost(redVNI, red.First, 201), s.addLeafHost(blueVNI, blue.First, 201)

	s.ExpectReach(near, metal)
	s.ExpectReach(metal, far)
	s.ExpectReach(blueMetal, twin)
	s.ExpectReach(twin, blueMetal)
	s.ExpectReach(closed, metal)
	s.ExpectNoConnection(metal, closed.Addr)
	s.ExpectDelivery("a VM's broadcast", s.toAll(near), hosts{far, metal}, hosts{twin, blueMetal})
	s.ExpectDelivery("a host's broadcast", s.toAll(metal), hosts{near, far}, hosts{twin, blueMetal, closed})

	s.waitRoute(redVNI, metal.MAC, api.EVPNRouteLearned)
	silent := s.addLeafHost(redVNI, red.First, 202, testsite.Unconfigured)
	s.ExpectDelivery("a frame for a silent host", near.UDPTo(silent.Endpoint()), hosts{silent}, hosts{far, blueMetal})
	s.Settle()
	s.ExpectDelivery("a frame for a learned host", far.UDPTo(metal.Endpoint()), hosts{metal}, hosts{near, silent, blueMetal})

	delete(red.First.Body, "evpn")
	s.updateNetwork(red.First)
	s.waitRoute(redVNI, routing.VTEP, "")
	s.Settle()
	s.ExpectDelivery("a VM's broadcast without evpn", s.toAll(near), hosts{far}, hosts{metal})
	s.ExpectDrop("a host's frame without evpn", metal.UDPTo(far.Endpoint()), far)
	s.ExpectReach(twin, blueMetal)
}

func routedHosts(s *fabricSite) {
	red, blue := s.addStretchedTenant("red", testsite.VXLAN, redVNI), s.AddTenant("blue", testsite.VXLANOnBrInt)
	first, second := s.AddVM("first", red.First, "w1", 11), s.AddVM("second", red.Second, "w2", 12)
	twin := s.AddVM("twin", blue.Second, "w2", 12)
	office := s.addRoutedHost(5)
	s.UpdateRouter(red, inVRF)

	for _, vm := range (hosts{first, second}) {
		s.ExpectReach(vm, office)
		s.ExpectReach(office, vm)
	}
	s.ExpectDelivery("a packet from the VRF", office.UDPTo(viaLeaf(second.Addr)), hosts{second}, hosts{twin})
	s.ExpectDrop("another tenant's packet", twin.UDPTo(testsite.Endpoint{MAC: blue.MAC, IP: office.Addr}), office)

	unrouted := netip.MustParseAddr("10.77.9.9")
	if s.IPv6 {
		unrouted = testsite.IPv6Of(unrouted)
	}
	s.ExpectDrop("a packet without a route in the VRF", second.UDPTo(testsite.Endpoint{MAC: red.MAC, IP: unrouted}), s.Upstream, office)

	narrowed := maps.Clone(inVRF["evpn"].(testbed.Object))
	narrowed["routedPrefixes"] = []string{red.First.Prefix()}
	s.UpdateRouter(red, testbed.Object{"evpn": narrowed})
	s.Settle()
	s.ExpectDrop("a packet from outside routedPrefixes", second.UDPTo(testsite.Endpoint{MAC: red.MAC, IP: office.Addr}), office)
	s.ExpectNoConnection(office, second.Addr)
	s.ExpectReach(first, office) // in IPv6, the leaf has lost the worker's last route of the other family
}

// viaLeaf returns the destination of a routed host's packet.
func viaLeaf(to netip.Addr) testsite.Endpoint {
	return testsite.Endpoint{MAC: routing.VRFGatewayMAC, IP: to}
}

// An imported VM's port exists while the original runs, and takes over with the guest's first frame.
func aMachineMoves(s *fabricSite) {
	red := s.addStretchedTenant("red", testsite.VXLANOnBrInt, redVNI)
	client, metal := s.AddVM("client", red.First, "w1", 11), s.addLeafHost(redVNI, red.First, 201)
	original := s.addLeafHost(redVNI, red.First, 20)
	s.ExpectReach(client, original)
	s.waitRoute(redVNI, original.MAC, api.EVPNRouteLearned)

	imported := s.AddVM("import", red.First, "w2", 20, testsite.WithMAC(original.MAC), testsite.Unconfigured)
	s.Settle()
	s.ExpectDelivery("a frame beside an idle interface", client.UDPTo(original.Endpoint()), hosts{original}, nil)
	s.ExpectReach(original, client)
	s.expectOutput("describe port "+original.MAC.String(), "is behind VTEP 10.1.0.1")

	s.unplugFromLeaf(original)
	imported.Addr = original.Addr
	s.ExpectDelivery("the guest's first frames", imported.UDPTo(client.Endpoint()), hosts{client}, nil)
	s.waitRoute(redVNI, original.MAC, api.EVPNRouteLocal)
	for _, from := range (hosts{client, metal}) {
		s.ExpectDelivery("a frame of "+from.Name+" after the move", from.UDPTo(original.Endpoint()), hosts{imported}, nil)
	}

	rival := s.addLeafHost(redVNI, red.First, 20, testsite.WithMAC(original.MAC))
	s.Eventually("kvnet check names the rival", func() error { // the leaf may get the VM's route only after its first frame
		s.ExpectDrop("a rival's frame", rival.UDPTo(client.Endpoint()), client)
		out, _ := s.Client(s.Server, "check").CombinedOutput()
		return testsite.Contains(string(out), fmt.Sprintf("VTEP 10.1.0.1 announces the MAC %s too", original.MAC))
	})
	s.ExpectDelivery("a frame for the running VM", client.UDPTo(original.Endpoint()), hosts{imported}, hosts{rival})

	s.Unplug(imported)
	s.ExpectReach(client, rival)
}

// Without a router, the fabric is the gateway, although the network has a stand-in for its names.
func theFabricsGateway(s *fabricSite) {
	n := s.AddNetwork("red", testsite.VXLANOnBrInt, testsite.FirstSubnet, inVNI(redVNI), testbed.Object{"dnsDomain": "internal"})
	gateway := s.addLeafHost(redVNI, n, 1)
	behind := testsite.InternetIP6
	if !s.IPv6 {
		behind = netip.MustParseAddr(lab.InternetIP)
	}
	s.AddBehind(gateway, behind)
	s.waitRoute(redVNI, routing.VTEP, api.EVPNRouteLearned)
	vm := s.AddVM("vm", n, "w2", 11)
	s.Eventually("the leaf knows the VM", func() error { // or the guest hears only the stand-in, until it asks again
		entries, err := s.leaf.Command(s.Ctx, "bridge", "fdb", "show").Output()
		s.NoError(err)
		return testsite.Contains(string(entries), vm.MAC.String())
	})
	s.Settle()
	s.ExpectConnection(vm, behind, gateway, vm.Addr)
}

func diagnosis(s *fabricSite) {
	red := s.addStretchedTenant("red", testsite.VXLANOnBrInt, redVNI)
	s.UpdateRouter(red, inVRF)
	vm, metal, office := s.AddVM("vm", red.First, "w2", 11), s.addLeafHost(redVNI, red.First, 10), s.addRoutedHost(5)
	s.ExpectReach(vm, metal)
	s.ExpectReach(vm, office)
	s.leaf.Snoop(s.Ctx, redVNI, metal.MAC.String(), metal.Addr)

	s.expectOutput("get evpn-routes", fmt.Sprint("10100 MAC ", metal.MAC, " 10.10.0.10 10.1.0.1 0 Learned"), fmt.Sprint(vm.MAC, " 10.10.0.11 10.0.0.12 0 Local"))
	s.expectOutput("describe network "+red.First.ID, "VNI: 10100", "VTEPs: 10.1.0.1")
	s.expectOutput("describe router "+red.Name, "VNI: 15000", "VTEPs: 10.1.0.1")
	s.expectOutput(fmt.Sprint("trace --from ", vm.Name, " --to ", metal.Addr, " --tcp 22"), "VTEP 10.1.0.1", "10100")
	s.expectOutput(fmt.Sprint("trace --from ", vm.Name, " --to ", office.Addr, " --tcp 22"), "VTEP 10.1.0.1", "15000")
	s.expectOutput(fmt.Sprint("trace --from ", metal.Addr, " --to ", vm.Name, " --tcp 22"), "behind VTEP 10.1.0.1", "arrives at VM "+vm.Name)

	s.expectOutput(fmt.Sprint("trace --live --from ", metal.Addr, " --to ", vm.Name), "a live trace from the VM tests both directions")
	s.expectOutput("trace --from 10.77.9.9 --to "+vm.Name, "no peer has announced a route to it")
	s.AddVM("twin", s.AddNetwork("twin", testsite.VXLAN, testsite.FirstSubnet), "w1", 11)
	s.expectOutput(fmt.Sprint("trace --from ", metal.Addr, " --to ", vm.Addr), "matches 2 ports")
	s.expectOutput("get evpn-routes -o wide --network "+red.First.ID, "Learned "+red.First.ID+" <none>")
	s.expectOutput("get addresses --network "+red.First.ID, "10.10.0.10 false behind-vtep/10.1.0.1")
	mac := s.NewMAC()
	s.ExpectWarning("a port with the host's address", s.Add("port", mac.String(), testsite.PortBody("new", red.First, mac, metal.Addr)), "behind VTEP 10.1.0.1")
	s.Delete("port", mac.String())

	var topology api.Topology
	s.NoError(s.Read(s.Ctx, "/kvnet/v1/topology?router="+red.Name, &topology))
	for _, want := range []api.VertexEVPN{{VNI: redVNI, VTEPs: 1}, {VNI: routing.RoutedVNI, VTEPs: 1}} {
		if !slices.ContainsFunc(topology.Vertices, func(v api.Vertex) bool { return v.EVPN != nil && *v.EVPN == want }) {
			s.T.Errorf("no vertex of the topology has %+v", want)
		}
	}

	red.First.Body["ipPool"] = testbed.Object{"start": metal.Addr, "end": vm.Addr}
	s.updateNetwork(red.First)
	port := testbed.Object{"vmName": "new", "networkId": red.First.ID, "macAddress": s.NewMAC().String(), "ipAddress": "auto"}
	if r := s.Request(http.MethodPost, server.NetworkingPath+"/port?allocate=true", port); r.Status != http.StatusConflict {
		s.T.Errorf("a port in a pool whose only free address is the host's: %d %s", r.Status, r.Body)
	}

	wrongTarget := testbed.Object{"evpn": testbed.Object{"vni": blueVNI, "routeTargets": []string{"1:1"}}}
	s.AddNetwork("blue", testsite.VXLAN, testsite.FirstSubnet, wrongTarget)
	s.expectOutput("check", "imports none of its route targets, which are 64500:10200", "no VTEP outside the cluster has announced VNI 10200")
}

func conflictingVNIs(s *fabricSite) {
	red := s.addStretchedTenant("red", testsite.VXLAN, redVNI)
	other := s.AddNetwork("other", testsite.VXLAN, testsite.FirstSubnet)
	for name, fields := range map[string]testbed.Object{
		"another network's VNI":        inVNI(redVNI),
		"another network's segment id": inVNI(red.First.Segment),
		"a VNI as its segment id":      {"segmentId": fmt.Sprint(redVNI)},
	} {
		body := maps.Clone(other.Body)
		maps.Copy(body, fields)
		if r := s.Request(http.MethodPut, server.ObjectPath("network", other.ID), body); r.Status != http.StatusConflict || testsite.Contains(r.Body, red.First.ID) != nil {
			s.T.Errorf("a network with %s: %d %s", name, r.Status, r.Body)
		}
	}
	for _, vni := range []int{0, -1, 1 << 23} {
		body := maps.Clone(other.Body)
		maps.Copy(body, inVNI(vni))
		s.NoError(testsite.Contains(s.Request(http.MethodPut, server.ObjectPath("network", other.ID), body).Body, fmt.Sprint("evpn.vni ", vni, " is not from 1")))
	}
	router := red.Body()
	router["evpn"] = testbed.Object{"vni": redVNI, "cidrs": routing.VRFCIDRs}
	if r := s.Request(http.MethodPut, server.ObjectPath("router", red.Name), router); r.Status != http.StatusConflict {
		s.T.Errorf("a router with a network's VNI: %d %s", r.Status, r.Body)
	}
}

func TestLearnedRoutesOutlastTheLeaderAndThePeer(t *testing.T) {
	harness.Long(t)
	testenv.Alone(t) // it counts lost pings
	s := newFabricSite(t, lab.BareConfig{Gateways: 1, Workers: 2}, 3)
	red := s.addStretchedTenant("red", testsite.VXLANOnBrInt, redVNI)
	s.UpdateRouter(red, inVRF)
	vm, metal, office := s.AddVM("vm", red.First, "w2", 11), s.addLeafHost(redVNI, red.First, 201), s.addRoutedHost(5)
	s.ExpectReach(vm, metal)
	s.ExpectReach(vm, office)
	s.waitForSessions()
	s.waitRoute(redVNI, metal.MAC, api.EVPNRouteLearned)
	s.Settle()
	if out, _ := s.Client(s.Server, "check").CombinedOutput(); strings.Contains(string(out), "[bgp]") {
		t.Errorf("three servers are warned of their peer:\n%s", out)
	}

	leader := s.WaitLeader()
	s.withoutLoss("the leader's death", vm, hosts{metal, office}, func() {
		s.NoError(leader.Kill())
		s.WaitLeader()
		s.NoError(leader.Start(s.Ctx))
		s.waitForSessions()
		s.Settle()
	})

	s.NoError(s.leaf.Command(s.Ctx, "nft", "table ip closed { chain in { type filter hook input priority 0; tcp dport 179 reject with tcp reset; }; }").Run())
	s.leaf.Restart()
	s.waitRoute(redVNI, metal.MAC, api.EVPNRouteKept)
	s.ExpectDelivery("a frame by a kept route", vm.UDPTo(metal.Endpoint()), hosts{metal}, nil)

	s.NoError(s.leaf.IP(s.Ctx, "link", "set", "office", "down"))
	s.NoError(s.leaf.Command(s.Ctx, "nft", "delete table ip closed").Run())
	s.waitRoute(routing.RoutedVNI, routing.VRFGateways[0].Masked(), "")
	s.ExpectReach(vm, metal)
}
