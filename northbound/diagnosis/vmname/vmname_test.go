package vmname

import (
	"slices"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestAPortsNameSelectsOneInterface(t *testing.T) {
	port := func(last byte, namespace, vm, part string) model.Object {
		origin := model.Origin{Kind: "VirtualMachine", UID: namespace + vm, Namespace: namespace, Name: vm, Part: part}
		return &model.Port{Origin: origin, MAC: model.MAC{2, 5: last}, VMName: vm, NetworkID: namespace + "/" + part}
	}
	db := state.New()
	if err := db.Replace(1, []model.Object{
		port(1, "blue", "vm1", "app"), port(2, "blue", "vm1", "storage"), port(3, "red", "vm1", "app"),
		port(4, "red", "db", "app"), port(5, "red", "db.app", "net"),
	}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][]byte{
		"blue/vm1":         {1, 2},
		"blue/vm1.storage": {2},
		"vm1.app":          {1, 3},
		"red/vm1.storage":  nil,
		"vm1.":             nil,
		"red/db.app":       {5},
		"red/db.app.net":   {5},
	} {
		var got []byte
		for _, p := range Ports(db.Snapshot(), name) {
			got = append(got, p.MAC[5])
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s has the ports %v, want %v", name, got, want)
		}
	}
}
