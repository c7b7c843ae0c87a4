package store

import (
	"reflect"
	"slices"
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/model"
)

func TestTheEgressHostsOfFormat1Open(t *testing.T) {
	hosts := []string{"w1", "w2"}
	var status model.RouterStatus
	if err := decodeValue(testsample.Read(t, "testdata/format-1-egress-hosts.json"), &status); err != nil || !slices.Equal(status.EgressHosts, hosts) {
		t.Errorf("the status is %+v, want the hosts %v: %v", status, hosts, err)
	}
	var hold model.HoldDown
	want := model.HoldDown{Identifier: "address 169.254.192.11", Holder: "red", Life: 4, Name: "egress", EgressHosts: hosts, RulesGone: true}
	if err := decodeValue(testsample.Read(t, "testdata/format-1-egress-hold-down.json"), &hold); err != nil || !reflect.DeepEqual(hold, want) {
		t.Errorf("the hold-down is %+v, want %+v: %v", hold, want, err)
	}
}
