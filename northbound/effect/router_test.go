package effect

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
