package plan

import (
	"fmt"
	"net/netip"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

var (
	stored  = model.Meta{Created: 1, Modified: 1}
	nextHop = netip.MustParseAddr("172.16.0.1")
)

func device(n int) model.DeviceID { return model.DeviceID(model.DPID(n).String()) }

// fleet has the gateways n0 and n1, and some workers.
func fleet(workers int) []model.Object {
	objects := []model.Object{
		&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true},
		&model.Network{Meta: stored, ID: "ext", Name: "ext", Type: model.NetworkFLAT, CIDR: "172.16.0.0/16", GatewayIP: nextHop},
	}
	for i := range 2 + workers {
		n := &model.Node{
			Meta: stored, Hostname: fmt.Sprint("n", i), Type: model.NodeWorker, DataIP: netip.AddrFrom4([4]byte{10, 200, 1, byte(i)}),
			IntegrationBridge: device(0x10000 + i), TunnelBridge: device(0x20000 + i),
		}
		if i < 2 {
			n.Type = model.NodeGateway
			n.GatewayBridgeName = new("external")
		}
		mac := model.MAC{0xfe, 4: 1, 5: byte(i)}
		objects = append(objects, n, &model.NodeStatus{Hostname: n.Hostname, Life: 1, InterfacesKnown: true, PluginInterfaces: true, ExternalMAC: mac})
	}
	return objects
}

// team has a routed network, a group that admits itself, and three load balancers over all its VMs.
func team(vms, workers int) []model.Object {
	const name = "team"
	address := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}) }
	objects := []model.Object{
		&model.Network{
			Meta: stored, ID: name, Name: name, Type: model.NetworkVXLAN, SegmentID: "1000", CIDR: "10.1.0.0/22", GatewayIP: address(1),
			MTU: 1450, DedicatedBridge: new(false), Strict: true,
		},
		&model.NetworkStatus{ID: name, Life: 1, Zone: model.ZoneNetworks + 1},
		&model.SecurityGroup{Meta: stored, ID: name, Name: name, Rules: []model.SecurityGroupRule{{Direction: "ingress", RemoteGroupID: new(name)}}},
		&model.Router{
			Meta: stored, Name: name, EnableSNAT: true, MAC: model.MAC{0xfa, 5: 1}, Internal: []string{name},
			External: &model.External{IPText: "172.16.1.1", NetworkID: "ext"}, Peer: &model.PeerRouter{IP: nextHop},
		},
		&model.RouterStatus{Name: name, Life: 1, Gateway: "n0", PeerIP: nextHop, PeerMAC: model.MAC{0x52, 1}, Zone: 1},
	}
	var members []netip.Addr
	for i := range vms {
		p := &model.Port{
			Meta: stored, VMName: fmt.Sprint("vm", i), MAC: model.MAC{2, 4: byte(i >> 8), 5: byte(i)}, NetworkID: name, IP: address(10 + i),
			DeviceID: device(0x10002 + i%workers), SecurityGroups: []string{name},
		}
		members = append(members, p.IP)
		binding := &model.PortStatus{MAC: p.MAC, Life: 1, NetworkID: name, Named: p.DeviceID, DeviceID: p.DeviceID, Interface: p.VMName, Bridge: "br-int"}
		objects = append(objects, p, binding)
	}
	for i := range 3 {
		l := &model.LoadBalancer{
			Meta: stored, Name: fmt.Sprint("lb", i), NetworkID: name, VIP: address(1000 + i), Members: members, PreserveClientAddress: true,
			Rules: []model.LoadBalancerRule{{Protocol: "TCP", PortRangeMin: new(int32(80)), PortRangeMax: new(int32(80))}},
		}
		objects = append(objects, l, &model.LoadBalancerStatus{Name: l.Name, Life: 1, GroupID: flow.GroupIDMin + uint32(i), Members: members})
	}
	return objects
}

// threadCPU returns the CPU time of a function.
func threadCPU(f func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, after unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before) // Linux always has this clock
	f()
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after)
	return time.Duration(after.Nano() - before.Nano())
}

// BenchmarkLongestStep measures how long a failover can wait for the planner. A team with 500 VMs on 100 workers
// deletes or edits an object, and then restores it.
func BenchmarkLongestStep(b *testing.B) {
	db := state.New()
	if err := db.Replace(1, append(fleet(100), team(500, 100)...)); err != nil {
		b.Fatal(err)
	}
	p := plannerOf(b, db, all.Handlers()...)
	snap := db.Snapshot()
	detached := *snap.Router("team")
	detached.Internal = nil
	moved := *snap.RouterStatus("team")
	moved.Gateway = "n1"
	renumbered := *snap.Network("team")
	renumbered.SegmentID = "2000"
	for _, event := range []state.Event{
		{Kind: model.KindRouter, Key: "team"},
		{Kind: model.KindRouter, Key: "team", Object: &detached},
		{Kind: model.KindRouterStatus, Key: "team", Object: &moved},
		{Kind: model.KindNetwork, Key: "team"},
		{Kind: model.KindNetwork, Key: "team", Object: &renumbered},
		{Kind: model.KindSecurityGroup, Key: "team"},
		{Kind: model.KindLoadBalancer, Key: "lb0"},
		{Kind: model.KindPort, Key: model.MAC{2}.String()},
	} {
		b.Run(fmt.Sprintf("%s/deleted=%t", event.Kind, event.Object == nil), func(b *testing.B) {
			var longest time.Duration
			for b.Loop() {
				for _, e := range []state.Event{event, {Kind: event.Kind, Key: event.Key, Object: snap.Get(event.Kind, event.Key)}} {
					longest = max(longest, threadCPU(func() { p.apply(e) }))
					for p.Busy() {
						longest = max(longest, threadCPU(func() { p.Step() }))
					}
				}
			}
			b.ReportMetric(1000*longest.Seconds(), "ms/longest-step")
		})
	}
}
