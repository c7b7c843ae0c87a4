package kubernetes

import (
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis/readiness"
	"kvnet/northbound/kubernetes/internal/source"
)

// untilReady waits until an object says of itself how it fares.
func (s *apiServer) untilReady(k *source.Kind, name, want string) {
	s.t.Helper()
	var got string
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if got = s.ready(k, name); got == want {
			return
		}
	}
	s.t.Fatalf("%s %s: %q, want %q", k.Name, name, got, want)
}

func TestObjectsSayHowTheyFare(t *testing.T) {
	s := newAPIServer(t)
	var problems atomic.Pointer[[]*model.Problem]
	problems.Store(&[]*model.Problem{
		{Code: model.CodeWaiting, Object: model.Ref{Kind: model.KindRouter, Key: "a"}, Message: "a gateway"},
		{Code: model.CodeWaiting, Object: model.Ref{Kind: model.KindLoadBalancer, Key: "web"}, Part: "10.10.0.31", Message: "its worker"},
	})
	watchingWith(t, Config{Kubeconfig: s.kubeconfig(), Problems: func() waitsByObject { return byObject(*problems.Load()) }})
	s.apply(file(t, "networks.yaml"))
	s.apply("kind: SecurityGroup\nmetadata: {name: sg-web}\nspec: {id: sg-web, name: sg-web}")
	s.apply("kind: SecurityGroupRule\nmetadata: {name: web}\nspec: {id: web, securityGroupId: sg-web, direction: ingress}")
	s.apply(file(t, "vm.yaml"))
	s.apply(strings.NewReplacer("vm1", "vm2", ":31", ":32", ".31", ".32").Replace(file(t, "vm.yaml")))
	s.apply(strings.Replace(router1("a"), "mac:", "internal: [tenant-a], mac:", 1))
	s.apply("kind: VirtualRouter\nmetadata: {name: b}\nspec: {name: b}")
	s.apply("kind: LoadBalancer\nmetadata: {name: web}\nspec: {name: web, networkId: tenant-a, vip: 10.10.0.200, members: [10.10.0.31, 10.10.0.32], rules: [{protocol: tcp, portRangeMin: 80, portRangeMax: 80}]}")
	s.apply("kind: FloatingIP\nmetadata: {name: f}\nspec: {id: f, routerName: a, networkName: x, floatingIp: 172.16.0.9, fixedIp: 10.10.0.200}")
	s.apply("kind: FloatingIP\nmetadata: {name: g}\nspec: {id: g, routerName: a, networkName: x, floatingIp: 172.16.0.8, fixedIp: 10.10.0.7}")
	s.apply("kind: SecurityGroupRule\nmetadata: {name: r}\nspec: {id: r, securityGroupId: sg, direction: ingress}")
	s.untilReady(source.Routers, "b", "False NotAsWanted spec: mac is required in KubevirtRouter")
	s.untilReady(source.Routers, "a", "False Waiting waits for a gateway")
	s.untilReady(source.LoadBalancers, "web", "True Ready member 10.10.0.31 waits for its worker")
	s.untilReady(source.FloatingIPs, "f", "True Ready")
	s.untilReady(source.FloatingIPs, "g", "False NoEffect the floating IP has no effect until a load balancer behind its router has the VIP 10.10.0.7, or vmName names the VM with that address")
	s.untilReady(source.SecurityGroupRules, "r", "False Waiting waits for security group sg")

	problems.Store(new([]*model.Problem))
	s.apply("kind: SecurityGroup\nmetadata: {name: sg}\nspec: {id: sg, name: sg}")
	s.untilReady(source.Routers, "a", "True Ready")
	s.untilReady(source.SecurityGroupRules, "r", "True Ready")
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := s.patches[folder(source.Routers)+"/b"]; n != 1 {
		t.Errorf("the status of b, which didn't change, was written %d times", n)
	}
}

func TestTheStatusOfARouterTellsWhatWasDecided(t *testing.T) {
	newCluster(t)
	o, err := source.Routers.Read([]byte(`{"metadata": {"name": "a", "uid": "u", "generation": 3},
		"spec": {"name": "a", "mac": "fe:00:00:00:00:01"},
		"status": {"conditions": [{"type": "Other", "status": "True"}], "gateway": "gw1", "peerMAC": "fa:00:00:00:00:09"}}`))
	if err != nil || o.Err != nil {
		t.Fatal(err, o.Err)
	}
	db := state.New()
	r := o.Wanted.Apply(nil).(*model.Router)
	r.Created, r.Origin = 1, o.Origin()
	if err := db.Replace(1, []model.Object{r, &model.RouterStatus{Name: "a", Life: 1, Gateway: "gw2"}}); err != nil {
		t.Fatal(err)
	}
	next, ok := statusOf(readiness.Site{DB: db.Snapshot()}, o, nil, "")
	if !ok || next.Gateway != "gw2" || next.PeerMAC != "" || len(next.Conditions) != 3 || next.Conditions[1].ObservedGeneration != 3 {
		t.Errorf("%+v", next)
	}
	if len(o.Status.Conditions) != 1 {
		t.Error("the present status has changed")
	}
	// A client of REST has the router now.
	r.Origin = model.Origin{}
	if _, ok := statusOf(readiness.Site{DB: db.Snapshot()}, o, nil, ""); ok {
		t.Error("something is said about the router of somebody else")
	}
	if next, _ := statusOf(readiness.Site{DB: db.Snapshot()}, o, nil, source.ErrByREST.Error()); !strings.Contains(next.Conditions[1].Message, "written by REST") {
		t.Errorf("%+v", next)
	}
}

func TestWhatWorksIsNotSaidToHaveNoEffect(t *testing.T) {
	ip := netip.MustParseAddr
	r := &model.Router{Name: "a", Gateway: "gone", Internal: []string{"n"}, External: &model.External{IPText: "172.16.0.2", NetworkID: "x"}}
	older := &model.FloatingIP{ID: "f", RouterName: "a", FloatingIP: ip("172.16.0.9"), FixedIP: ip("10.0.0.1")}
	newer := &model.FloatingIP{ID: "g", RouterName: "a", FloatingIP: ip("172.16.0.9"), FixedIP: ip("10.0.0.2")}
	older.Created, newer.Created = 1, 2
	db := state.New()
	if err := db.Replace(2, []model.Object{r, older, newer, &model.Network{ID: "n"}, &model.Port{NetworkID: "n", MAC: model.MAC{2}, IP: ip("10.0.0.9")},
		&model.LoadBalancer{Name: "one", NetworkID: "n", VIP: older.FixedIP, Members: []netip.Addr{ip("10.0.0.9")}}, &model.LoadBalancer{Name: "two", NetworkID: "n", VIP: newer.FixedIP}}); err != nil {
		t.Fatal(err)
	}
	for f, want := range map[*model.FloatingIP]string{older: reasonReady, newer: reasonNoEffect} {
		if reason, message := condition(readiness.Site{DB: db.Snapshot()}.Of(f)); reason != want {
			t.Errorf("floating IP %s: %s %s, want %s", f.ID, reason, message, want)
		}
	}
	if _, message := condition(readiness.Site{DB: db.Snapshot()}.Of(r)); strings.Contains(message, "gateway gone") {
		t.Errorf("a router that has left the gateway that it named says %q", message)
	}
}
