package reservation

import (
	"encoding/json"
	"net/netip"
	"testing"

	"kvnet/internal/testsample"
	"kvnet/model"
)

func TestReleasedReservationsHold(t *testing.T) {
	var notes map[string]json.RawMessage
	if err := json.Unmarshal(testsample.Read(t, "testdata/format-1.json"), &notes); err != nil {
		t.Fatal(err)
	}
	table := Table{Waits: func(_, _ string) bool { return true }}
	if err := table.Load(t.Context(), notes); err != nil {
		t.Fatal(err)
	}
	sameWire := &model.Network{ID: "other", Type: model.NetworkVLAN, PhysicalNetwork: "outside", SegmentID: "7"}
	for uid, want := range map[string]bool{"red": false, "blue": true} {
		for value, got := range map[string]bool{
			"address":     table.Blocks(uid, sameWire, netip.MustParsePrefix("203.0.113.10/32")),
			"prefix":      table.othersWait(uid, "lan", table.get("lan").Routed[netip.MustParsePrefix("10.10.0.0/24")]),
			"MAC":         table.BlocksMAC(uid, model.MAC{2, 5: 1}, nil),
			"allowed MAC": table.BlocksMAC(uid, model.MAC{2, 3: 0xaa, 5: 1}, sameWire),
		} {
			if got != want {
				t.Errorf("red's %s is kept from %s: %t", value, uid, got)
			}
		}
	}
	if table.BlocksMAC("blue", model.MAC{2, 3: 0xaa, 5: 1}, &model.Network{ID: "tunnel", Type: model.NetworkVXLAN}) {
		t.Error("the allowed MAC is reserved on another wire")
	}
	testsample.RequireAllFields(t, table.get("lan"))
}
