package server

import (
	"net/netip"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

// A bridge without a node would be programmed at once after a restore, before its host's ports are known.
func TestANetworksBridgeIsKnownByItsAddressOrItsCertificate(t *testing.T) {
	db, w1 := state.New(), &model.Node{Hostname: "w1", ManagementIP: netip.MustParseAddr("2001:db8::11")}
	if err := db.Replace(1, []model.Object{w1}); err != nil {
		t.Fatal(err)
	}
	ipv4 := netip.MustParseAddr("192.0.2.11")
	for origin, want := range map[switchOrigin]bool{
		{address: w1.ManagementIP}:  true,
		{address: ipv4, node: "w1"}: true,
		{address: ipv4, node: "w2"}: false,
		{address: ipv4}:             false,
	} {
		if n := nodeOfSwitch(db.Snapshot(), model.TenantDPID("w1", 7), origin); (n != nil) != want {
			t.Errorf("%+v has the node %v", origin, n)
		}
	}
}
