package kubernetes

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testseed"
)

const (
	allocatedKey = "kvnet.io/allocated"
	// savedKinds are in the order in which Velero restores them.
	savedKinds = "services,availablenetworks,kfip,network-attachment-definitions,knet,kport,kpnet,krouter,virtualmachines"
	// egressNode makes kvnet create node-egress.
	egressNode = `{apiVersion: v1, kind: Node, status: {addresses: [{type: InternalIP, address: 127.0.0.9}]}, metadata: {name: w1, annotations: {
  sonaproject.github.io/gateway-config: '{"gatewayBridgeName":"kvnet-egress","runVMs":true}',
  sonaproject.github.io/physnet-config: '[{"network":"kvnet-egress","interface":"kvnet-egress"}]'}}}`
	egressRestrictions = `{"blockedPrefixes":["192.0.2.0/24"],"namespaceSelector":{"matchLabels":{"team":"a"}}}`
)

var restoredTeams = []string{"a", "b", "c"}

// restoreWorld has random teams, whose pools have few free addresses.
type restoreWorld struct {
	*world
	random *rand.Rand
	// networks are the manifests of both kinds, as a repository has them.
	networks []string
	// want has the values that must last, by stored object.
	want map[string]string
}

func newInstallation(t testing.TB) *world {
	w := newWorld(t)
	w.must(errors.Join(w.kvnet.Stop(), w.api.InstallTeamKinds(w.ctx)))
	w.sh(`kubectl create clusterrole egress --verb create --resource providernetworks.kvnet.io
		kubectl create clusterrolebinding egress --clusterrole egress --serviceaccount kvnet:kvnet
		for name in thief ` + strings.Join(restoredTeams, " ") + `; do kubectl create namespace $name; done`)
	w.kubectlWith("create", egressNode)
	w.must(w.kvnet.Start(w.ctx))
	w.until(networking+"/network", "node-egress")
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) kubectlWith(verb string, manifests ...string) {
	w.t.Helper()
	_, err := w.api.Feed(w.ctx, "---\n"+strings.Join(manifests, "\n---\n"), "kubectl "+verb+" -f -")
	w.must(err)
}

func namespacedManifest(kind, namespace, name, spec string) string {
	return fmt.Sprintf("{apiVersion: kvnet.io/v1alpha1, kind: %s, metadata: {namespace: %q, name: %s}, spec: {%s}}", kind, namespace, name, spec)
}

func (w *restoreWorld) shuffled(list []string) []string {
	list = slices.Clone(list)
	w.random.Shuffle(len(list), reflect.Swapper(list))
	return list
}

// populate creates the teams. The pools keep just enough free addresses for the objects of forge.
func (w *restoreWorld) populate() {
	var others []string
	vms := 0
	for _, team := range restoredTeams {
		count := 3 + w.random.IntN(4)
		vms += count
		w.networks = append(w.networks,
			namespacedManifest("Network", team, "app", fmt.Sprintf("cidr: 10.10.0.0/24, pool: {start: 10.10.0.11, end: 10.10.0.%d}, cidr6From: outside", 10+count+4)),
			namespacedManifest("Network", team, "db", "cidr: 10.20.0.0/28, cidr6From: outside, ipv6Mode: SLAAC"))
		others = append(others, namespacedManifest("Router", team, "edge", "networks: [db, app], external: outside"))
		for i := range count {
			name := fmt.Sprint("vm", i)
			others = append(others, namespacedManifest("FloatingIP", team, fmt.Sprint("ip", w.random.Uint32()), "network: app, vm: "+name),
				fmt.Sprintf(`{apiVersion: kubevirt.io/v1, kind: VirtualMachine, metadata: {namespace: %s, name: %s}, spec: {runStrategy: Manual, template: {
  metadata: {labels: {app: web}}, spec: {domain: {devices: {interfaces: [{name: app, bridge: {}}, {name: db, bridge: {}}, {name: office, bridge: {}}]}},
  networks: [{name: app, multus: {networkName: app}}, {name: db, multus: {networkName: db}}, {name: office, multus: {networkName: office}}]}}}}`, team, name))
		}
		for i, key := range []string{"router", "pair", "pair"} {
			others = append(others, fmt.Sprintf(`{apiVersion: v1, kind: Service, metadata: {namespace: %s, name: web%d, annotations: {kvnet.io/share-address: %s}},
  spec: {type: LoadBalancer, loadBalancerClass: kvnet.io/lb, allocateLoadBalancerNodePorts: false, selector: {app: web}, ports: [{port: 8%[2]d}]}}`, team, i, key))
		}
	}
	w.networks = append(w.networks,
		namespacedManifest("ProviderNetwork", "", "outside", fmt.Sprintf("physicalNetwork: outside, external: true, namespaceSelector: {}, cidr: 203.0.113.0/24, "+
			"routedPrefixes: ['2001:db8:1::/61'], pool: {start: 203.0.113.11, end: 203.0.113.%d}", 10+vms+2*len(restoredTeams)+2)),
		namespacedManifest("ProviderNetwork", "", "office", fmt.Sprintf("physicalNetwork: lan, vlan: 100, namespaceSelector: {}, cidr: 198.51.100.0/24, "+
			"pool: {start: 198.51.100.11, end: 198.51.100.%d}", 10+vms+2)))
	w.kubectlWith("create", w.shuffled(slices.Concat(w.networks, others))...)
	w.sh(`kubectl patch kpnet node-egress --type merge -p '{"spec":` + egressRestrictions + `}'`)
	for _, team := range restoredTeams { // without a plugin, these get other MACs than kvnet chose
		vm := w.vm(team, "vm0")
		w.run(vm.Start("w1"))
		for _, nic := range vm.NICs() {
			w.until(networking+"/port/"+nic.MAC, "vm0")
		}
	}
	testenv.Eventually(w.t, "all objects have their values", func() error {
		w.want = w.values()
		if total := 4*vms + 9*len(restoredTeams); len(w.want) != total {
			return fmt.Errorf("%d of %d: %v", len(w.want), total, w.want)
		}
		return w.recorded()
	})
}

// values reads the store.
func (w *restoreWorld) values() map[string]string {
	out := map[string]string{}
	for _, kind := range []string{"port", "network", "router", "floating-ip", "loadbalancer"} {
		var lists map[string][]struct {
			ID, Name, NetworkID, VMName                   string
			MACAddress, IPAddress, CIDR6, FloatingIP, VIP string
			External                                      [1]struct{ IP string }
		}
		w.must(w.kvnet.Read(w.ctx, networking+"/"+kind, &lists))
		for _, o := range slices.Concat(slices.Collect(maps.Values(lists))...) {
			key := strings.Join([]string{kind, o.ID, o.Name, o.NetworkID, o.VMName, o.MACAddress}, " ")
			if value := cmp.Or(o.IPAddress, o.CIDR6, o.FloatingIP, o.VIP, o.External[0].IP); value != "" {
				out[key] = strings.TrimSpace(value + " " + strings.ToLower(o.MACAddress))
			}
		}
	}
	return out
}

// recorded checks that both statuses and annotations have caught up.
func (w *restoreWorld) recorded() error {
	for _, part := range []string{".status", `.metadata.annotations.kvnet\.io/allocated`} {
		text := w.sh("kubectl get -A " + savedKinds + " -o 'jsonpath={.items[*]" + part + "}'")
		for key, values := range w.want {
			for value := range strings.FieldsSeq(values) {
				if !strings.Contains(text, `"`+value+`"`) {
					return fmt.Errorf("no %s has %s of %s", part, value, key)
				}
			}
		}
	}
	for line := range strings.SplitSeq(w.sh(`kubectl get -A kfip,krouter,services --field-selector metadata.name!=kubernetes,metadata.namespace!=kvnet --no-headers \
		-o 'custom-columns=:.metadata.name,:.status.externalAddress,:.status.loadBalancer.ingress[0].ip'`), "\n") {
		if !strings.Contains(line, "203.0.113.") {
			return fmt.Errorf("a status lacks its address: %s", line)
		}
	}
	return nil
}

// ports is what the teams see, with the addresses of both families.
func (w *restoreWorld) ports() string {
	return w.sh(`kubectl get kport -A --no-headers -o custom-columns=:.metadata.namespace,:.metadata.name,:.status.mac,:.status.addresses,:.status.externalAddresses |
		tr -s ' ' | sed '/^thief/d; / clone/d'`)
}

func (w *restoreWorld) expectUnchanged(when, ports string) {
	w.t.Helper()
	testenv.Eventually(w.t, when, func() (err error) {
		got := w.values()
		for key, want := range w.want {
			if got[key] != want {
				err = errors.Join(err, fmt.Errorf("%s has %q, want %s", key, got[key], want))
			}
		}
		if err != nil {
			return err
		}
		if now := w.ports(); now != ports {
			return fmt.Errorf("the Ports are\n%s\nwant\n%s", now, ports)
		}
		return w.recorded()
	})
}

// backup returns objects as Velero would create them.
func (w *world) backup(arguments string) (out []unstructured.Unstructured) {
	var list unstructured.UnstructuredList
	w.must(json.Unmarshal([]byte(w.sh("kubectl get -o json "+arguments)), &list))
	for _, o := range list.Items {
		saved := unstructured.Unstructured{Object: map[string]any{"apiVersion": o.GetAPIVersion(), "kind": o.GetKind()}}
		if spec, ok := o.Object["spec"].(map[string]any); ok {
			delete(spec, "clusterIP")
			delete(spec, "clusterIPs")
			saved.Object["spec"] = spec
		}
		saved.SetNamespace(o.GetNamespace())
		saved.SetName(o.GetName())
		saved.SetLabels(o.GetLabels())
		saved.SetAnnotations(o.GetAnnotations())
		out = append(out, saved)
	}
	return out
}

func (w *world) encode(objects []unstructured.Unstructured) (out []string) {
	for _, o := range objects {
		text, err := o.MarshalJSON()
		w.must(err)
		out = append(out, string(text))
	}
	return out
}

// forge clones a VM, and copies objects to another team with annotations that name the copies.
func (w *restoreWorld) forge() {
	objects := w.backup("-n a virtualmachine/vm1 virtualmachine/vm2 knet/app knet/db krouter/edge")
	objects[0].SetName("clone")
	for _, o := range objects[1:] {
		o.SetNamespace("thief")
		o.SetAnnotations(map[string]string{allocatedKey: strings.Replace(o.GetAnnotations()[allocatedKey], `"namespace":"a"`, `"namespace":"thief"`, 1)})
	}
	w.kubectlWith("create", w.encode(objects)...)
	testenv.Until(w.t, "each copy has an event about the value that it did not get", func() bool {
		return w.sh("kubectl -n thief get events --field-selector reason=AllocationChanged -o 'jsonpath={.items[*].involvedObject.name}' | xargs -n1 | sort -u | xargs") == "app db edge vm2"
	})
	w.until(networking+"/port", `"clone"`)
	testenv.Until(w.t, "the clone has an annotation of its own", func() bool {
		return strings.Contains(w.sh(`kubectl -n a get virtualmachine clone -o 'jsonpath={.metadata.annotations.kvnet\.io/allocated}'`), `"clone"`)
	})
}

// emptyStore also removes the annotations, which an earlier release has not written.
func (w *restoreWorld) emptyStore() {
	w.must(errors.Join(w.kvnet.Stop(), os.RemoveAll(w.kvnet.DataDir())))
	w.sh("kubectl annotate -A --all services,kfip,knet,kpnet,krouter,virtualmachines " + allocatedKey + "-")
	w.must(w.kvnet.Start(w.ctx))
}

func (w *restoreWorld) prune() {
	w.kubectlWith("delete", w.shuffled(w.networks)...)
	testenv.Within(w.t, 3*testenv.Timeout, "the networks are gone", func() error { // kvnet deletes nothing in the first minute of a CRD
		for key := range w.values() {
			if !strings.Contains(key, "thief/") {
				return fmt.Errorf("%s is left", key)
			}
		}
		return nil
	})
	w.kubectlWith("create", w.shuffled(w.networks)...)
}

// restoreElsewhere makes the writes of the two restores in docs/tasks/velero.md.
func (w *restoreWorld) restoreElsewhere() {
	providers := w.encode(w.backup("kpnet"))
	all := w.encode(w.backup("-A " + savedKinds))
	if w.random.IntN(2) == 0 {
		all = w.shuffled(all)
	}
	w.must(w.kvnet.Stop())
	w.world = newInstallation(w.t)
	w.kubectlWith("apply --server-side --force-conflicts", providers...)
	failures, err := w.api.Feed(w.ctx, strings.Join(all, "\n"), "kubectl create -f - 2>&1 >/dev/null | sed /AlreadyExists/d")
	if err != nil || failures != "" {
		w.t.Fatal(err, failures)
	}
	w.until(networking+"/network", `"blockedPrefixes":["192.0.2.0/24"]`)
	if got := w.sh("kubectl get kpnet node-egress -o 'jsonpath={.spec.namespaceSelector.matchLabels.team}'"); got != "a" {
		w.t.Errorf("node-egress selects team %q", got)
	}
}

func TestChosenValuesOutliveTheStoreTheClusterAndTheNetworks(t *testing.T) {
	w := &restoreWorld{world: newInstallation(t), random: rand.New(rand.NewPCG(testseed.Get(t), 0))}
	w.populate()
	ports := w.ports()
	w.forge()
	w.expectUnchanged("after forged annotations and a clone", ports)
	if events := w.sh("kubectl -n a get events -o name --field-selector involvedObject.name=clone,reason=AllocationChanged"); events != "" {
		t.Errorf("the clone gets warnings: %s", events)
	}
	disasters := map[string]func(){"an emptied store": w.emptyStore, "pruned networks": w.prune, "a restore by Velero": w.restoreElsewhere}
	for _, name := range w.shuffled(slices.Sorted(maps.Keys(disasters))) {
		t.Log(name)
		disasters[name]()
		w.expectUnchanged("after "+name, ports)
	}

	t.Log("kvnet may patch nothing else")
	w.sh(`kubectl -n a create role get --verb get --resource virtualmachines,services,networks.kvnet.io # kubectl reads first
		kubectl -n a create rolebinding get --role get --serviceaccount kvnet:kvnet`)
	for _, object := range []string{"virtualmachine/vm1", "service/web0", "knet/app"} {
		for _, patch := range []string{
			`{"metadata":{"annotations":{"x":"y"}}}`, `{"metadata":{"annotations":null}}`, `{"metadata":{"labels":{"x":"y"}}}`,
			`{"metadata":{"finalizers":["a.io/b"]}}`, `{"spec":{"runStrategy":"Halted","mtu":1300,"sessionAffinity":"ClientIP"}}`,
		} {
			_, err := w.api.Sh(w.ctx, fmt.Sprintf("kubectl --as system:serviceaccount:kvnet:kvnet -n a patch %s --type merge -p '%s'", object, patch))
			if err == nil || !strings.Contains(err.Error(), "kvnet may change only") {
				t.Errorf("%s of %s: %v", patch, object, err)
			}
		}
	}

	t.Log("an object that kvnet has not seen does not look finished")
	w.must(w.kvnet.Stop())
	w.kubectlWith("create", namespacedManifest("Router", "a", "new", "networks: []"))
	if got := w.sh("kubectl -n a get krouter new edge -o 'jsonpath={.items[*].status.observedGeneration}'"); got != "-1 1" {
		t.Errorf("the observed generations are %q", got)
	}
}
