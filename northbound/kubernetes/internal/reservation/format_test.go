package reservation

import (
	"encoding/json"
	"net/netip"
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/model"
)

func load(t *testing.T, sample string) *Table {
	var notes map[string]json.RawMessage
	if err := json.Unmarshal(testsample.Read(t, sample), &notes); err != nil {
		t.Fatal(err)
	}
	table := NewTable(Config{Wanted: func(Value) bool { return true }, Added: func(string) {}})
	if err := table.Load(notes); err != nil {
		t.Fatal(err)
	}
	return table
}

func TestReleasedReservationsHold(t *testing.T) {
	table := load(t, "testdata/format-1.json")
	sameWire := &model.Network{ID: "other", Type: model.NetworkVLAN, PhysicalNetwork: "outside", SegmentID: "7"}
	for uid, want := range map[string]bool{"red": false, "blue": true} {
		var router model.Router
		router.Origin.UID = uid
		for value, got := range map[string]bool{
			"address":     table.Blocks(uid, sameWire, netip.MustParsePrefix("203.0.113.10/32")),
			"prefix":      table.BlocksRoute(&router, netip.MustParsePrefix("10.10.0.0/24")),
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
	testsample.RequireAllFields(t, table.all()["lan"].note, load(t, "testdata/format-1-interfaces.json").all()["lan"].note)
}
