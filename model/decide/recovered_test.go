package decide_test

import (
	"testing"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

func TestAGatewayWithoutARoutersNewExternalNetworkHasNotFailed(t *testing.T) {
	db := state.New()
	zones := decide.NewAllocator(1, 100)
	gateways := decide.Gateways{Able: []string{"east", "west"}}
	for _, name := range gateways.Able {
		apply(t, db, &model.Network{ID: name, Type: model.NetworkFLAT, PhysicalNetwork: name})
		apply(t, db, &model.Node{Hostname: name, Type: model.NodeGateway, PhysIntfs: []model.PhysicalIntf{{Network: name, Intf: "eth1"}}})
	}
	for _, name := range gateways.Able {
		r := &model.Router{Name: "r", External: &model.External{NetworkID: name, IPText: "203.0.113.2"}}
		apply(t, db, r)
		st := decide.Router(db.Snapshot(), r, gateways, zones)
		if st.Gateway != name || st.FailedGateway != "" {
			t.Fatalf("with the external network %s: %+v", name, st)
		}
		apply(t, db, st)
	}
}
