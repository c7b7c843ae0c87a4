package agents

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"

	"kvnet/model"
	"kvnet/model/state"
)

const (
	egressNodes = 160
	otherTeams  = 64
	vmsPerTeam  = 5
	lan         = "lan"
)

func workerName(i int) string { return fmt.Sprintf("w%03d", i) }

func bridgeOf(node, bridge int) model.DeviceID {
	return model.DeviceID(model.DPID(bridge<<16 + node).String())
}

// gatewayTo returns the i-th node, with one uplink. Its address is not adjacent to another node's.
func gatewayTo(uplink string, i int) *model.Node {
	ip := netip.AddrFrom4([4]byte{100, 1, byte(i / 100), byte(1 + i%100*2)})
	return &model.Node{
		Hostname: workerName(i), Type: model.NodeWorker, EnableGateway: true, ManagementIP: ip, DataIP: ip,
		IntegrationBridge: bridgeOf(i, 1), TunnelBridge: bridgeOf(i, 2),
		GatewayBridgeName: &uplink, PhysIntfs: []model.PhysicalIntf{{Network: uplink, Intf: uplink}},
	}
}

// team makes the objects of one namespace. Its VMs run on consecutive workers.
type team int

func (t team) name() string { return fmt.Sprint("team-", int(t)) }

func (t team) written() model.Written {
	return model.Written{Origin: model.Origin{Namespace: t.name()}}
}

func (t team) worker(vm int) int { return (int(t)*vmsPerTeam + vm) % egressNodes }

func (t team) workers() (names []string) {
	for vm := range vmsPerTeam {
		names = append(names, workerName(t.worker(vm)))
	}
	return names
}

func teamAddress(host int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(host)}) }

func (t team) network() *model.Network {
	return &model.Network{
		Written: t.written(), ID: t.name(), Name: t.name(), Type: model.NetworkVXLAN, SegmentID: fmt.Sprint(1000 + int(t)),
		CIDR: "10.0.0.0/24", GatewayIP: teamAddress(1), DNSDomain: "internal",
	}
}

func (t team) group() *model.SecurityGroup {
	id := t.name()
	return &model.SecurityGroup{Written: t.written(), ID: id, Name: id, Rules: []model.SecurityGroupRule{
		{ID: id, SecurityGroupID: id, Direction: "ingress", RemoteGroupID: &id},
	}}
}

// router has no external network if that is "".
func (t team) router(external string) *model.Router {
	r := &model.Router{Written: t.written(), Name: t.name(), MAC: model.MAC{0xfa, 5: byte(t)}, Internal: []string{t.name()}}
	if prefix := map[string]string{model.NodeEgress: "169.254.193.", lan: "172.16.1."}[external]; prefix != "" {
		r.EnableSNAT = true
		r.External = &model.External{NetworkID: external, IPText: fmt.Sprint(prefix, 1+int(t))}
	}
	return r
}

func (t team) vm(i int) *model.Port {
	return &model.Port{
		Written: t.written(), MAC: model.MAC{2, 4: byte(t), 5: byte(i)}, VMName: fmt.Sprint("vm", i), NetworkID: t.name(),
		IP: teamAddress(10 + i), DeviceID: bridgeOf(t.worker(i), 1), SecurityGroups: []string{t.name()},
	}
}

func (t team) floatingIP() *model.FloatingIP {
	return &model.FloatingIP{
		Written: t.written(), ID: t.name(), RouterName: t.name(), NetworkName: t.name(),
		FloatingIP: netip.AddrFrom4([4]byte{172, 16, 2, byte(t)}), FixedIP: t.vm(0).IP,
	}
}

func (t team) loadBalancer() *model.LoadBalancer {
	return &model.LoadBalancer{Written: t.written(), Name: t.name(), NetworkID: t.name(), VIP: teamAddress(200), Members: []netip.Addr{t.vm(0).IP}}
}

// withVMs returns a network, a group and VMs, followed by more.
func (t team) withVMs(more ...model.Object) []model.Object {
	objects := []model.Object{t.network(), t.group()}
	for i := range vmsPerTeam {
		objects = append(objects, t.vm(i))
	}
	return append(objects, more...)
}

// gatewaysOf returns the nodes that run the routers among some objects.
func (f *fleet) gatewaysOf(objects []model.Object) (nodes []string) {
	for _, o := range objects {
		if o.Kind() != model.KindRouter {
			continue
		}
		st := f.db.Snapshot().RouterStatus(o.Key())
		if st == nil || st.Gateway == "" || st.Zone == 0 {
			f.t.Fatalf("router %s does not run: %+v", o.Key(), st)
		}
		nodes = append(nodes, st.Gateway)
	}
	return nodes
}

// expectWoken checks which agents have received something since the last call, and how often.
func (f *fleet) expectWoken(change string, want []string, maxResponses int) {
	f.t.Helper()
	received := f.take()
	var sum traffic
	for _, each := range received {
		sum.responses += each.responses
		sum.bytes += each.bytes
	}
	f.t.Logf("%-45s %3d agents, %4d responses, %7d bytes", change, len(received), sum.responses, sum.bytes)
	want = slices.Compact(slices.Sorted(slices.Values(want)))
	if got := slices.Sorted(maps.Keys(received)); !slices.Equal(got, want) {
		f.t.Errorf("%s wakes %d agents, beginning with %s; want %s", change, len(got), got[:min(len(got), 10)], want)
	} else if sum.responses > maxResponses {
		f.t.Errorf("%s takes %d responses, want at most %d", change, sum.responses, maxResponses)
	}
}

// With -v it prints the responses and bytes of each change.
func TestATeamsChangeWakesOnlyTheAgentsThatItConcerns(t *testing.T) {
	t.Parallel()
	objects := []model.Object{
		&model.Network{ID: lan, Type: model.NetworkFLAT, PhysicalNetwork: lan, CIDR: "172.16.0.0/16"},
		&model.Network{
			ID: model.NodeEgress, Type: model.NetworkFLAT, PhysicalNetwork: model.NodeEgress,
			CIDR: "169.254.192.0/18", GatewayIP: netip.MustParseAddr("169.254.192.1"),
		},
		gatewayTo(lan, egressNodes), gatewayTo(lan, egressNodes+1),
	}
	lanGateways := []string{workerName(egressNodes), workerName(egressNodes + 1)}
	for i := range egressNodes {
		objects = append(objects, gatewayTo(model.NodeEgress, i))
	}
	for other := range team(otherTeams) {
		objects = append(objects, other.withVMs(other.router(model.NodeEgress))...)
	}
	const fresh, running, routed = team(otherTeams), team(otherTeams + 1), team(otherTeams + 2)
	objects = slices.Concat(objects, running.withVMs(), routed.withVMs(routed.router(lan)))
	logging := fresh.withVMs(fresh.router(model.NodeEgress))
	logging[1].(*model.SecurityGroup).Log = model.LogAll
	type list = []model.Object
	changes := []struct {
		what    string
		objects list
		// concerns has the nodes other than the gateway of a router among the objects.
		concerns           []string
		creation, deletion int // responses
	}{
		{"a Network", list{fresh.network()}, nil, 0, 0},
		{"a SecurityGroup", list{fresh.group()}, nil, 0, 0},
		{"a Router without VMs", list{fresh.router(model.NodeEgress)}, nil, 1, 2},
		{"a Router on the node egress", list{running.router(model.NodeEgress)}, running.workers(), 6, 7},
		{"a Router on a LAN", list{running.router(lan)}, append(running.workers(), lanGateways...), 7, 8},
		{"a Router without an external network", list{running.router("")}, append(running.workers(), lanGateways...), 8, 9},
		{"a VM on another worker", list{routed.vm(vmsPerTeam)}, append(routed.workers(), workerName(routed.worker(vmsPerTeam))), 7, 7},
		{"a FloatingIP", list{routed.floatingIP()}, nil, 0, 0},
		{"a load balancer", list{routed.loadBalancer()}, routed.workers(), 5, 5},
		{"a team", fresh.withVMs(fresh.router(model.NodeEgress), fresh.loadBalancer()), fresh.workers(), 31, 32},
		{"a team with a connection log", logging, fresh.workers(), 27, 28},
	}
	synctest.Test(t, func(t *testing.T) {
		f := startFleet(t, objects)
		for _, c := range changes {
			for _, o := range c.objects {
				f.write(state.Event{Kind: o.Kind(), Key: o.Key(), Object: o})
			}
			concerned := append(f.gatewaysOf(c.objects), c.concerns...)
			f.expectWoken("creating "+c.what, concerned, c.creation)
			for _, o := range slices.Backward(c.objects) {
				f.write(state.Event{Kind: o.Kind(), Key: o.Key()})
			}
			f.expectWoken("deleting "+c.what, concerned, c.deletion)
		}
	})
}
