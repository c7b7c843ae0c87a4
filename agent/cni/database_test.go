package cni

import (
	"slices"
	"strings"
	"testing"

	"kvnet/internal/test/testsample"
)

func TestThePluginReadsADatabaseOfFormat1(t *testing.T) {
	socket := testsample.ServeDatabase(t, "../localswitch/testdata/format-1-v0.6.0/kvnet-conf.backup")
	db, err := connect(t.Context(), "unix:"+socket)
	if err != nil {
		t.Fatal(err)
	}
	defer db.close()
	if _, err := db.integrationBridge(); err != nil {
		t.Error(err)
	}
	if !db.leaderAssignsMACs() {
		t.Error("the leader is taken for one that assigns no MACs")
	}

	a := attachment{configuration: "app", containerID: "kvl-4282-e52a-2-pod-3d2e24c2", ifName: "poda08a0fcbdea"}
	want := []switchPort{
		{attachment: a, row: "d6129b76-1502-46d0-810a-9612b3e83ee2", name: "kv6ffec7540b524", number: 2, isIngress: true},
		{attachment: a, row: "2df5ae5a-7c12-4ef5-a9ef-5cec1e54a25a", name: "kvdf61f2f8d2f0b", number: 3, macRequested: true, macResponse: "a2:5d:a0:d3:58:16"},
	}
	got := db.ports("app")
	slices.SortFunc(got, func(a, b switchPort) int { return strings.Compare(a.name, b.name) })
	if !slices.Equal(got, want) {
		t.Errorf("ports %+v, want %+v", got, want)
	}
}
