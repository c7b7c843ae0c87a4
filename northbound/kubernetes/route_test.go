package kubernetes

import (
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
)

func TestAStaticRouteOutsideTheRoutersNetworksGetsAnEventInEitherOrder(t *testing.T) {
	s := newAPIServer(t)
	watching(t, s.kubeconfig())
	apply := func(name, nexthop string) {
		s.apply("kind: VirtualRouter\nmetadata: {name: " + name + "}\nspec: {name: " + name +
			", mac: 'fe:00:00:00:00:01', internal: [tenant-a], routes: [{destination: 192.168.0.0/16, nexthop: " + nexthop + "}]}")
	}
	told := func(name string) {
		t.Helper()
		const want = "spec: routes[0].nexthop 10.9.0.7 is in none of the router's networks"
		for deadline := time.Now().Add(time.Minute); !slices.Contains(s.told(name), want); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("events of %s: %q, want %q", name, s.told(name), want)
			}
		}
	}
	apply("early", "10.9.0.7")
	for deadline := time.Now().Add(time.Minute); !strings.Contains(s.ready(source.Routers, "early"), "False Waiting waits for network tenant-a"); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("before its network the router has the condition %q", s.ready(source.Routers, "early"))
		}
	}
	s.apply(file(t, "networks.yaml"))
	told("early")

	apply("late", "10.9.0.7")
	told("late")
	if engine.db.Snapshot().Router("late") != nil {
		t.Error("the refused router is stored")
	}
	apply("late", "10.10.0.7")
	until(t, "the corrected route is stored", func(s state.Snapshot) bool {
		r := s.Router("late")
		return r != nil && len(r.Routes) == 1 && r.Routes[0].Nexthop.String() == "10.10.0.7"
	})
}

func TestAChangedNetworkQueuesOnlyItsOwnRouters(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", router1("plain"), onosYAML("VirtualRouter", `name: routed, mac: "fe:00:00:00:00:02", internal: [n], routes: [{destination: 192.168.0.0/16, nexthop: 10.9.0.7}]`))
	clear(l.errs)
	l.set(networkWith(t, ""))
	l.drain()
	_, plain := l.errs[subject{model.KindRouter, "plain"}]
	wantEqual(t, "the other router is reconciled", plain, "false")
	l.refused(l.events(), "10.9.0.7 is in none of the router's networks")
}
