package kubernetes

import (
	"encoding/json"
	"reflect"
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

func TestAReleasedProviderNetworkStaysWithoutIPv4InAnEmptyStore(t *testing.T) {
	l := newRestoreLab(t)
	l.loadReleased(source.TeamKinds[team.KindProviderNetwork], "provider-network-without-ipv4.json")

	if n := l.db.Snapshot().Network("kvnet.io/lan6"); !n.LacksIPv4() {
		t.Errorf("the stored network is %+v: %s", n, l.events())
	}
}

func TestAReleasedFloatingIPStaysDistributedInAnEmptyStore(t *testing.T) {
	l := newRestoreLab(t)
	l.apply("", file(t, "nodes.yaml"))
	l.loadReleased(source.TeamKinds[team.KindProviderNetwork], "distributed-provider-network.json")
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), teamYAML(team.KindRouter, "edge", "{networks: [app], external: lan}"),
		instanceYAML("web", "app", macOf(1), true, webLabel))
	l.converge()
	sample := l.loadReleased(source.TeamKinds[team.KindFloatingIP], "distributed-floating-ip.json")

	var released, now team.FloatingIP
	l.must(json.Unmarshal(testsample.Read(t, "testdata/format-1/distributed-floating-ip.json"), &released))
	l.must(json.Unmarshal(l.latest().At(sample.Kind, sample.Path()).RawStatus, &now.Status))
	testsample.RequireAllFields(t, released.Status.Distribution)
	wantEqual(t, "its address", l.db.Snapshot().FloatingIP("blue/web").FloatingIP, "198.51.100.140")
	if d := now.Status.Distribution; d == nil || !reflect.DeepEqual(d.Reason, released.Status.Distribution.Reason) {
		t.Errorf("status.distribution is %+v, want the sample's reason", d)
	}
}
