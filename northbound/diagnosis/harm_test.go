package diagnosis

import (
	"net/netip"
	"slices"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestAPortsWriteChecksNoFloatingIPOfAnotherTenant(t *testing.T) {
	ip := netip.MustParseAddr("10.0.0.10")
	port := &model.Port{MAC: model.MAC{2, 0, 0, 0, 0, 1}, NetworkID: "red", IP: ip}
	objects := []model.Object{port}
	for _, tenant := range []string{"red", "blue"} {
		objects = append(objects,
			&model.Router{Name: tenant, Internal: []string{tenant}},
			&model.FloatingIP{ID: tenant, RouterName: tenant, FixedIP: ip})
	}
	db := state.New()
	if err := db.Replace(1, objects); err != nil {
		t.Fatal(err)
	}
	got := refs(slices.Values(dependents(Write{Before: db.Snapshot(), After: db.Snapshot(), Old: port, New: port})))
	if want := []model.Ref{{Kind: model.KindFloatingIP, Key: "red"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
