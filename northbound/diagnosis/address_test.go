package diagnosis

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
)

func TestTheYoungerHolderOfAnAddressOnAWireGetsAWarning(t *testing.T) {
	ip := addr("10.0.0.5")
	holders := func(network string, n byte) []model.Object {
		name := string('z' - n)
		return []model.Object{
			&model.Port{MAC: model.MAC{2, 9 - n}, NetworkID: network, IP: ip},
			&model.Router{Name: name, External: &model.External{NetworkID: network, IPText: ip.String()}},
			&model.FloatingIP{ID: name, NetworkName: network, FloatingIP: ip},
			&model.LoadBalancer{Name: name, NetworkID: network, VIP: ip},
		}
	}
	virtual := &model.Port{MAC: model.MAC{2, 1}, NetworkID: "b", AllowedAddresses: []netip.Prefix{netip.PrefixFrom(ip, 32)}}
	for physical, shared := range map[string]bool{"lan": true, "dmz": false} {
		for _, older := range holders("a", 0) {
			for _, younger := range append(holders("b", 1), virtual) {
				base := []model.Object{vlanNetwork("a", "7", "lan"), vlanNetwork("b", "7", physical), older}
				for _, stored := range [][]model.Object{base, append(base, younger)} {
					db := snapshotOf(t, stored...)
					got, want := strings.Join(Warnings(db, younger), "\n"), "the older "+model.RefOf(older).String()+" in network a"
					if strings.Contains(got, want) != shared || len(addressConflicts(db, older)) > 0 {
						t.Errorf("a %s after a %s, on %s: %q, and %q for the older", younger.Kind(), older.Kind(), physical, got, addressConflicts(db, older))
					}
				}
			}
		}
	}
	for _, younger := range holders("a", 1)[1:] {
		db := snapshotOf(t, vlanNetwork("a", "7", "lan"), holders("a", 0)[0], younger)
		if got := strings.Join(Warnings(db, younger), "\n"); !strings.Contains(got, "in use by the older port") {
			t.Errorf("a %s after a port of its network: %q", younger.Kind(), got)
		}
	}
}
