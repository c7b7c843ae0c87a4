package diagnosis

import (
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestAWriteOfARouterSaysThatItWaitsForItsGateway(t *testing.T) {
	db := state.New()
	r := &model.Router{Meta: model.Meta{Created: 1}, Name: "r1"}
	if err := db.Replace(1, []model.Object{
		&model.Node{Meta: model.Meta{Created: 1}, Hostname: "gw1", Type: model.NodeGateway, IntegrationBridge: "of:00000000000000a1"},
		r, &model.RouterStatus{Name: "r1", Life: 1, Gateway: "gw1"},
	}); err != nil {
		t.Fatal(err)
	}
	waits := func() bool { return strings.Contains(strings.Join(Warnings(db.Snapshot(), r), " "), "gw1") }
	if waits() {
		t.Error("it waits for a gateway that this server never had")
	}
	db.SwitchConnected(model.Switch{DPID: 0xa1}, nil)
	if waits() {
		t.Error("it waits for a gateway that is heard")
	}
	db.SwitchChanged(0xa1, func(sw *model.Switch) { sw.Silent = true })
	if !waits() {
		t.Error("nothing is said of a silent gateway")
	}
	written := *r
	written.Gateway, written.GatewayWrite = "gw2", 1
	if err := db.Apply(2, []state.Event{{Kind: model.KindRouter, Key: "r1", Object: &written}}); err != nil {
		t.Fatal(err)
	}
	if waits() {
		t.Error("it waits for the gateway that it is to leave")
	}
}

func TestARouterOnAWorkerNeedsEnableGatewayAndItsBridge(t *testing.T) {
	n := model.Node{Meta: model.Meta{Created: 1}, Hostname: "w1", Type: model.NodeWorker, IntegrationBridge: "of:00000000000000a1"}
	warnings := func(n model.Node, silent model.DPID) string {
		db, r := state.New(), &model.Router{Meta: model.Meta{Created: 1}, Name: "r1", Gateway: "w1"}
		if err := db.Replace(1, []model.Object{&n, r, &model.RouterStatus{Name: "r1", Life: 1, Gateway: "w1"}}); err != nil {
			t.Fatal(err)
		}
		db.SwitchConnected(model.Switch{DPID: silent}, nil)
		db.SwitchChanged(silent, func(sw *model.Switch) { sw.Silent = true })
		return strings.Join(Warnings(db.Snapshot(), r), "\n")
	}
	if got := warnings(n, 0xff); !strings.Contains(got, "a WORKER without enableGateway") {
		t.Errorf("a plain worker: %s", got)
	}
	n.EnableGateway = true
	if got := warnings(n, n.GatewayDPID()); strings.Contains(got, "enableGateway") || !strings.Contains(got, "on node w1, which is not connected") {
		t.Errorf("a combined node whose br-gw is silent: %s", got)
	}
}
