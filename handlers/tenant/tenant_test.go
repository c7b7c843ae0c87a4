package tenant_test

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/tenant"
	"kvnet/model"
)

// The tenant bridges of net1 (segment 1000) on w1 and w2.
const (
	w1Net1 = "2b0e3cf6"
	w2Net1 = "2b0e3cf7"

	vmA = "fa:16:3e:00:00:11" // on w1
	vmB = "fa:16:3e:00:00:12" // on w2
)

// bridge are the rules of net1's bridge on a worker, and Ten-I.
func bridge(dpid, tunnel string) string {
	rules := `table=0,priority=0,actions=goto_table:5
		table=5,priority=0,actions=goto_table:30
		table=5,priority=42000,udp,tp_src=68,tp_dst=67,actions=CONTROLLER:65535
		table=30,priority=0,actions=goto_table:35
		table=30,priority=40000,arp,actions=goto_table:80
		table=35,priority=0,actions=goto_table:80
		table=35,priority=19000,ip,in_port="i-to-t-0003e8",actions=goto_table:44
		table=35,priority=18000,ip,actions=goto_table:40
		table=40,priority=0,actions=goto_table:43
		table=43,priority=30000,ip,actions=output:"i-to-t-0003e8"
		table=43,priority=31000,ip,nw_dst=224.0.0.0/4,actions=goto_table:44
		table=43,priority=31000,ip,dl_dst=ff:ff:ff:ff:ff:ff,actions=goto_table:44
		table=44,priority=0,actions=goto_table:80
		table=80,priority=30000,actions=NORMAL
		table=80,priority=30001,in_port="i-to-t-0003e8",actions=FLOOD`
	var b strings.Builder
	for line := range strings.Lines(rules) {
		fmt.Fprintf(&b, "%s %s\n", dpid, strings.TrimSpace(line))
	}
	fmt.Fprintf(&b, "%s table=0,priority=31000,tun_id=0x3e8,in_port=\"vxlan\",actions=output:\"t-to-i-0003e8\"\n", tunnel)
	return b.String()
}

// local are the rules for a VM on the bridge that it is on.
func local(dpid, mac string) string {
	return fmt.Sprintf(`
		%[1]s table=43,priority=31000,ip,dl_dst=%[2]s,actions=goto_table:44
		%[1]s table=35,priority=19001,ip,in_port="i-to-t-0003e8",dl_dst=%[2]s,actions=load:0xffff->NXM_OF_IN_PORT[],goto_table:44`, dpid, mac)
}

// remote are Ten-E4 and Ten-EA on a br-tun.
func remote(tunnel, ip, data string) string {
	return fmt.Sprintf(`
		%[1]s table=0,priority=31000,ip,in_port="t-to-i-0003e8",nw_dst=%[2]s,actions=set_field:0x3e8->tun_id,set_field:%[3]s->tun_dst,output:"vxlan"
		%[1]s table=0,priority=31000,arp,in_port="t-to-i-0003e8",arp_tpa=%[2]s,actions=set_field:0x3e8->tun_id,set_field:%[3]s->tun_dst,output:"vxlan"`, tunnel, ip, data)
}

func TestEachWorkerHasABridgeForEachTunnelNetwork(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.Want("net1", "tenant/network/net1", bridge(w1Net1, "d1")+bridge(w2Net1, "d2"))
	l.Want("not for a FLAT network", "tenant/network/flat1", "")
	l.Put(handlertest.Node(model.NodeWorker, "w3", 3), handlertest.Node(model.NodeMaster, "m1", 4))
	l.Has("another worker", "d3 table=0,priority=31000,tun_id=0x3e8,")
	l.HasNot("a master", "d4 ")
	l.Put(handlertest.Node(model.NodeOther, "w3", 3))
	l.Has("a worker that is being drained still runs VMs", "d3 table=0,priority=31000,tun_id=0x3e8,")
	l.Delete(model.KindNetwork, "net1")
	l.Want("a network that is gone", "tenant/network/net1", "")
}

func TestVMsReachEachOtherWhereverTheyRun(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.Want("on w1", "tenant/port/"+vmA, local(w1Net1, vmA)+remote("d2", "10.10.0.11", "10.0.0.1"))
	l.Want("on w2", "tenant/port/"+vmB, local(w2Net1, vmB)+remote("d1", "10.10.0.12", "10.0.0.2"))
	l.Want("FLAT networks need nothing", "tenant/port/fa:16:3e:00:00:31", "")
}

// ONOS writes a rule for each VM on each worker.
func TestOnlyWorkersWithAPortOfTheNetworkKnowWhereItsVMsAre(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.Put(handlertest.Node(model.NodeWorker, "w3", 3))
	l.HasNot("no port on w3", `d3 table=0,priority=31000,ip`)
	l.Put(handlertest.Port(0x13, "net1", "10.10.0.13", "c3"))
	l.Want("the first port comes", "tenant/port/"+vmA, local(w1Net1, vmA)+remote("d2", "10.10.0.11", "10.0.0.1")+remote("d3", "10.10.0.11", "10.0.0.1"))
	l.Delete(model.KindPort, "fa:16:3e:00:00:13")
	l.HasNot("the last port goes", `d3 table=0,priority=31000,ip`)
}

func TestT2AWorkerThatComesLateReachesAllVMs(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.Put(handlertest.Port(0x13, "net1", "10.10.0.13", "c3"))
	l.Want("its worker isn't written yet", "tenant/port/fa:16:3e:00:00:13", "waits for worker with integration bridge of:00000000000000c3")
	l.Put(handlertest.Node(model.NodeWorker, "w3", 3))
	for _, rules := range []string{
		remote("d3", "10.10.0.11", "10.0.0.1"), remote("d3", "10.10.0.12", "10.0.0.2"), remote("d1", "10.10.0.13", "10.0.0.3"), remote("d2", "10.10.0.13", "10.0.0.3"),
	} {
		for line := range strings.Lines(strings.TrimSpace(rules)) {
			l.Has("both ways", strings.TrimSpace(line))
		}
	}
}

func TestT3RulesFollowAVMThatMoves(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.Put(handlertest.Port(0x13, "net1", "10.10.0.13", "c2"))
	l.Put(handlertest.Port(0x12, "net1", "10.10.0.12", "c1"))
	l.Want("to w1", "tenant/port/"+vmB, local(w1Net1, vmB)+remote("d2", "10.10.0.12", "10.0.0.1"))
	l.Put(handlertest.Port(0x12, "net1", "10.10.0.12", "c2"))
	l.Want("and back", "tenant/port/"+vmB, local(w2Net1, vmB)+remote("d1", "10.10.0.12", "10.0.0.2"))
}

func TestAVMThatMovesIsReachedInBothPlaces(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.Put(handlertest.Node(model.NodeWorker, "w3", 3), handlertest.Port(0x13, "net1", "10.10.0.13", "c3"))
	p := l.DB.Snapshot().PortByKey(vmA)
	l.Put(&model.PortStatus{MAC: p.MAC, Life: p.Created, NetworkID: p.NetworkID, DeviceID: p.DeviceID, Targets: []model.Plug{{DeviceID: "of:00000000000000c2", Interface: "tap2"}}})
	both := strings.ReplaceAll(remote("d3", "10.10.0.11", "10.0.0.1"), `output:"vxlan"`, `output:"vxlan",set_field:10.0.0.2->tun_dst,output:"vxlan"`)
	neighbours := strings.NewReplacer("actions=goto_table:44", `actions=output:"i-to-t-0003e8",goto_table:44`).Replace(local(w1Net1, vmA) + local(w2Net1, vmA))
	l.Want("from each worker to the other places", "tenant/port/"+vmA, neighbours+both+remote("d1", "10.10.0.11", "10.0.0.2")+remote("d2", "10.10.0.11", "10.0.0.1"))
}

func TestT4AWorkerWithoutDataAddressKeepsNobodyElseBack(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	w1 := handlertest.Node(model.NodeWorker, "w1", 1)
	w1.DataIP = w1.ManagementIP
	l.Put(w1)
	l.Want("its VMs", "tenant/port/"+vmA, local(w1Net1, vmA)+"\nwaits for IPv4 data address of node w1")
	l.Want("those of others", "tenant/port/"+vmB, local(w2Net1, vmB)+remote("d1", "10.10.0.12", "10.0.0.2"))
}

// A bridge is named after its segment id, so two networks can't share one.
func TestOfTwoNetworksWithOneSegmentIDTheOlderHasIt(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	before := l.Lines("")
	l.Put(handlertest.Network(model.NetworkGENEVE, "a-later-one", "1000", "10.30.0.0/24"))
	l.Put(handlertest.Port(0x41, "a-later-one", "10.30.0.41", "c1"))
	l.Want("the later one", "tenant/network/a-later-one", "waits for network net1 to lose segment id 1000, which network a-later-one has too")
	if after := l.Lines(""); len(after) != len(before)+1 {
		t.Errorf("%d lines, want %d and the waiting one", len(after), len(before))
	}
	l.Delete(model.KindNetwork, "net1")
	l.Has("the older one goes", `d1 table=0,priority=31000,tun_id=0x3e8,in_port="geneve"`)
}

func TestWhatIsMissingIsWaitedFor(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.Put(handlertest.Port(0x13, "net1", "", "c1"))
	l.Want("an address", "tenant/port/fa:16:3e:00:00:13", local(w1Net1, "fa:16:3e:00:00:13")+"\nwaits for address of port fa:16:3e:00:00:13")
	l.Put(handlertest.Port(0x13, "net1", "fd00::1", "c1"))
	l.Want("IPv6 doesn't cross tunnels (row T-5)", "tenant/port/fa:16:3e:00:00:13", local(w1Net1, "fa:16:3e:00:00:13"))
	l.Put(handlertest.Port(0x13, "net1", "10.10.0.13", ""))
	l.Want("a place", "tenant/port/fa:16:3e:00:00:13", "waits for place of port fa:16:3e:00:00:13")
	l.Put(handlertest.Network(model.NetworkGRE, "net3", "", "10.30.0.0/24"))
	l.Want("a segment id", "tenant/network/net3", "waits for segment id of network net3")
}
