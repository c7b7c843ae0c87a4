package decide_test

import (
	"testing"

	"kvnet/model"
	"kvnet/model/decide"
)

// newRestoredPlaces has a backup that binds the port to vnet0 of w1.
func newRestoredPlaces(t *testing.T) *places {
	l := newPlaces(t)
	db := l.db.Snapshot()
	p := db.Port(vmMAC)
	apply(t, l.db, &model.NodeStatus{Hostname: "w1", Life: db.Node("w1").Created, InterfacesKnown: true, Unconfirmed: true})
	l.store(&model.PortStatus{MAC: vmMAC, Life: p.Created, NetworkID: p.NetworkID, Named: p.DeviceID, DeviceID: brInt1, Interface: "vnet0", Bridge: "br-int"})
	l.host("w1", false)
	return l
}

func TestAHostIsConfirmedOnlyWhenNoBindingOfTheBackupIsLeft(t *testing.T) {
	l := newRestoredPlaces(t)
	expect := func(step string, want bool) {
		t.Helper()
		if db := l.db.Snapshot(); decide.Unconfirmed(db, db.Node("w1")) != want {
			t.Errorf("%s: unconfirmed is %t", step, !want)
		}
	}
	expect("before the host is read", true)
	l.host("w1", true, tagged(tap("vnet0"), 7))
	expect("with a stale binding", true)
	l.bound("the interface is in another network", "")
	expect("without it", false)
}

func TestAnObservedInterfaceReplacesTheBindingOfABackup(t *testing.T) {
	l := newRestoredPlaces(t)
	l.bound("no other host has the VM", "vnet0")
	l.host("w2", true, tap("vnet5"))
	l.bound("another host has it", "vnet5")
	if db := l.db.Snapshot(); len(db.PortStatus(db.Port(vmMAC)).Targets) > 0 {
		t.Error("the backup's binding counts as a migration")
	}
}
