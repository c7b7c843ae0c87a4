package tenant_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/tenant"
	"kvnet/model"
)

const (
	vmA = "fa:16:3e:00:00:11" // on w1
	vmB = "fa:16:3e:00:00:12" // on w2
	vmC = "fa:16:3e:00:00:13"
)

// forward is the rule of a br-tun for the MAC of a VM in net1. Each destination is a data address, or here.
func forward(tunnel, mac string, to ...string) string {
	var actions []string
	id := "set_field:0x3e8->tun_id,"
	for _, data := range to {
		if data == here {
			actions = append(actions, "resubmit(,81)")
			continue
		}
		actions, id = append(actions, id+"set_field:"+data+`->tun_dst,output:"vxlan"`), ""
	}
	return fmt.Sprintf("\n%s table=60,priority=200,reg4=0x400003e8,dl_dst=%s,actions=%s", tunnel, mac, strings.Join(actions, ","))
}

const here = "here"

func TestATunnelNetworkEntersOnlyWorkersWithAPortOfIt(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	const enters = ` table=0,priority=200,tun_id=0x3e8,in_port="vxlan",`
	l.Put(handlertest.Node(model.NodeWorker, "w3", 3))
	l.Has("a worker with a port", "d1"+enters)
	l.HasNot("one without", "d3 ")
	l.Want("not for a FLAT network", "tenant/network/flat1", "")
	l.Put(handlertest.Node(model.NodeOther, "w1", 1))
	l.Has("a worker that is being drained still runs VMs", "d1"+enters)
	l.Delete(model.KindNetwork, "net1")
	l.Want("a network that is gone", "tenant/network/net1", "")
}

func TestBroadcastGoesToTheWorkersWithAPortOfTheNetwork(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.Put(handlertest.Node(model.NodeWorker, "w3", 3))
	const flood = `d1 table=63,priority=200,reg4=0x400003e8,reg5=0x1,actions=resubmit(,81),set_field:0x3e8->tun_id,set_field:10.0.0.2->tun_dst,output:"vxlan"`
	l.Has("w2", flood)
	l.HasNot("not w3", "10.0.0.3->tun_dst")
	l.Put(handlertest.Port(0x13, "net1", "10.10.0.13", "c3"))
	l.Has("until it has a port", flood+`,set_field:10.0.0.3->tun_dst,output:"vxlan"`)
}

func TestTunnelPacketsAreAcceptedOnlyFromOtherNodesAndGoIntoNoTunnel(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	w3 := handlertest.Node(model.NodeWorker, "w3", 3)
	w3.ManagementIP = netip.MustParseAddr("10.9.0.3")
	l.Put(w3, handlertest.Node(model.NodeMaster, "m1", 4))
	wantSourcesOfW1(t, l, `
		d1 table=3,priority=0,actions=drop
		d1 table=3,priority=200,tun_src=10.0.0.2,actions=goto_table:79
		d1 table=3,priority=200,tun_src=10.0.0.3,actions=load:0x1->NXM_NX_REG3[],goto_table:79
		d1 table=3,priority=200,tun_src=10.9.0.3,actions=load:0x1->NXM_NX_REG3[],goto_table:79
		d1 table=79,priority=0,actions=goto_table:81`)
}

func TestAdjacentNodesShareARuleThatCoversNoOtherAddress(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	for _, host := range []byte{3, 4, 5, 6, 7, 8, 9, 10} {
		l.Put(handlertest.Node(model.NodeWorker, fmt.Sprint("w", host), host))
	}
	const accept = ",actions=load:0x1->NXM_NX_REG3[],goto_table:79"
	wantSourcesOfW1(t, l, `
		d1 table=3,priority=0,actions=drop
		d1 table=3,priority=200,tun_src=10.0.0.2,actions=goto_table:79
		d1 table=3,priority=200,tun_src=10.0.0.3`+accept+`
		d1 table=3,priority=200,tun_src=10.0.0.4/30`+accept+`
		d1 table=3,priority=200,tun_src=10.0.0.8/31`+accept+`
		d1 table=3,priority=200,tun_src=10.0.0.10`+accept+`
		d1 table=79,priority=0,actions=goto_table:81`)
}

func TestANetworkMayHavePortsOnBothBridgesOfAWorker(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.HasNot("only on its own", "tun-to-int")
	l.Put(handlertest.Port(0x13, "net1", "10.10.0.13", "c1"))
	l.Bind(vmC, "tap13", model.BridgeIntegration)
	l.HasNot("a learning br-int would flood its frames into provider networks", "tun-to-int")
	l.KnowInterfaces("w1")
	l.Has("to both", `output:"tun-to-int"),output:"t-to-i-0003e8"`)
	l.Has("from br-int", `d1 table=0,priority=200,in_port="tun-to-int",`)
}

func TestVMsReachEachOtherWhereverTheyRun(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.Want("on w1", "tenant/port/"+vmA, forward("d1", vmA, here)+forward("d2", vmA, "10.0.0.1"))
	l.Want("on w2", "tenant/port/"+vmB, forward("d2", vmB, here)+forward("d1", vmB, "10.0.0.2"))
	l.Want("FLAT networks need nothing", "tenant/port/fa:16:3e:00:00:31", "")
}

// ONOS writes a rule for each VM on each worker.
func TestOnlyWorkersWithAPortOfTheNetworkKnowWhereItsVMsAre(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.Put(handlertest.Node(model.NodeWorker, "w3", 3))
	l.HasNot("no port on w3", "d3 table=60,")
	l.Put(handlertest.Port(0x13, "net1", "10.10.0.13", "c3"))
	l.Want("the first port comes", "tenant/port/"+vmA, forward("d1", vmA, here)+forward("d2", vmA, "10.0.0.1")+forward("d3", vmA, "10.0.0.1"))
	l.Delete(model.KindPort, vmC)
	l.HasNot("the last port goes", "d3 table=60,")
}

func TestT2AWorkerThatComesLateReachesAllVMs(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.Put(handlertest.Port(0x13, "net1", "10.10.0.13", "c3"))
	l.Want("its worker isn't written yet", "tenant/port/"+vmC, "waits for a worker whose integrationBridge is of:00000000000000c3")
	l.Put(handlertest.Node(model.NodeWorker, "w3", 3))
	for _, rules := range []string{
		forward("d3", vmA, "10.0.0.1"), forward("d3", vmB, "10.0.0.2"), forward("d1", vmC, "10.0.0.3"), forward("d2", vmC, "10.0.0.3"),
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
	l.Want("to w1", "tenant/port/"+vmB, forward("d1", vmB, here)+forward("d2", vmB, "10.0.0.1"))
	l.Put(handlertest.Port(0x12, "net1", "10.10.0.12", "c2"))
	l.Want("and back", "tenant/port/"+vmB, forward("d2", vmB, here)+forward("d1", vmB, "10.0.0.2"))
}

func TestAVMThatMovesIsReachedInBothPlaces(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.Put(handlertest.Node(model.NodeWorker, "w3", 3), handlertest.Port(0x13, "net1", "10.10.0.13", "c3"))
	p := l.DB.Snapshot().PortByKey(vmA)
	l.Put(&model.PortStatus{MAC: p.MAC, Life: p.Created, NetworkID: p.NetworkID, DeviceID: p.DeviceID, Targets: []model.Plug{{DeviceID: "of:00000000000000c2", Interface: "tap2"}}})
	l.Want("from each worker to both places", "tenant/port/"+vmA,
		forward("d1", vmA, here, "10.0.0.2")+forward("d2", vmA, here, "10.0.0.1")+forward("d3", vmA, "10.0.0.1", "10.0.0.2"))
}

func TestT4AWorkerWithoutDataAddressKeepsNobodyElseBack(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	w1 := handlertest.Node(model.NodeWorker, "w1", 1)
	w1.DataIP = w1.ManagementIP
	l.Put(w1)
	l.Has("its VMs", "waits for an IPv4 dataIp on node w1")
	l.HasNot("its VMs", "dl_dst="+vmA+",actions=set_field")
	l.Want("those of others", "tenant/port/"+vmB, forward("d2", vmB, here)+forward("d1", vmB, "10.0.0.2"))
}

// A bridge is named after its segment id, so two networks can't share one.
func TestOfTwoNetworksWithOneSegmentIDTheOlderHasIt(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	before := l.Lines("")
	l.Put(handlertest.Network(model.NetworkGENEVE, "a-later-one", "1000", "10.30.0.0/24"))
	l.Put(handlertest.Port(0x41, "a-later-one", "10.30.0.41", "c1"))
	l.Want("the later one", "tenant/network/a-later-one", "waits for another segment id for network a-later-one, because the older network net1 has 1000")
	if after := l.Lines(""); len(after) != len(before)+1 {
		t.Errorf("%d lines, want %d and the waiting one", len(after), len(before))
	}
	l.Delete(model.KindNetwork, "net1")
	l.Has("the older one goes", `d1 table=0,priority=200,tun_id=0x3e8,in_port="geneve"`)
}

func TestWhatIsMissingIsWaitedFor(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.Put(handlertest.Port(0x13, "net1", "", "c1"))
	l.Want("no address is needed", "tenant/port/"+vmC, forward("d1", vmC, here)+forward("d2", vmC, "10.0.0.1"))
	l.Put(handlertest.Port(0x13, "net1", "10.10.0.13", ""))
	l.Want("a place", "tenant/port/"+vmC, "waits for port fa:16:3e:00:00:13 to be bound to a worker")
	l.Put(handlertest.Network(model.NetworkGRE, "net3", "", "10.30.0.0/24"))
	l.Want("a segment id", "tenant/network/net3", "waits for a valid segmentId on network net3")
}

// The workers of a small network are found in another way than those of a large one.
func TestBroadcastFollowsThePortsOfANetworkOfAnySize(t *testing.T) {
	l := handlertest.NewCloud(t, tenant.New())
	l.Put(handlertest.Node(model.NodeWorker, "w3", 3))
	for i := range byte(100) {
		l.Put(handlertest.Port(0x80+i, "net1", fmt.Sprint("10.10.0.", 100+i), "c1"))
		l.Put(handlertest.Port(0x13, "net1", "10.10.0.13", "c3"))
		l.Has(fmt.Sprint(i, " more ports"), "10.0.0.3->tun_dst")
		l.Delete(model.KindPort, vmC)
		l.HasNot(fmt.Sprint(i, " more ports"), "10.0.0.3->tun_dst")
	}
}

// wantSourcesOfW1 compares the rules by which the br-tun of w1 accepts tunnel packets, in any order.
func wantSourcesOfW1(t *testing.T, l *handlertest.Lab, text string) {
	t.Helper()
	want := strings.Split(strings.TrimSpace(strings.ReplaceAll(text, "\t", "")), "\n")
	slices.Sort(want)
	got := slices.DeleteFunc(l.Lines("tenant/source"), func(line string) bool { return !strings.HasPrefix(line, "d1 ") })
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
