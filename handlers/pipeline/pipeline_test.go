package pipeline_test

import (
	"fmt"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/pipeline"
	"kvnet/model"
)

// gatewayLines are the base rules of a gateway. The rules that compare ports differ in the bit that
// they look at.
var gatewayLines = func() string {
	lines := gatewayWays
	for bit := range 8 {
		for _, x := range []string{"reg7=0x%[1]x/0x%[1]x,tp_src=0x0/0x%[1]x", "reg7=0/0x%[1]x,tp_src=0x%[1]x/0x%[1]x"} {
			lines += "\na1 table=37,priority=40500,tcp," + fmt.Sprintf(x, 1<<bit) + ",actions=clone(resubmit(,34)),goto_table:250"
		}
	}
	return lines
}()

const (
	gatewayWays = `
		a1 table=0,priority=0,actions=goto_table:30
		a1 table=30,priority=0,actions=goto_table:31
		a1 table=31,priority=0,actions=goto_table:32
		a1 table=31,priority=1,ip,actions=drop
		a1 table=32,priority=0,actions=drop
		a1 table=33,priority=0,actions=resubmit(,31)
		a1 table=36,priority=40500,ct_state=-inv+trk,tcp,actions=move:NXM_NX_CT_TP_SRC[0..7]->NXM_NX_REG7[0..7],goto_table:37
		a1 table=37,priority=0,actions=resubmit(,34)
		a1 table=80,priority=10000,actions=NORMAL`
	workerLines = `
		c1 table=0,priority=0,actions=goto_table:1
		c1 table=1,priority=0,actions=goto_table:5
		c1 table=5,priority=0,actions=goto_table:35
		c1 table=35,priority=0,actions=goto_table:40
		c1 table=35,priority=40000,arp,actions=goto_table:80
		c1 table=40,priority=0,actions=goto_table:80
		c1 table=44,priority=0,actions=goto_table:80
		c1 table=80,priority=10000,actions=NORMAL`
)

func TestBaseRulesFollowTheTypeOfTheNode(t *testing.T) {
	l := handlertest.New(t, pipeline.New())
	gw, worker := handlertest.Node(model.NodeGateway, "gw1", 1), handlertest.Node(model.NodeWorker, "w1", 1)
	l.Put(gw, worker, handlertest.Node(model.NodeMaster, "m1", 2), handlertest.Node(model.NodeOther, "o1", 3))
	l.Want("Flow-GW-1 to 10", "pipeline/gw1", gatewayLines)
	l.Want("Flow-W-1 to 6 and the access lists off", "pipeline/w1", workerLines)
	l.Want("a master has none", "pipeline/m1", "")
	l.Want("a node of another type has none", "pipeline/o1", "")

	changed := *worker
	changed.Type = model.NodeMaster
	l.Put(&changed)
	l.Want("another type", "pipeline/w1", "")
	l.Delete(model.KindNode, "gw1")
	l.Want("a node that is gone", "", "")
}

func TestP1AWorkerKeepsItsPipelineInEveryState(t *testing.T) {
	l := handlertest.New(t, pipeline.New())
	worker := handlertest.Node(model.NodeWorker, "w1", 1)
	l.Put(worker)
	for _, s := range []model.NodeState{model.NodeInit, model.NodeComplete, model.NodeIncomplete} {
		l.Put(&model.NodeStatus{Hostname: "w1", Life: worker.Created, State: s})
		l.Want(string(s), "pipeline/w1", workerLines)
	}
}

func TestPhysicalBridgesOfAGatewayForwardNormally(t *testing.T) {
	l := handlertest.New(t, pipeline.New())
	gw := handlertest.Node(model.NodeGateway, "gw1", 1)
	gw.PhysIntfs = []model.PhysicalIntf{
		{Network: "external", PhysBridge: "of:00000000000000e1"}, {Network: "flat1", PhysBridge: "of:00000000000000e2"},
		{Network: "again", PhysBridge: "of:00000000000000e2"}, {Network: "unnamed"},
		// A mistake must not turn br-int or br-tun into an ordinary switch.
		{Network: "mistaken", PhysBridge: gw.IntegrationBridge}, {Network: "mistaken", PhysBridge: gw.TunnelBridge},
	}
	worker := handlertest.Node(model.NodeWorker, "w1", 1)
	worker.PhysIntfs = []model.PhysicalIntf{{Network: "flat1", PhysBridge: "of:00000000000000e3"}}
	l.Put(gw, worker)
	l.Want("Flow-P", "pipeline/gw1", gatewayLines+`
		e1 table=0,priority=10000,actions=NORMAL
		e2 table=0,priority=10000,actions=NORMAL`)
	l.Want("a worker's physical bridge has no controller, and br-int has Phy-1", "pipeline/w1", workerLines+`
		c1 table=35,priority=30000,in_port="int-to-flat1",actions=goto_table:44`)
}

func TestANodeWhoseBridgeIsNoSwitchWaits(t *testing.T) {
	l := handlertest.New(t, pipeline.New())
	worker := handlertest.Node(model.NodeWorker, "w1", 1)
	worker.IntegrationBridge = "ovsdb:10.0.0.1"
	l.Put(worker)
	l.Want("no OpenFlow device", "", "waits for integration bridge of node w1")
}
