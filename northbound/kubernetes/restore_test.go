package kubernetes

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"kvnet/cluster/leader"
	"kvnet/cluster/store"
	"kvnet/internal/test/testenv"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

func TestStatusesOverruleAnOlderBackup(t *testing.T) {
	l := newRestoreLab(t)
	l.populate("red", 1)
	l.populate("blue", 2)
	l.apply("blue", stoppedYAML("vm", "app"))
	address := l.db.Snapshot().FloatingIP("red/web-1").FloatingIP.String()
	backup := l.backUp()

	l.delete(source.Machines, "blue/vm")
	l.apply("blue", stoppedYAML("vm", "app"), teamYAML(team.KindSecurityGroup, "later", "{vmSelector: {}, ingress: [{protocol: UDP}]}"))
	l.delete(source.TeamKinds[team.KindFloatingIP], "red/web-1")
	l.apply("blue", teamYAML(team.KindFloatingIP, "shop", "{vm: web-2, externalAddress: "+address+"}"))
	l.apply("red", teamYAML(team.KindFloatingIP, "web-1", "{vm: web-1}"))
	l.wantStatus(team.KindFloatingIP, "blue/shop", `"externalAddress":"`+address)
	l.converge()
	want := l.holdings()

	l.openStore(backup)
	l.must(l.lead(engine.Store))
	l.wantHoldings(want)
	released := fmt.Sprint(l.dump("blue"), l.dump("red"))
	l.changeLeader()
	if final := fmt.Sprint(l.dump("blue"), l.dump("red")); final != released {
		t.Errorf("the switches got\n%s\nand only later\n%s", released, final)
	}
}

func TestALostStoreGrantsNoRefusedMAC(t *testing.T) {
	l := newTeamLab(t)
	network := teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}")
	l.apply("blue", network, stoppedYAML("vm", "app"))
	l.apply("red", network, hypervisorYAML("app", 2, "[]"))
	want := l.holdings()
	mac := l.port("blue", "vm").MAC.String()
	for _, request := range []string{hypervisorYAML("app", 2, `["`+mac+`"]`), strings.Replace(hypervisorYAML("app", 2, "[]"), macOf(2), mac, 1)} {
		l.apply("red", request)
		l.refused(l.events(), "in use")
		l.loseStore()
		l.wantHoldings(want)
	}
}

// runWithoutError runs a function until the test ends.
// Statuses are written apart from Ports, so a store can be lost while Ports show a network that has no status yet.
func TestPortsOutliveTheStoreBeforeTheirNetworkHasAStatus(t *testing.T) {
	for name, network := range map[string]struct{ namespace, manifest string }{
		"ProviderNetwork": {"", strings.Replace(officeYAML(""), "100.102", "100.107", 1)},
		"Network":         {"blue", teamYAML(team.KindNetwork, "office", "{cidr: 10.10.0.0/24, pool: {start: 10.10.0.11, end: 10.10.0.18}}")},
	} {
		t.Run(name, func(t *testing.T) {
			l := newTeamLab(t)
			l.apply(network.namespace, network.manifest)
			vms := []string{"h", "g", "f", "e", "d", "c", "b", "a"}
			want := map[string]string{}
			for _, vm := range vms {
				l.apply("blue", stoppedYAML(vm, "office"))
				want[vm] = l.identity("blue", vm)
			}

			l.writeStatuses()
			emptyStore(t)
			l.set(manifestIn(t, network.namespace, network.manifest)[0])
			for _, vm := range vms { // without their annotations, only the Ports have the addresses
				l.set(manifestIn(t, "blue", stoppedYAML(vm, "office"))[0])
			}
			l.replaceSession(l.writer.store)
			l.must(l.restorer().restore(t.Context(), store.Freshness{}))
			l.restart()
			for _, vm := range vms {
				l.wantIdentity("after the loss", "blue", vm, want[vm])
			}
		})
	}
}

func TestExternalAddressesOutliveTheStoreBeforeTheirNetworkHasAStatus(t *testing.T) {
	l := newTeamLab(t)
	for i, namespace := range []string{"red", "green", "blue"} {
		l.populate(namespace, i+1)
	}
	want := l.holdings()

	l.writeStatuses()
	for _, o := range l.latest().All(source.TeamKinds[team.KindProviderNetwork]) {
		o.RawStatus = nil
	}
	for _, k := range source.TeamKinds {
		for _, o := range l.latest().All(k) {
			o.Spec.Allocated = team.Allocated{}
		}
	}
	emptyStore(t)
	l.replaceSession(l.writer.store)
	l.must(l.restorer().restore(t.Context(), store.Freshness{}))
	l.wantHoldings(want)
}

func runWithoutError(t *testing.T, run func(context.Context) error) {
	inBackground(t, func(ctx context.Context) {
		if err := run(ctx); err != nil {
			t.Error(err)
		}
	})
}

func newWatcher(kubeconfig string) *Watcher {
	return New(Config{DB: engine.db, Store: engine.Store, Term: engine.term, Kubeconfig: kubeconfig, Logger: slog.New(slog.DiscardHandler)})
}

func TestTheDeciderGrantsNoPrefixBeforeAllAreTakenBack(t *testing.T) {
	l := newRestoreLab(t)
	l.apply("", example(t, "provider-network.yaml")+"  routedPrefixes: [10.10.0.0/16]\n")
	route := func(namespace string, i int) {
		name := fmt.Sprint("n", i)
		l.apply(namespace, teamYAML(team.KindNetwork, name, fmt.Sprintf("{cidr: 10.10.%d.0/24}", i)),
			teamYAML(team.KindRouter, name, "{networks: ["+name+"], external: outside, routeExternal: true}"))
	}
	for _, namespace := range []string{"blue", "red"} {
		for i := range 20 {
			route(namespace, i)
		}
		l.converge()
	}
	want := l.holdings()
	route("red", 20) // its status shows no route yet
	l.writeStatuses()

	l.openStore(nil)
	w := newWatcher("")
	runWithoutError(t, leader.NewDecider(leader.DeciderConfig{
		DB: l.db, Store: engine.Store, Term: engine.term, Logger: l.log, RouteReserved: w.RouteReserved, RoutesReleased: w.RoutesReleased(),
	}).Run)
	l.must(l.lead(engine.Store))
	w.now.Store(&attempt{session: l.session})
	w.release()
	until(t, "a free prefix is granted", func(db state.Snapshot) bool {
		st := db.RouterStatus("red/n20")
		return st != nil && len(st.Routed) == 1
	})
	l.wantHoldings(want)
}

func TestWithAnIntactStoreVMsStartAlthoughListsFail(t *testing.T) {
	emptyStore(t)
	if err := engine.PutNote(t.Context(), engine.term, store.FreshnessNote, store.Freshness{}); err != nil {
		t.Fatal(err)
	}
	s := newAPIServer(t)
	s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		for _, k := range []*source.Kind{source.PortViews, source.TeamKinds[team.KindService], source.TeamKinds[team.KindRouter], source.TeamKinds[team.KindFloatingIP], source.Nodes} {
			if r.URL.Path == folder(k) {
				s.status(w, http.StatusInternalServerError, "InternalError")
				return true
			}
		}
		return false
	}
	s.apply(file(t, "networks.yaml"))
	s.apply(file(t, "vm.yaml"))
	watching(t, s.kubeconfig())
	until(t, "the VM has its port", func(db state.Snapshot) bool { return db.PortByKey("fa:16:3e:00:00:31") != nil })
}

func TestRulesWaitForKubernetesOnlyAfterARestore(t *testing.T) {
	l := newRestoreLab(t)
	if newWatcher("").Correction(t.Context()) != nil {
		t.Error("the rules of an intact store wait")
	}
	l.openStore(l.backUp())
	s := newAPIServer(t)
	s.late = source.PortViews
	w := newWatcher(s.kubeconfig())
	corrected := w.Correction(t.Context())
	isReleased := func() bool {
		select {
		case <-corrected:
			return true
		default:
			return false
		}
	}
	runWithoutError(t, w.Run)
	untilReason(t, w, "reading ports")
	if isReleased() || !strings.Contains(fmt.Sprint(w.Report()), "the restored store") {
		t.Errorf("before the Ports are read, released is %t, and the report %v", isReleased(), w.Report())
	}
	s.answerAll()
	testenv.Until(t, "the rules are released", isReleased)
	if newWatcher("").Correction(t.Context()) != nil {
		t.Error("the next leader waits again")
	}
}

func TestADeletedProviderNetworkKeepsItsAddressesFromItsWire(t *testing.T) {
	l := newRestoreLab(t)
	single := strings.Replace(officeYAML(""), "100.102", "100.100", 1)
	l.apply("", single, strings.Replace(single, "office", "twin", 1))
	l.apply("blue", stoppedYAML("vm", "office"))
	l.apply("red", stoppedYAML("vm", "twin"))
	l.delete(source.TeamKinds[team.KindProviderNetwork], "office")
	l.changeLeader()
	l.wantIdentity("while the former holder waits", "red", "vm", "no port")
	l.delete(source.Machines, "blue/vm")
	l.converge()
	l.refused(l.identity("red", "vm"), "198.51.100.100")
}

func TestAServiceSharesAReservedAddressOnceItsRouterHasIt(t *testing.T) {
	l := newRestoreLab(t)
	l.populate("blue", 1)
	address := l.db.Snapshot().Router("blue/edge").SNATIP().String()
	l.delete(source.TeamKinds[team.KindProviderNetwork], "outside")
	l.apply("blue", serviceYAML("shared", "kvnet.io/share-address: router", "selector: {app: web}, ports: [{port: 81}]"))
	l.apply("", example(t, "provider-network.yaml"))
	l.wantStatus(team.KindService, "blue/shared", `"ip":"`+address)
}

func TestARestoreWaitsForAForbiddenKindButNotForAMissingOne(t *testing.T) {
	l := newRestoreLab(t)
	l.openStore(l.backUp())
	s := newAPIServer(t)
	s.old = true
	var granted atomic.Bool
	s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		switch {
		case r.URL.Query().Get("resourceVersion") == "0":
			t.Errorf("%s accepts an outdated response", r.URL)
			return false
		case r.URL.Path == folder(source.ProviderViews):
			s.status(w, http.StatusNotFound, "NotFound")
		case r.URL.Path == folder(source.PortViews) && !granted.Load():
			s.status(w, http.StatusForbidden, "Forbidden")
		default:
			return false
		}
		return true
	}
	w := newWatcher(s.kubeconfig())
	w.Correction(t.Context())
	runWithoutError(t, w.Run)
	testenv.Until(t, "the report names the kind and the remedy", func() bool {
		return slices.ContainsFunc(w.Report().Refused, func(r Refused) bool {
			return strings.HasSuffix(r.Reason, "until kvnet may list ports.kvnet.io") && strings.Contains(r.Remedy, "roles")
		})
	})
	granted.Store(true)
	testenv.Until(t, "the store is corrected", func() bool { return newWatcher("").Correction(t.Context()) == nil })
}

func TestARestoreKeepsAllOfAVMWithInvalidAnnotationsInAnONOSStyleNetwork(t *testing.T) {
	l := newRestoreLab(t)
	var zone uint16
	l.drawZone = func() uint16 {
		zone++
		return zone
	}
	backup := l.backUp()
	l.set(appIn(t, "blue", 1, ""))
	g := guest{name: "vm", network: "app", meta: `annotations: {securityGroups: '["web"]', interfaces: '[{"network":"app","allowedAddresses":["10.1.0.200"]}]'}`}
	l.apply("blue", g.machine(), g.instance(runningOn("w1", macOf(1))))
	g.meta = "annotations: {securityGroups: broken, interfaces: broken}"
	l.apply("blue", g.machine())
	l.converge()
	want := l.holdings()
	l.replaceStore(backup)
	l.wantHoldings(want)
	p := l.port("blue", "vm")
	wantEqual(t, "the groups and allowed addresses", fmt.Sprint(p.SecurityGroups, p.AllowedAddresses), "[web] [10.1.0.200/32]")
}
