package vswitch

import (
	"slices"
	"testing"

	"kvnet/internal/testsample"
	"kvnet/southbound/ovsdb"
)

func TestTheLeaderReadsADatabaseOfFormat1(t *testing.T) {
	socket := testsample.ServeDatabase(t, "../../cmd/internal/localswitch/testdata/format-1-v0.6.0/kvnet-conf.backup")
	s, err := ovsdb.DialUnix(t.Context(), socket)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	replica, err := s.Monitor(t.Context(), columns)
	if err != nil {
		t.Fatal(err)
	}

	want := []Interface{{
		Name: "kvdf61f2f8d2f0b", Bridge: "br-int", Switch: 0x0a614955, Number: 3, Plugin: true,
		ID:             "3d2e24c2-8563-47c6-a874-075702d63a77/poda08a0fcbdea",
		Pod:            "blue/virt-launcher-web-1-fpjhc/poda08a0fcbdea",
		ClusterIngress: "kv6ffec7540b524",
	}}
	got := slices.DeleteFunc(newView(replica.Tables()).list(), func(i Interface) bool { return !i.Plugin })
	if !slices.Equal(got, want) {
		t.Errorf("the VMs' interfaces are %+v, want %+v", got, want)
	}
}
