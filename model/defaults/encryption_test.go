package defaults

import (
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestTheDefaultMTULeavesRoomForEncryption(t *testing.T) {
	for underlay, want := range map[int]int32{0: 1390, 1500: 1390, 1499: 1374, 9000: 1450, 1350: 1280, 1300: 1250} {
		db := state.New()
		policy := &model.Policy{}
		policy.Encryption.Enabled = true
		if err := db.Replace(1, []model.Object{policy, &model.Node{Hostname: "w1"}}); err != nil {
			t.Fatal(err)
		}
		report := model.AgentReport{DataInterface: "eth0", MTUs: []model.InterfaceMTU{{Name: "eth0", MTU: underlay}}}
		db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1", Agent: report}}})
		if got := FittingTunnelMTU(db.Snapshot().View, Tunnels{}); got != want {
			t.Errorf("an underlay of %d gives %d, want %d", underlay, got, want)
		}
	}
	for length, want := range map[int]int{1440: 1500, 1500: 1564} {
		if got := EncryptedLength(length, model.IPv4); got != want {
			t.Errorf("%d bytes become %d, want %d", length, got, want)
		}
	}
}

func TestTheDefaultMTULeavesRoomForIPv6Headers(t *testing.T) {
	for encrypted, want := range map[bool]int32{false: 1430, true: 1338} {
		db := state.New()
		policy := &model.Policy{TunnelFamily: model.IPv6}
		policy.Encryption.Enabled = encrypted
		if err := db.Replace(1, []model.Object{policy}); err != nil {
			t.Fatal(err)
		}
		if got := FittingTunnelMTU(db.Snapshot().View, Tunnels{}); got != want {
			t.Errorf("with encryption %t the MTU is %d, want %d", encrypted, got, want)
		}
		if got := FittingTunnelMTU(state.New().Snapshot().View, Tunnels{Family: model.IPv6, Encrypted: encrypted}); got != want {
			t.Errorf("with encryption %t the MTU is %d before the flags are stored, want %d", encrypted, got, want)
		}
	}
	for length, want := range map[int]int{1408: 1488, 1409: 1504} {
		if got := EncryptedLength(length, model.IPv6); got != want {
			t.Errorf("%d bytes become %d, want %d", length, got, want)
		}
	}
}
