package store

import (
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/model"
)

func TestAStoredNetworkKeepsThatItsMTUIsExplicit(t *testing.T) {
	var n model.Network
	if err := decodeValue(testsample.Read(t, "testdata/format-1-explicit-mtu.json"), &n); err != nil || n.MTU != 8950 || !n.ExplicitMTU {
		t.Errorf("the sample opens as %+v: %v", n, err)
	}
}

func TestAStoredNetworkKeepsThatItHasNoIPv4(t *testing.T) {
	var n model.Network
	if err := decodeValue(testsample.Read(t, "testdata/format-24-network.json"), &n); err != nil || !n.NoIPv4 {
		t.Errorf("the sample opens as %+v: %v", n, err)
	}
}
