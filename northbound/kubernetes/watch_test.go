package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
)

// watching runs a Watcher until the test ends.
func watching(t *testing.T, kubeconfig string) *Watcher {
	return watchingWith(t, Config{Kubeconfig: kubeconfig})
}

// watchingWith runs a Watcher with some settings until the test ends.
func watchingWith(t *testing.T, c Config) *Watcher {
	newCluster(t) // empties the store
	c.DB, c.Store, c.Term, c.Logger = engine.db, engine, engine.term, slog.New(slog.DiscardHandler)
	w := New(c)
	w.retry = 10 * time.Millisecond
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return w
}

// until waits until the state is as it should be.
func until(t *testing.T, what string, ok func(state.Snapshot) bool) {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	if err := engine.db.Wait(ctx, ok); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// untilReason waits until the watcher can't read Kubernetes for a reason with that text in it,
// or, without one, until it can.
func untilReason(t *testing.T, w *Watcher, text string) {
	t.Helper()
	var r Report
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		r = w.Report()
		if r.Connected == (text == "") && (r.Reason == "") == r.Connected && strings.Contains(r.Reason, text) {
			return
		}
	}
	t.Fatalf("%+v, want the reason %q", r, text)
}

func file(t testing.TB, name string) string {
	t.Helper()
	b, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

const aRouter = "kind: VirtualRouter\nmetadata: {name: %}\nspec: {name: %, mac: 'fe:00:00:00:00:01'}"

func router1(name string) string { return strings.ReplaceAll(aRouter, "%", name) }

func hasRouter(name string, want bool) func(state.Snapshot) bool {
	return func(s state.Snapshot) bool { return (s.Router(name) != nil) == want }
}

func TestWhatKubernetesHasIsThereAndWhatItDeletesGoes(t *testing.T) {
	for name, old := range map[string]bool{"today's server": false, "an old one": true} {
		t.Run(name, func(t *testing.T) { followsAVM(t, old) })
	}
}

func followsAVM(t *testing.T, old bool) {
	s := newAPIServer(t)
	s.old = old
	s.apply(file(t, "networks.yaml"))
	watching(t, s.kubeconfig())
	s.apply(file(t, "vm.yaml"))
	s.apply(file(t, "nodes.yaml"))
	s.apply(file(t, "vmi/2-running.yaml"))
	until(t, "the port is on its worker", func(s state.Snapshot) bool {
		p, n := s.PortByKey("fa:16:3e:00:00:31"), s.Node("w1")
		return p != nil && n != nil && p.DeviceID == n.IntegrationBridge && p.IP == netip.MustParseAddr("10.10.0.31")
	})
	s.delete(source.Instances, "vm1")
	s.delete(source.Machines, "vm1")
	until(t, "the port goes", func(s state.Snapshot) bool { return s.PortByKey("fa:16:3e:00:00:31") == nil })
}

func TestAThousandVMsCreatedAtOnceHaveAnAddressEach(t *testing.T) {
	n := 1000
	if testing.Short() {
		n = 200
	}
	s := newAPIServer(t)
	w := watching(t, s.kubeconfig())
	s.apply(`
kind: NetworkAttachmentDefinition
metadata:
  name: n
  namespace: default
  annotations: {network-config: '{"type":"FLAT","mtu":1500,"gatewayIp":"10.0.0.1","cidr":"10.0.0.0/20","ipPool":{"start":"10.0.0.2","end":"10.0.15.250"}}'}
`)
	var all strings.Builder
	for i := range n {
		fmt.Fprintf(&all, `
---
kind: VirtualMachineInstance
metadata: {name: v%d, namespace: default}
spec: {domain: {devices: {interfaces: [{name: a, macAddress: "02:00:00:00:%02x:%02x"}]}}, networks: [{name: a, multus: {networkName: n}}]}
`, i, i>>8, i&0xff)
	}
	began := time.Now()
	s.apply(all.String())
	until(t, "a port for each VM", func(s state.Snapshot) bool { return s.Len(model.KindPort) == n })
	t.Logf("%d VMs have a port after %s", n, time.Since(began))
	addresses := map[netip.Addr]bool{}
	for p := range engine.db.Snapshot().Ports() {
		addresses[p.IP] = true
	}
	if delete(addresses, netip.Addr{}); len(addresses) != n {
		t.Errorf("%d addresses, want %d; %+v", len(addresses), n, w.Report())
	}
}

func TestVMsHavePortsAsSoonAsTheirNetworkIsThere(t *testing.T) {
	s := newAPIServer(t)
	w := watching(t, s.kubeconfig())
	s.apply(file(t, "vm.yaml"))
	s.apply("kind: VirtualMachine\nmetadata: {name: last, namespace: default}\nspec: {template: {metadata: {annotations: {interfaces: x}}}}")
	for len(w.Report().Refused) == 0 { // then the VM before has arrived, too
		if t.Context().Err() != nil {
			t.Fatal("the VMs don't arrive")
		}
		time.Sleep(time.Millisecond)
	}
	s.apply(file(t, "networks.yaml"))
	until(t, "the port is there", func(s state.Snapshot) bool { return s.PortByKey("fa:16:3e:00:00:31") != nil })
}

// The ports of a VM need the lists of several kinds, which arrive in any order.
func TestVMsHavePortsWhicheverListArrivesLast(t *testing.T) {
	for _, late := range []*source.Kind{source.NetworkDefinitions, source.Machines, source.Instances} {
		t.Run(late.Name, func(t *testing.T) {
			s := newAPIServer(t)
			s.apply(file(t, "networks.yaml"))
			s.apply(file(t, "vm.yaml"))
			s.apply(router1("a"))
			s.late = late
			w := watching(t, s.kubeconfig())
			until(t, "the other kinds are read", hasRouter("a", true))
			untilReason(t, w, "reading "+late.Resource.Resource)
			s.answerAll()
			until(t, "the port is there", func(s state.Snapshot) bool { return s.PortByKey("fa:16:3e:00:00:31") != nil })
		})
	}
}

func TestAServerThatCannotBeReadDeletesNothing(t *testing.T) {
	s := newAPIServer(t)
	s.apply(router1("a"))
	s.apply(router1("b"))
	w := watching(t, s.kubeconfig())
	until(t, "a", hasRouter("a", true))
	until(t, "b", hasRouter("b", true))
	untilReason(t, w, "")

	s.answer(http.StatusUnauthorized)
	untilReason(t, w, "Unauthorized")
	s.delete(source.Routers, "a") // nobody hears of it
	if snap := engine.db.Snapshot(); snap.Router("a") == nil || snap.Router("b") == nil {
		t.Error("a router is gone")
	}
	s.answer(0)
	until(t, "a goes when the server is back", hasRouter("a", false))
	untilReason(t, w, "")
	if engine.db.Snapshot().Router("b") == nil {
		t.Error("b is gone")
	}
}

func TestADeletedDefinitionDeletesNothing(t *testing.T) {
	s := newAPIServer(t)
	s.apply(router1("a"))
	s.apply(strings.ReplaceAll("kind: SecurityGroup\nmetadata: {name: %}\nspec: {id: %, name: %}", "%", "g"))
	watching(t, s.kubeconfig())
	until(t, "a", hasRouter("a", true))
	until(t, "g", func(s state.Snapshot) bool { return s.SecurityGroup("g") != nil })
	s.undefine(source.Routers)
	s.delete(source.SecurityGroups, "g") // another kind goes on
	until(t, "g goes", func(s state.Snapshot) bool { return s.SecurityGroup("g") == nil })
	if engine.db.Snapshot().Router("a") == nil {
		t.Error("the router is gone")
	}
}

func TestKubernetesIsFoundByTheAPIConfigurationOfREST(t *testing.T) {
	s := newAPIServer(t)
	s.apply(router1("a"))
	w := watching(t, "")
	untilReason(t, w, "no API configuration")
	at := netip.MustParseAddrPort(s.http.Listener.Addr().String())
	config := &model.APIConfig{Scheme: model.SchemeHTTP, IPAddress: at.Addr(), Port: int32(at.Port())}
	if _, err := engine.Create(t.Context(), config); err != nil {
		t.Fatal(err)
	}
	until(t, "a", hasRouter("a", true))
	if _, err := engine.Delete(t.Context(), model.KindAPIConfig, config.Key()); err != nil {
		t.Fatal(err)
	}
	untilReason(t, w, "no API configuration")
	if engine.db.Snapshot().Router("a") == nil {
		t.Error("the router is gone")
	}
}

func TestReportAndEventsSayWhatCannotBeHadAndWhy(t *testing.T) {
	s := newAPIServer(t)
	s.apply(router1("a"))
	s.apply("kind: VirtualRouter\nmetadata: {name: b}\nspec: {name: b}")
	w := watching(t, s.kubeconfig())
	until(t, "a", hasRouter("a", true))
	want := []Refused{{Object: "VirtualRouter b", Reason: "spec: mac is required in KubevirtRouter", Edit: "kubectl edit virtualrouters.kubevirt.io b"}}
	if r := w.Report(); !slices.Equal(r.Refused, want) || r.Server != s.http.URL {
		t.Errorf("%+v, want %+v", r, want)
	}
	for deadline := time.Now().Add(time.Minute); !slices.Equal(s.told("b"), []string{want[0].Reason}); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("events %q, want the same reason once", s.told("b"))
		}
	}
}

func TestSettingsThatCannotBeUsedAreReadAgain(t *testing.T) {
	s := newAPIServer(t)
	s.apply(router1("a"))
	late := t.TempDir() + "/kubeconfig"
	w := watching(t, late)
	untilReason(t, w, "no such file")
	if err := os.Rename(s.kubeconfig(), late); err != nil {
		t.Fatal(err)
	}
	until(t, "a", hasRouter("a", true))
}

func TestTheWatchEndsWithTheTerm(t *testing.T) {
	newCluster(t)
	s := newAPIServer(t)
	former := engine.term
	var err error
	if engine.term, err = engine.TakeTerm(t.Context(), "test", "next"); err != nil {
		t.Fatal(err)
	}
	s.apply(router1("a"))
	w := New(Config{DB: engine.db, Store: engine, Term: former, Kubeconfig: s.kubeconfig(), Logger: slog.New(slog.DiscardHandler)})
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	if err := w.Run(ctx); !errors.Is(err, store.ErrNotLeader) {
		t.Errorf("error %v, want %v", err, store.ErrNotLeader)
	}
}
