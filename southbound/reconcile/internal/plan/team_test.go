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

// team has a routed network, a group that admits itself, and three load balancers over all its VMs. Its first VM has a floating IP.
func team(name string, number byte, vms, workers int) []model.Object {
	address := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}) }
	objects := []model.Object{
		&model.Network{
			Meta: stored, ID: name, Name: name, Type: model.NetworkVXLAN, SegmentID: fmt.Sprint(1000 + int(number)), CIDR: "10.1.0.0/22", GatewayIP: address(1),
			MTU: 1450, DedicatedBridge: new(false), Strict: true,
		},
		&model.NetworkStatus{ID: name, Life: 1, Zone: model.ZoneNetworks + uint16(number)},
		&model.SecurityGroup{Meta: stored, ID: name, Name: name, Rules: []model.SecurityGroupRule{{Direction: "ingress", RemoteGroupID: new(name)}}},
		&model.Router{
			Meta: stored, Name: name, EnableSNAT: true, MAC: model.MAC{0xfa, 5: number}, Internal: []string{name},
			External: &model.External{IPText: fmt.Sprint("172.16.1.", number), NetworkID: "ext"}, Peer: &model.PeerRouter{IP: nextHop},
		},
		&model.RouterStatus{Name: name, Life: 1, Gateway: "n0", PeerIP: nextHop, PeerMAC: model.MAC{0x52, 1}, Zone: uint16(number)},
		&model.FloatingIP{
			Meta: stored, ID: name, RouterName: name, NetworkName: name, FloatingIP: netip.AddrFrom4([4]byte{172, 16, 2, number}), FixedIP: address(10),
			VMName: new("vm0"),
		},
	}
	var members []netip.Addr
	for i := range vms {
		p := &model.Port{
			Meta: stored, VMName: fmt.Sprint("vm", i), MAC: model.MAC{2, number, 4: byte(i >> 8), 5: byte(i)}, NetworkID: name, IP: address(10 + i),
			DeviceID: device(0x10002 + i%workers), SecurityGroups: []string{name},
		}
		members = append(members, p.IP)
		binding := &model.PortStatus{MAC: p.MAC, Life: 1, NetworkID: name, Named: p.DeviceID, DeviceID: p.DeviceID, Interface: p.VMName, Bridge: "br-int"}
		objects = append(objects, p, binding)
	}
	for i := range 3 {
		l := &model.LoadBalancer{
			Meta: stored, Name: fmt.Sprint(name, i), NetworkID: name, VIP: address(1000 + i), Members: members, PreserveClientAddress: true,
			Rules: []model.LoadBalancerRule{{Protocol: "TCP", PortRangeMin: new(int32(80)), PortRangeMax: new(int32(80))}},
		}
		objects = append(objects, l, &model.LoadBalancerStatus{Name: l.Name, Life: 1, GroupID: flow.GroupIDMin + uint32(3*int(number)+i), Members: members})
	}
	for _, o := range objects {
		if w, ok := o.(interface{ WrittenBy() *model.Origin }); ok {
			w.WrittenBy().Namespace = name
		}
	}
	return objects
}

func written(o model.Object) state.Event { return state.Event{Kind: o.Kind(), Key: o.Key(), Object: o} }

func undo(before state.Snapshot, e state.Event) state.Event {
	return state.Event{Kind: e.Kind, Key: e.Key, Object: before.Get(e.Kind, e.Key)}
}

func failoverOf(db state.Snapshot, router string) state.Event {
	moved := *db.RouterStatus(router)
	moved.Gateway = "n1"
	return written(&moved)
}

// changesOfTeam delete or edit an object of the team with the name "team" and the number 1.
func changesOfTeam(db state.Snapshot) map[string]state.Event {
	detached := *db.Router("team")
	detached.Internal = nil
	renumbered := *db.Network("team")
	renumbered.SegmentID = "2000"
	named := *db.Network("team")
	named.DNSDomain = "internal"
	return map[string]state.Event{
		"router":   {Kind: model.KindRouter, Key: "team"},
		"detach":   written(&detached),
		"failover": failoverOf(db, "team"),
		"network":  {Kind: model.KindNetwork, Key: "team"},
		"segment":  written(&renumbered),
		"domain":   written(&named),
		"group":    {Kind: model.KindSecurityGroup, Key: "team"},
		"balancer": {Kind: model.KindLoadBalancer, Key: "team0"},
		"port":     {Kind: model.KindPort, Key: model.MAC{2, 1}.String()},
	}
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
	if err := db.Replace(1, append(fleet(100), team("team", 1, 500, 100)...)); err != nil {
		b.Fatal(err)
	}
	p := plannerOf(b, db, all.Handlers()...)
	snap := db.Snapshot()
	for name, event := range changesOfTeam(snap) {
		b.Run(name, func(b *testing.B) {
			var longest time.Duration
			for b.Loop() {
				for _, e := range []state.Event{event, undo(snap, event)} {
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
