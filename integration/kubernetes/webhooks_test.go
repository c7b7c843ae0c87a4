package kubernetes

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/internal/test/testenv"
)

// oldMachine is a VM as KubeVirt 1.7 has stored it.
func oldMachine(name, network string) string {
	return fmt.Sprintf(`{apiVersion: kubevirt.io/v1, kind: VirtualMachine, metadata: {namespace: a, name: %s}, spec: {runStrategy: Manual,
  dataVolumeTemplates: [{metadata: {name: root, creationTimestamp: null}, spec: {}}, {metadata: {name: data, creationTimestamp: null}, spec: {}}],
  template: {metadata: {creationTimestamp: null, labels: {app: web}},
    spec: {domain: {devices: {interfaces: [{name: net, bridge: {}}]}}, networks: [{name: net, multus: {networkName: %s}}]}}}}`, name, network)
}

func TestTheAnnotationIsWrittenBehindKnownWebhooks(t *testing.T) {
	onEachKubernetes(t, writeBehindWebhooks)
}

func writeBehindWebhooks(t *testing.T) {
	w := newInstallation(t)
	var cured atomic.Bool
	manifest, stop := kubevirt.ServeWebhooks(kubevirt.KubeMacPool, kubevirt.EncodeSpec, func(_, next kubevirt.Object) {
		if vm := (&unstructured.Unstructured{Object: next}); vm.GetName() == "labelled" && !cured.Load() {
			vm.SetLabels(map[string]string{"by": "webhook"})
		}
	})
	t.Cleanup(stop)
	w.kubectlWith("create", manifest, oldMachine("old", "app"), oldMachine("labelled", "app"), oldMachine("idle", "none"))
	testenv.Until(t, "the webhooks are called", func() bool {
		return strings.Contains(w.sh("kubectl -n a annotate virtualmachine old x=y --dry-run=server -o yaml"), "kubemacpool")
	})
	read := func(name string) string { return w.sh("kubectl -n a get -o yaml virtualmachine " + name) }
	if strings.Count(read("old"), "creationTimestamp: null") != 3 {
		t.Fatalf("the webhook has nothing to drop:\n%s", read("old"))
	}

	w.kubectlWith("create", namespacedManifest("Network", "a", "app", "cidr: 10.10.0.0/24"))
	testenv.Eventually(t, "the VM has its record, and the webhooks' changes", func() error {
		if vm := read("old"); !strings.Contains(vm, allocatedKey) || !strings.Contains(vm, "kubemacpool") || strings.Contains(vm, ": null") {
			return fmt.Errorf("%s\n%s", vm, w.sh("kubectl -n a get events"))
		}
		return nil
	})

	t.Log("kvnet may change nothing beside those")
	w.sh(`kubectl -n a create role get --verb get --resource virtualmachines,networks.kvnet.io # kubectl reads first
		kubectl -n a create rolebinding get --role get --serviceaccount kvnet:kvnet`)
	expectRefused := func(object, operation string) {
		_, err := w.api.Sh(w.ctx, fmt.Sprintf("kubectl --as system:serviceaccount:kvnet:kvnet -n a patch %s --type json -p '[{%s}]'", object, operation))
		if err == nil || !strings.Contains(err.Error(), "kvnet may change only") {
			t.Errorf("%s of %s: %v", operation, object, err)
		}
	}
	for _, operation := range []string{
		`op: add, path: /metadata/annotations, value: {kubemacpool.io/other: x}`,
		`op: add, path: /spec/runStrategy, value: Halted`,
		`op: add, path: /spec/template/spec/hostname, value: x`,
		`op: add, path: /spec/template/metadata/labels/app, value: x`,
		`op: add, path: /spec/template/metadata/creationTimestamp, value: "2026-01-01T00:00:00Z"`,
		`op: remove, path: /spec/template/metadata`,
		`op: add, path: /spec/dataVolumeTemplates/0/spec/priorityClassName, value: x`,
		`op: add, path: /spec/dataVolumeTemplates/1/metadata/labels, value: {a: b}`,
		`op: move, from: /spec/dataVolumeTemplates/0, path: /spec/dataVolumeTemplates/1`,
		`op: remove, path: /spec/dataVolumeTemplates`,
	} {
		expectRefused("virtualmachine/idle", operation)
	}
	expectRefused("knet/app", `op: add, path: /metadata/annotations/kubemacpool.io~1transaction-timestamp, value: x`)

	t.Log("an object without its record is reported")
	testenv.Until(t, "the event", func() bool {
		return w.sh("kubectl -n a get events --field-selector reason=AllocationNotRecorded -o 'jsonpath={.items[*].involvedObject.name}'") == "labelled"
	})
	check := w.sh(fmt.Sprintf("KVNET_URL=http://%s KVNET_PASSWORD=rocks %s check || true", w.kvnet.REST, w.kvnet.Binary))
	if !strings.Contains(check, "a/labelled") {
		t.Errorf("kvnet check says:\n%s", check)
	}
	cured.Store(true)
	testenv.Until(t, "kvnet has tried again", func() bool { return strings.Contains(read("labelled"), allocatedKey) })
	w.until(watch, "!a/labelled")
}
