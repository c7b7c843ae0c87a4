package pipeline_test

import (
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/pipeline"
	"kvnet/model"
)

// gatewayLines are the base rules of a gateway.
const gatewayLines = `
		a1 table=0,priority=0,actions=goto_table:30
		a1 table=5,priority=0,actions=goto_table:10
		a1 table=5,priority=10,ip,actions=dec_ttl,goto_table:6
		a1 table=5,priority=100,ip,nw_ttl=0,actions=drop
		a1 table=5,priority=100,ip,nw_ttl=1,actions=drop
		a1 table=6,priority=0,actions=goto_table:10
		a1 table=10,priority=0,actions=goto_table:30
		a1 table=30,priority=0,actions=goto_table:31
		a1 table=31,priority=0,actions=goto_table:32
		a1 table=31,priority=1,ip,actions=goto_table:248
		a1 table=32,priority=0,actions=goto_table:248
		a1 table=33,priority=0,actions=resubmit(,31)
		a1 table=36,priority=0,ct_state=-inv+trk,actions=resubmit(,34)
		a1 table=80,priority=10000,actions=NORMAL`

func TestBaseRulesFollowTheTypeOfTheNode(t *testing.T) {
	l := handlertest.New(t, pipeline.New())
	gw, worker := handlertest.Node(model.NodeGateway, "gw1", 1), handlertest.Node(model.NodeWorker, "w1", 1)
	l.Put(gw, worker, handlertest.Node(model.NodeMaster, "m1", 2), handlertest.Node(model.NodeOther, "o1", 3))
	l.Want("Flow-GW-1 to 10", "pipeline/gw1", gatewayLines)
	l.Has("a worker has the stages", "c1 table=20,priority=0,actions=goto_table:60")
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
	before := strings.Join(l.Lines("pipeline/w1"), "\n")
	for _, s := range []model.NodeState{model.NodeInit, model.NodeComplete, model.NodeIncomplete} {
		l.Put(&model.NodeStatus{Hostname: "w1", Life: worker.Created, State: s})
		l.Want(string(s), "pipeline/w1", before)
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
	l.HasNot("a worker's physical bridge has no controller", "e3 table=")
}

func TestANodeWhoseBridgeIsNoSwitchWaits(t *testing.T) {
	l := handlertest.New(t, pipeline.New())
	worker := handlertest.Node(model.NodeWorker, "w1", 1)
	worker.IntegrationBridge = "ovsdb:10.0.0.1"
	l.Put(worker)
	l.Want("no OpenFlow device", "", "waits for a valid integrationBridge on node w1")
}

// uplinked is the worker w1 with an uplink.
func uplinked(t *testing.T, p model.Policy) *handlertest.Lab {
	l := handlertest.New(t, pipeline.New())
	worker := handlertest.Node(model.NodeWorker, "w1", 1)
	worker.PhysIntfs = []model.PhysicalIntf{{Network: "flt"}}
	l.Put(worker, &p)
	return l
}

func TestOnlyALearningBridgeUsesNORMAL(t *testing.T) {
	l := uplinked(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	l.Has("its interfaces are not known", "NORMAL")
	l.KnowInterfaces("w1")
	l.HasNot("they are", "NORMAL")
	l.Has("and another one is not heard", "c1 table=0,priority=0,actions=drop")
	l.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOn})
	l.Has("port security is off", "NORMAL")
}

func TestAMACWithoutAPortIsHeardOnlyWhereVMsNeedNone(t *testing.T) {
	l := uplinked(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	l.KnowInterfaces("w1")
	l.Has("a new store", "c1 table=2,priority=0,actions=drop")
	l.HasNot("a new store", "c1 table=2,priority=10,")
	l.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOff, Guard: true})
	l.Has("without security groups, but without a tag", "c1 table=2,priority=10,vlan_tci=0x0000/0x1fff,actions=learn(")
}
