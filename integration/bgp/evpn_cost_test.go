package bgp

import (
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"kvnet/integration/internal/peers"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

// pathCost is what the TCP connections of a path cost a worker.
type pathCost struct{ passes, conntrackCalls, upcalls int }

// usedByAll matches the megaflows that have ten packets or more.
var usedByAll = regexp.MustCompile(`packets:\d\d.*flags:`)

func (s *fabricSite) costOf(vm, server *testsite.Host) (c pathCost) {
	s.ExpectReach(vm, server)
	s.Settle()
	worker := s.Node(vm.Worker)
	connect := func(times int) (total peers.Cost) {
		for range times {
			_, err := probe.AskTCP(s.Within(testsite.Timeout), vm.NS, 0, netip.AddrPortFrom(server.Addr, testsite.TCPPort))
			s.NoError(err)
		}
		ovs.WaitForUpcalls()
		s.NoError(total.Add(s.Ctx, worker.Instance))
		return total
	}
	s.NoError(worker.PurgeMegaflows(s.Ctx))
	before, after := connect(20), connect(100)
	for _, megaflow := range before.Megaflows {
		if usedByAll.MatchString(megaflow) {
			c.passes++
			c.conntrackCalls += strings.Count(megaflow, "ct(")
		}
	}
	c.upcalls = after.Upcalls - before.Upcalls
	s.T.Logf("%s: %+v\n%s", server.Name, c, strings.Join(before.Megaflows, ""))
	return c
}

func TestAFabricCostsAWorkerNoMoreThanAnotherWorker(t *testing.T) {
	testenv.Need(t, testenv.KernelDatapath, testenv.VirtualClock)
	s := newFabricSite(t, lab.BareConfig{Gateways: 1, Workers: 2}, 0)
	red := s.addStretchedTenant("red", testsite.VXLANOnBrInt, redVNI)
	s.UpdateRouter(red, inVRF)
	vm := s.AddVM("vm", red.First, "w1", 11)
	for _, pair := range []struct{ inside, outside *testsite.Host }{
		{s.AddVM("near", red.First, "w2", 12), s.addLeafHost(redVNI, red.First, 201)},
		{s.AddVM("far", red.Second, "w2", 12), s.addRoutedHost(5)},
	} {
		const probes = 20 // of gateways and neighbours
		inside, outside := s.costOf(vm, pair.inside), s.costOf(vm, pair.outside)
		if outside.passes == 0 || outside.passes > inside.passes || outside.conntrackCalls > inside.conntrackCalls || outside.upcalls > probes {
			t.Errorf("%s costs %+v, and %s %+v", pair.outside.Name, outside, pair.inside.Name, inside)
		}
	}
}

func TestAMigrationLosesAtMostFivePingsOfAFabric(t *testing.T) {
	testenv.Need(t, testenv.KernelDatapath, testenv.VirtualClock)
	s := newFabricSite(t, lab.BareConfig{Gateways: 1, Workers: 2}, 0)
	red := s.addStretchedTenant("red", testsite.VXLANOnBrInt, redVNI)
	s.UpdateRouter(red, inVRF)
	mac, ip := s.NewMAC(), red.First.Address(11)
	vm, err := s.AddMobile(s.Ctx, lab.HostConfig{Name: "mobile", MAC: mac.String(), Address: ip.String() + "/24", Gateway: red.First.Address(1).String()})
	s.NoError(err)
	s.Add("port", mac.String(), testsite.PortBody("mobile", red.First, mac, ip))
	moveTo := func(worker string) {
		_, err := vm.Plug(s.Ctx, s.Node(worker), lab.BrInt)
		s.NoError(err)
		time.Sleep(2 * time.Second) // the hypervisor copies the memory
		s.NoError(vm.Run(s.Ctx, s.Node(worker)))
		time.Sleep(time.Second)
	}
	moveTo("w1")
	pings := map[string]*probe.Stream{}
	for _, h := range (hosts{s.addLeafHost(redVNI, red.First, 201), s.addRoutedHost(5)}) {
		s.Eventually(h.Name+" reaches the VM", func() error { return probe.Ping(s.Within(time.Second), h.NS, ip) })
		pings[h.Name], err = probe.StartPing(h.NS, ip, 10*time.Millisecond)
		s.NoError(err)
	}
	moveTo("w2")
	s.NoError(vm.Unplug(s.Ctx, s.Node("w1")))
	time.Sleep(time.Second)
	for name, ping := range pings {
		r := ping.Stop()
		if t.Logf("%s: %s", name, r); len(r.Lost) > 5 {
			t.Errorf("%s has lost too many pings", name)
		}
	}
}
