package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"strings"
	"testing"

	"kvnet/internal/dedup"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/southbound/externalids"
)

// podLab plays the plugin and the OVSDB of the node w1.
type podLab struct {
	*teamLab
	links map[string]model.Interface // by namespace/pod/interface
}

func newPodLab(l *teamLab) podLab {
	l.inputs.AttachPods = true
	l.apply("default", "{apiVersion: v1, kind: Service, metadata: {name: kubernetes}, spec: {clusterIPs: [10.96.0.1]}}")
	l.apply("kube-system", "{apiVersion: v1, kind: Service, metadata: {name: dns}, spec: {clusterIPs: [10.97.0.10]}}")
	l.apply("blue", example(l.t, "team.yaml"))
	return podLab{l, map[string]model.Interface{}}
}

// podYAML is a ready pod with the label app: web, and the port http.
func podYAML(name, networks string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s, labels: {app: web}, annotations: {k8s.v1.cni.cncf.io/networks: %q}},
  spec: {nodeName: w1, containers: [{ports: [{name: http, containerPort: 8080}]}]}, status: {phase: Running, conditions: [{type: Ready, status: "True"}]}}`, name, networks)
}

func (l podLab) observe() {
	l.db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1", Managed: true}, Interfaces: slices.Collect(maps.Values(l.links))}})
	l.drain()
}

// plug is ADD for namespace/pod/interface.
func (l podLab) plug(name string) externalids.IPConfig {
	l.t.Helper()
	db := l.db
	l.t.Cleanup(func() { db.HostsObserved([]state.Observation{{Hostname: "w1"}}) })
	link := model.Interface{Hostname: "w1", Name: name, Up: true, Plugin: true, Pod: name, ID: string(l.latest().PodNamed(path.Dir(name)).UID) + "/" + path.Base(name)}
	link.IPRequest.State = model.IPPending
	l.links[name] = link
	l.observe()
	r, known := l.responseFor(db.Snapshot().Interface("w1", name))
	if !known {
		l.t.Fatalf("no response for %s: %s", name, l.events())
	}
	link.IPRequest.State = model.IPIgnored
	if p := r.Port; p != nil {
		link.IPRequest = model.IPRequest{State: model.IPGranted, NetworkID: p.NetworkID, MAC: p.MAC, IP: p.IP, IP6: db.Snapshot().Network(p.NetworkID).Addressing6().OfPort(p)}
	}
	l.links[name] = link
	if r.Config.Refusal != "" {
		delete(l.links, name)
	}
	l.observe()
	return r.Config
}

func (l podLab) unplug(name string) {
	delete(l.links, name)
	l.observe()
}

func (l podLab) start(namespace, name, networks string) externalids.IPConfig {
	l.t.Helper()
	l.apply(namespace, podYAML(name, networks))
	return l.plug(namespace + "/" + name + "/net1")
}

// ports returns the addresses of all pods' ports.
func (l podLab) ports() map[string]netip.Addr {
	out := map[string]netip.Addr{}
	for p := range l.db.Snapshot().Ports() {
		if p.IsPod() {
			out[p.Origin.Path()+"/"+p.Origin.Part] = p.IP
		}
	}
	return out
}

func withIPs(namespace, network, ip string) string {
	return fmt.Sprintf(`[{"namespace":%q,"name":%q,"ips":[%q]}]`, namespace, network, ip)
}

func TestAPodsPortLastsFromADDUntilItsEnd(t *testing.T) {
	l := newPodLab(newTeamLab(t))
	const link = "blue/a/net1"
	l.apply("blue", podYAML("a", withIPs("", "app", "10.10.0.5/24")))
	wantEqual(t, "before ADD", l.ports(), "map[]")
	wantEqual(t, "the response", l.plug(link).Subnets, "[{10.10.0.0/24 10.10.0.5 10.10.0.1 [10.20.0.0/24]}]")
	l.unplug(link)
	wantEqual(t, "after DEL", l.ports(), "map[blue/a/net1:10.10.0.5]")
	l.plug(link)
	for _, edit := range []string{"[", "other@x", withIPs("", "db", "10.20.0.6")} {
		l.apply("blue", podYAML("a", edit))
		wantEqual(t, "after the edit "+edit, l.ports(), "map[blue/a/net1:10.10.0.5]")
	}
	l.plug(link)
	wantEqual(t, "after the next ADD", l.ports(), "map[blue/a/net1:10.20.0.6]")

	unisolated := l.links[link]
	unisolated.IPRequest = model.IPRequest{}
	l.links[link] = unisolated
	l.observe()
	wantEqual(t, "after an ADD that does not ask", l.ports(), "map[]")

	l.plug(link)
	l.apply("blue", podYAML("a", "other@x"))
	l.unplug(link)
	wantEqual(t, "without entry and interface", l.ports(), "map[]")

	l.start("blue", "a", "app")
	l.unset(l.latest().PodNamed("blue/a"))
	l.apply("blue", podYAML("a", "app"))
	wantEqual(t, "of a successor", l.ports(), "map[]")
}

func TestARefusedPodLearnsWhyAndTakesNoAddress(t *testing.T) {
	l := newPodLab(newTeamLab(t))
	l.apply("red", teamYAML(team.KindNetwork, "tiny", "{cidr: 10.1.0.0/24, pool: {start: 10.1.0.2, end: 10.1.0.2}}"),
		teamYAML(team.KindNetwork, "api", "{cidr: 10.96.0.0/24}"), teamYAML(team.KindNetwork, "dns", "{cidr: 10.97.0.0/24}"))
	first := l.start("red", "first", "tiny")
	for networks, want := range map[string]string{
		"tiny": "Widen", "api": "covers 10.96.0.1", "dns": "covers 10.97.0.10", "blue/app": "admits the VMs of namespace red", "outside": "is external",
		"tiny@other":                                  "entries of the annotation",
		withIPs("", "tiny", "10.1.0.2"):               `in use by pod "first"`,
		withIPs("", "tiny", "10.2.0.2"):               "not a host address",
		withIPs("", "tiny", "10.1.0.1"):               "gateway",
		withIPs("", "tiny", "fd00::1"):                "cannot be requested",
		`[{"name":"tiny","mac":"` + first.MAC + `"}]`: "strategy Recreate",
	} {
		refusal := l.start("red", "second", networks).Refusal
		t.Log(refusal)
		l.refused(refusal, want)
		wantEqual(t, networks, l.ports(), "map[red/first/net1:10.1.0.2]")
	}
	l.apply("blue", podYAML("many", strings.Repeat("app,", source.MaxPodPorts+1)))
	for i := range source.MaxPodPorts {
		l.refused(l.plug(fmt.Sprint("blue/many/net", i+1)).Refusal)
	}
	l.refused(l.plug("blue/many/net9").Refusal, "at most 8")

	l.apply("blue", strings.Replace(podYAML("static", "app"), "annotations: {", "annotations: {kubernetes.io/config.mirror: hash, ", 1))
	static, _ := l.responseFor(&model.Interface{Pod: "blue/static/net1", ID: "hash/net1"})
	l.refused(static.Config.Refusal, "static pod")
}

func TestAPodGetsOnlyWhatIsSafeToConfigure(t *testing.T) {
	l := newPodLab(newTeamLab(t))
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, namespaceSelector: {}}"), teamYAML(team.KindNetwork, "api", "{cidr: 10.96.0.0/24}"),
		teamYAML(team.KindRouter, "edge", "{networks: [app, db, api]}"), teamYAML(team.KindNetwork, "own", "{cidr: 10.30.0.0/24, ipv4Mode: External}"),
		`{kind: NetworkAttachmentDefinition, metadata: {name: written}, spec: {config: '{"type":"kvnet","name":"app","attachPods":true}'}}`)
	wantEqual(t, "the owner's routes", l.start("blue", "a", "app").Subnets[0].Routes, "[10.20.0.0/24]")
	wantEqual(t, "a guest's routes", l.start("red", "a", "blue/app").Subnets[0].Routes, "[]")
	wantEqual(t, "External", l.start("blue", "b", "own").Subnets[0].Address.IsValid(), "false")
	wantEqual(t, "External with ips", l.start("blue", "c", withIPs("", "own", "10.30.0.9")).Subnets[0].Address, "10.30.0.9")
	wantEqual(t, "a hand-written definition", l.start("blue", "d", "written").Encode(), "{}")
	l.refused(fmt.Sprint(l.session.events.Queued()), "interface net1 passes no traffic")
	l.apply("blue", example(t, "team.yaml"))
	wantEqual(t, "when sharing has ended", slices.Sorted(maps.Keys(l.ports())), "[blue/a/net1 blue/b/net1 blue/c/net1]")
}

func TestALostPortReturnsWithItsAddress(t *testing.T) {
	l := newPodLab(newTeamLab(t))
	shared := teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, namespaceSelector: {}}")
	l.apply("blue", shared)
	had := l.start("blue", "a", "app")
	want := fmt.Sprint(l.ports())
	request := fmt.Sprintf(`annotations: {interfaces: '[{"network":"app","ipAddress":"%s"}]'}`, had.Subnets[0].Address)
	l.apply("red", instanceYAML("address", "blue/app", "02:00:00:00:00:01", true, request), instanceYAML("mac", "blue/app", had.MAC, true, ""))
	// returnAfter applies the Network again, and lets some VMs ask before the pod.
	returnAfter := func(vms ...string) {
		l.set(manifestIn(t, "blue", shared)[0])
		l.must(l.reconcile(t.Context(), teamSubject(team.Ref{Kind: team.KindNetwork, Namespace: "blue", Name: "app"})))
		for _, vm := range vms {
			t.Log(l.reconcile(t.Context(), subject{model.KindPort, vm}))
		}
		l.drain()
	}
	l.delete(source.TeamKinds[team.KindNetwork], "blue/app")
	wantEqual(t, "without the Network", l.ports(), "map[]")
	returnAfter("red/address", "red/mac")
	wantEqual(t, "with the Network", l.ports(), want)

	l.delete(source.TeamKinds[team.KindNetwork], "blue/app")
	l.apply("blue", instanceYAML("own", "app", "02:00:00:00:00:02", true, request))
	returnAfter("blue/own")
	wantEqual(t, "when its team has taken the address", l.ports(), "map[]")
	l.refused(l.events(), "recreate the pod")
}

func TestAFullPoolGivesNoOtherTeamTheAddressOfALostPort(t *testing.T) {
	l := newPodLab(newTeamLab(t))
	offer := func(selector string) {
		l.apply("", teamYAML(team.KindProviderNetwork, "lan", "{physicalNetwork: lan, cidr: 10.1.0.0/24, pool: {start: 10.1.0.2, end: 10.1.0.2}, namespaceSelector: "+selector+"}"))
	}
	offer("{}")
	l.start("blue", "a", "lan")
	offer("{matchLabels: {team: red}}")
	wantEqual(t, "without a grant", l.ports(), "map[]")
	l.refused(l.start("red", "b", "lan").Refusal, "Widen")
	offer("{}")
	wantEqual(t, "with the grant", l.ports(), "map[blue/a/net1:10.1.0.2]")
}

func TestAPodTakesNothingOfAVMWithItsName(t *testing.T) {
	l := newPodLab(newTeamLab(t))
	l.apply("blue", podYAML("web-1", "app@net"))
	ip := l.plug("blue/web-1/net").Subnets[0].Address
	shown := func() string {
		s := team.ReadPort(l.latest().At(source.PortViews, "blue/web-1.net").RawStatus)
		return fmt.Sprintf("vm=%s pod=%s", s.VM, s.Pod)
	}
	wantEqual(t, "the Port", shown(), "vm= pod=web-1")
	l.apply("blue", teamYAML(team.KindFloatingIP, "by-address", fmt.Sprintf("{network: app, address: %s}", ip)), teamYAML(team.KindFloatingIP, "by-name", `{vm: "pod:web-1"}`))
	wantEqual(t, "its floating IPs", team.ExternalAddresses(l.db.Snapshot().View, "blue/app", ip), "[]")
	classless := manifestIn(t, "blue", "{apiVersion: v1, kind: Service, metadata: {name: other}, spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 80}]}}")[0]
	classless.ServeByDefault()
	l.set(classless)
	l.drain()
	l.has(model.KindLoadBalancer, "blue/web")
	wantEqual(t, "warnings", fmt.Sprint(unreachableVMs(l.latest(), classless), l.port("blue", "pod:web-1").ForeignInterfaces, l.errs[subject{"SecurityGroup", "blue/web"}]), "[] <nil>")

	l.apply("blue", instanceYAML("web-1", "app", "02:00:00:00:00:01", true, webLabel))
	wantEqual(t, "the Port beside the VM", shown(), "vm=web-1 pod=")
	wantEqual(t, "the pod's DNS name", team.VMPort(l.db.Snapshot().View, l.port("blue", "pod:web-1")).DNSName, "")
	wantEqual(t, "members", len(l.db.Snapshot().LoadBalancer("blue/web").Members), "2")
	wantEqual(t, "warnings of both", slices.Concat(vmWarnings(l.latest(), l.latest().VM("blue/web-1")), vmWarnings(l.latest(), l.latest().PodNamed("blue/web-1"))), "[]")
}

func TestAServiceFollowsItsReadyPods(t *testing.T) {
	l := newPodLab(newTeamLab(t))
	l.apply("blue", serviceYAML("web", "", "selector: {app: web}, ports: [{port: 80, targetPort: http}]"))
	expect := func(when, want string) {
		t.Helper()
		lb := l.db.Snapshot().LoadBalancer("blue/web")
		wantEqual(t, when, fmt.Sprint(lb.Members, *cmp.Or(lb.Rules[0].TargetPort, new(int32)), len(lb.Instances), lb.VIP.IsValid()), want+" true")
	}
	expect("without pods", "[] 8080 0")
	l.wantStatus(team.KindService, "blue/web", "Waiting")
	l.start("blue", "old", withIPs("", "app", "10.10.0.5"))
	expect("with one", "[10.10.0.5] 8080 0")
	newer := strings.Replace(podYAML("new", withIPs("", "app", "10.10.0.6")), "8080", "9090", 1)
	l.apply("blue", strings.Replace(newer, "True", "False", 1))
	l.plug("blue/new/net1")
	expect("while the newer is not ready", "[10.10.0.5] 8080 0")
	l.apply("blue", newer)
	expect("with another number", "[10.10.0.6] 9090 0")
	l.apply("blue", strings.Replace(newer, "labels:", `deletionTimestamp: "2026-01-01T00:00:00Z", labels:`, 1))
	expect("while it terminates", "[10.10.0.5] 8080 0")
	wantEqual(t, "ports", len(l.ports()), "2")

	l.unsynced(source.Pods)
	views := l.viewWrites
	wantEqual(t, "writes of a leader without the list", l.restart()+l.viewWrites-views, "0")
	l.apply("blue", instanceYAML("vm", "app", "02:00:00:00:00:01", true, webLabel+`, annotations: {interfaces: '[{"network":"app","ipAddress":"10.10.0.7"}]'}`))
	expect("with a new VM meanwhile", "[10.10.0.5 10.10.0.7] 8080 1")
}

func TestDefinitionsAttachPodsAndKeepAnnotations(t *testing.T) {
	l := newPodLab(newTeamLab(t))
	l.apply("blue", `{kind: NetworkAttachmentDefinition, metadata: {name: app, labels: {kvnet.io/managed: "true"}, annotations: {forklift.konveyor.io/route: a, network-config: b}}}`)
	o := l.latest().At(source.NetworkDefinitions, "blue/app")
	wantEqual(t, "the definition", fmt.Sprint(strings.Contains(o.Plugin.Text, `"attachPods":true`), o.Annotations), "true map[forklift.konveyor.io/route:a]")
}

func TestPodsAreListedOnlyOnRequestAndFewAreKept(t *testing.T) {
	for _, c := range []struct {
		attach, oldServer bool
		kept              string
	}{{false, false, "[]"}, {true, false, "[Pod a Pod edited]"}, {true, true, "[Pod a Pod edited]"}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			s := newAPIServer(t)
			s.old = c.oldServer
			s.intercept = func(_ http.ResponseWriter, r *http.Request) bool {
				q := r.URL.Query()
				if r.URL.Path == folder(source.Pods) && (!c.attach || !q.Has("fieldSelector") || !q.Has("watch") && !q.Has("limit")) {
					t.Errorf("the server requests %s", r.URL)
				}
				return false
			}
			for _, pod := range []string{
				podYAML("a", "app"), podYAML("plain", ""),
				strings.Replace(podYAML("virt-launcher-a", "app"), "labels:", "ownerReferences: [{kind: VirtualMachineInstance, name: a}], labels:", 1),
				strings.Replace(podYAML("edited", "[{},{}]"), "/networks", "/network-status", 1),
			} {
				s.apply(pod)
			}
			w := watchingWith(t, Config{Kubeconfig: s.kubeconfig(), AttachPods: c.attach})
			untilReason(t, w, "")
			objects := w.now.Load().session.inputs.Cache
			testenv.Until(t, "all lists", func() bool { return objects.Snapshot().Listed(source.Kinds...) })
			wantEqual(t, "pods", objects.Snapshot().All(source.Pods), c.kept)
		})
	}
}

func TestPortsEqualLivePodsThroughLostStores(t *testing.T) {
	stores := newRestoreLab(t)
	stores.oneWriter = testing.Short()
	l := newPodLab(stores.teamLab)
	l.apply("blue", teamYAML(team.KindNetwork, "small", "{cidr: 10.1.0.0/29, namespaceSelector: {}}")) // so that addresses change hands
	check := func(when string) {
		t.Helper()
		want := map[string]netip.Addr{}
		for name, link := range l.links {
			want[name] = link.IPRequest.IP
		}
		wantEqual(t, when, l.ports(), fmt.Sprint(want))
		wantEqual(t, when+": different addresses", len(dedup.List(slices.Collect(maps.Values(want)))), fmt.Sprint(len(want)))
	}
	for seed := range uint64(3) {
		random := rand.New(rand.NewPCG(seed, 0))
		for _, backup := range [][]byte{stores.backUp(), nil} {
			for range 25 {
				namespace := []string{"blue", "red"}[random.IntN(2)]
				pod := fmt.Sprint("pod-", random.IntN(4))
				link := namespace + "/" + pod + "/net1"
				if random.IntN(3) == 0 {
					l.delete(source.Pods, source.PodPath(namespace, pod))
					l.unplug(link)
				} else {
					l.start(namespace, pod, "blue/small")
				}
				check(link)
			}
			stores.converge()
			stores.openStore(backup)
			stores.leadWithoutList(source.Pods, http.StatusServiceUnavailable)
			stores.changeLeader()
			check("before any OVSDB is read")
			l.observe()
			check("after the restore")
		}
	}
}

func TestAPodWithTheNameOfALauncherIsNoVMs(t *testing.T) {
	s := newAPIServer(t)
	s.apply(podYAML("virt-launcher-tools", "app"))
	w := watchingWith(t, Config{Kubeconfig: s.kubeconfig(), AttachPods: true})
	untilReason(t, w, "")
	objects := w.now.Load().session.inputs.Cache
	testenv.Until(t, "the pod", func() bool { return objects.Snapshot().Len(source.Pods) == 1 })
	pod := objects.Snapshot().All(source.Pods)[0]
	testenv.Until(t, "the response to its plugin", func() bool {
		_, known := w.MACOf(pod.Namespace, pod.PodInterfaceID("net1"))
		refusal, _ := w.RefusalOf("w1", pod.Namespace, pod.PodInterfaceID("net1"))
		return known && refusal == externalids.NotALauncher
	})
}
