package kubernetes

import (
	"encoding/json"
	"fmt"
	"testing"

	"kvnet/internal/testsample"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// newZoneLab has the objects whose statuses are in the sample. None has a conntrack zone or a gateway yet.
func newZoneLab(t *testing.T) *restoreLab {
	l := newRestoreLab(t)
	l.apply("", file(t, "nodes.yaml"))
	l.apply("blue", teamYAML(team.KindNetwork, "db", "{cidr: 10.20.0.0/24}"), teamYAML(team.KindRouter, "edge", "{networks: [db], external: outside}"))
	l.set(appIn(t, "red", 1, ""))
	l.apply("red", instanceYAML("vm", "app", macOf(1), true, webLabel))
	l.converge()
	return l
}

func TestReleasedStatusesRestoreTheConntrackZones(t *testing.T) {
	l := newZoneLab(t)
	var statuses map[string]json.RawMessage
	l.must(json.Unmarshal(testsample.Read(t, "testdata/format-1/zones.json"), &statuses))
	for _, k := range source.Kinds {
		for _, o := range l.latest().All(k) {
			if status, ok := statuses[o.String()]; ok {
				o.RawStatus = status
			}
		}
	}
	l.replaceStore(l.backUp())

	db := l.db.Snapshot()
	zones := map[string]uint16{}
	for st := range db.NetworkStatuses() {
		zones[st.ID] = st.Zone
	}
	// The zone of the ONOS-style network app is in the status of its Port.
	wantEqual(t, "the networks' zones", zones, fmt.Sprint(map[string]uint16{outsideID: 49153, "blue/db": 49154, "app": 49155}))
	router := db.RouterStatus("blue/edge")
	wantEqual(t, "the router's zones and gateway", []any{router.Zone, router.CombinedZone, router.Gateway}, "[12000 4100 gw1]")
}

func TestAReleasedPlainNetworkKeepsItsSegmentInAnEmptyStore(t *testing.T) {
	l := newRestoreLab(t)
	l.inputs.PlainNetworks = true
	kind := source.TeamKinds[team.KindNetwork]
	released, err := kind.Read(testsample.Read(t, "testdata/format-1/plain-network.json"))
	l.must(err)
	l.inputs.Cache.Put(released) // with its own UID, from which another segment would follow
	l.replaceStore(nil)

	n := l.db.Snapshot().Network("blue/lab")
	if !n.IsPlain() {
		t.Fatalf("the stored network is %+v: %s", n, l.events())
	}
	wantEqual(t, "its segment and MTU", []any{n.SegmentID, n.MTU}, "[12849915 1446]")
}
