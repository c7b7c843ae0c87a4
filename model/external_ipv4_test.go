package model

import "testing"

func TestExternalIPv4InATunnelNetworkWaitsForTheEndOfAnUpgrade(t *testing.T) {
	oneWithVersion19 := func(version int) []string {
		if version > 19 {
			return []string{"n2"}
		}
		return nil
	}
	for kind, refused := range map[NetworkType]bool{NetworkVXLAN: true, NetworkVLAN: false} {
		if err := CheckNewFields(nil, &Network{Type: kind, ExternalIPv4: true}, oneWithVersion19); (err != nil) != refused {
			t.Errorf("%s: %v, want a refusal: %t", kind, err, refused)
		}
	}
}
