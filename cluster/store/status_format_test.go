package store

import (
	"slices"
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/model"
)

func TestTheStoredUplinksOfANodeOpenWhole(t *testing.T) {
	var got model.NodeStatus
	if err := decodeValue(testsample.Read(t, "testdata/format-1-node-uplinks.json"), &got); err != nil {
		t.Fatal(err)
	}
	testsample.RequireAllFields(t, got.Uplinks...)
	want := []model.UplinkStatus{{Network: "lan", Port: "kvv0-br0", NICs: "eth0 eth1", NoCarrier: true}}
	if !got.UplinksKnown || !slices.Equal(got.Uplinks, want) {
		t.Errorf("the status is %+v, want the uplinks %+v", got, want)
	}
}

func TestTheStoredWorkaroundsOfANodeOpenWhole(t *testing.T) {
	var got model.NodeStatus
	if err := decodeValue(testsample.Read(t, "testdata/format-1-node-workarounds.json"), &got); err != nil {
		t.Fatal(err)
	}
	testsample.RequireAllFields(t, got.Workarounds)
}

func TestAStoredUDPPortOpensWhole(t *testing.T) {
	var got model.RouterStatus
	if err := decodeValue(testsample.Read(t, "testdata/format-1-remapped-udp.json"), &got); err != nil {
		t.Fatal(err)
	}
	testsample.RequireAllFields(t, got.OtherPorts...)
}
