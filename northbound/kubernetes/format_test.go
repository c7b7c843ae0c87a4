package kubernetes

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"

	"kvnet/internal/test/testsample"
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
	l.loadReleased(source.TeamKinds[team.KindNetwork], "plain-network.json") // with its own UID, from which another segment would follow

	n := l.db.Snapshot().Network("blue/lab")
	if !n.IsPlain() {
		t.Fatalf("the stored network is %+v: %s", n, l.events())
	}
	wantEqual(t, "its segment and MTU", []any{n.SegmentID, n.MTU}, "[12849915 1446]")
}

// loadReleased gives a sample to a leader with an empty store.
func (l *restoreLab) loadReleased(kind *source.Kind, sample string) *source.Object {
	released, err := kind.Read(testsample.Read(l.t, "testdata/format-1/"+sample))
	l.must(err)
	l.must(released.Err)
	l.inputs.Cache.Put(released)
	l.replaceStore(nil)
	return released
}

func TestAReleasedRouterKeepsItsPeeringsInAnEmptyStore(t *testing.T) {
	l := newRestoreLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", `{cidr: 10.10.0.0/24, cidr6: "fd00:10::/64"}`))
	l.addRed(toBlue)
	l.converge()
	l.loadReleased(teamRouters, "peered-router.json")

	l.wantPeered(true)
	r := l.db.Snapshot().Router("blue/edge")
	wantEqual(t, "its MAC and address", []any{r.MAC, r.SNATIP()}, "[6e:4d:5d:c4:df:5c 203.0.113.164]")
	var released, discoverable, now team.Router
	l.must(json.Unmarshal(testsample.Read(t, "testdata/format-1/peered-router.json"), &released))
	l.must(json.Unmarshal(l.latest().At(teamRouters, "blue/edge").RawStatus, &now.Status))
	l.must(json.Unmarshal(testsample.Read(t, "testdata/format-1/discoverable-router.json"), &discoverable))
	testsample.RequireAllFields(t, slices.Concat(released.Spec.Peerings, discoverable.Spec.Peerings)...)
	testsample.RequireAllFields(t, slices.Concat(released.Status.Peerings, discoverable.Status.Peerings)...)
	wantEqual(t, "status.peerings", now.Status.Peerings, fmt.Sprint(released.Status.Peerings))
}

func TestAReleasedVirtualRouterKeepsItsPeeringInAnEmptyStore(t *testing.T) {
	l := newRestoreLab(t)
	released := l.loadReleased(source.Routers, "peered-virtual-router.json")

	wantEqual(t, "its peerings", l.db.Snapshot().Router("a").Peerings, "[{b 4f9c27d1 [10.50.0.0/16 fd00:50::/48] false}]")
	if !meta.IsStatusConditionTrue(released.Status.Conditions, conditionDegraded) {
		t.Errorf("its status is read as %+v", released.Status)
	}
}
