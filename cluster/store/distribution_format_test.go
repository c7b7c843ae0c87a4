package store

import (
	"slices"
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/model"
)

func TestAStoredNetworkKeepsDistributingFloatingIPs(t *testing.T) {
	var got model.Network
	if err := decodeValue(testsample.Read(t, "testdata/format-1-distributed-floating-ips.json"), &got); err != nil {
		t.Fatal(err)
	}
	if !got.DistributesFloatingIPs() {
		t.Errorf("the network is %+v", got)
	}
	if version := versionOf(&got); version != schemaVersion {
		t.Errorf("it is stored with version %d, which an earlier release cannot read after a rollback", version)
	}
}

func TestTheStoredFloatingNetworksOfANodeOpenWhole(t *testing.T) {
	var got model.NodeStatus
	if err := decodeValue(testsample.Read(t, "testdata/format-1-node-floating-networks.json"), &got); err != nil {
		t.Fatal(err)
	}
	if want := []string{"lan", "outside"}; !slices.Equal(got.FloatingNetworks, want) {
		t.Errorf("the networks are %v, want %v", got.FloatingNetworks, want)
	}
}
