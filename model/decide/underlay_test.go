package decide

import (
	"net/netip"
	"testing"

	"kvnet/model"
	"kvnet/model/ipam"
	"kvnet/model/state"
)

func TestNodesHoldTheirAddressesInPhysicalNetworks(t *testing.T) {
	ip := netip.MustParseAddr
	node := &model.Node{Hostname: "w1", ManagementIP: ip("192.0.2.10"), DataIP: ip("192.0.2.11")}
	for kind, want := range map[model.NetworkType]string{model.NetworkFLAT: "192.0.2.12", model.NetworkVLAN: "192.0.2.12", model.NetworkVXLAN: "192.0.2.10"} {
		n := &model.Network{ID: "n", Type: kind, SegmentID: "5", CIDR: "192.0.2.0/24", IPPool: model.IPPool{Start: ip("192.0.2.10"), End: ip("192.0.2.20")}}
		db := state.New()
		if err := db.Replace(1, []model.Object{node, n}); err != nil {
			t.Fatal(err)
		}
		if got, _ := AddressPoolOf(db.Snapshot().View, n).Next(0); got != ip(want) {
			t.Errorf("%s: the first free address is %s, want %s", kind, got, want)
		}
		for role := ipam.Port; role < ipam.Node; role++ {
			_, refused := AddressRival(db.Snapshot().View, ipam.Holder{Network: "n", Addr: node.DataIP, Role: role, Key: "k"}, func(ipam.Holder) bool { return false })
			if refused != (!kind.IsTunnel() && !role.IsRouting()) {
				t.Errorf("%s: a node's address as %s: refused is %t", kind, role, refused)
			}
		}
	}
}
