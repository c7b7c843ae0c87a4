package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
)

// Kvnet makes all that the examples of deploy/ want, and has nothing to say against them.
func TestTheExamplesAreHad(t *testing.T) {
	w := newWorld(t)
	w.sh(`
		kubectl apply --server-side --force-conflicts -k ../../deploy/crds
		kubectl apply -f ` + recorded + `nodes.yaml
		kubectl apply -k ../../deploy/rest-tls --dry-run=server
		kubectl apply -k ../../deploy/examples`)
	w.startVMs()
	w.until(networking+"/network", "outside", "tenant-a", "office", "lan")
	w.until(networking+"/router/edge", "203.0.113.10", "tenant-a")
	w.until(networking+"/floating-ip", "203.0.113.11", "10.10.0.11", "203.0.113.12", "10.10.0.200")
	w.until(networking+"/loadbalancer/web", "10.10.0.200", "10.10.0.12", "10.10.0.13")
	w.until(networking+"/security-group", "usual-out", "usual-ping", "web-80")
	w.until(networking+"/port", "10.10.0.11", "10.10.0.12", "10.10.0.13", `"192.168.100.`, `"192.168.10.`, `["usual","web"]`)
	w.until(watch, `"connected":true`, `"refused":[]`)
}

// startVMs does what KubeVirt does for VMs that are to run: each gets an instance, whose
// interfaces have MAC addresses.
func (w *world) startVMs() {
	w.t.Helper()
	var vms struct {
		Items []struct {
			Metadata struct{ Name, Namespace string }
			Spec     struct {
				Template struct {
					Metadata map[string]any
					Spec     map[string]any
				}
			}
		}
	}
	if err := json.Unmarshal([]byte(w.sh("kubectl get virtualmachines.kubevirt.io -A -o json")), &vms); err != nil {
		w.t.Fatal(err)
	}
	var all strings.Builder
	for i, vm := range vms.Items {
		metadata := vm.Spec.Template.Metadata
		metadata["name"], metadata["namespace"] = vm.Metadata.Name, vm.Metadata.Namespace
		var interfaces []any
		for j, n := range vm.Spec.Template.Spec["networks"].([]any) {
			interfaces = append(interfaces, map[string]any{"name": n.(map[string]any)["name"], "mac": fmt.Sprintf("02:00:00:00:%02x:%02x", i, j)})
		}
		instance, err := json.Marshal(map[string]any{
			"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance", "metadata": metadata, "spec": vm.Spec.Template.Spec,
			"status": map[string]any{"phase": "Running", "nodeName": "w1", "interfaces": interfaces},
		})
		if err != nil {
			w.t.Fatal(err)
		}
		fmt.Fprintf(&all, "---\n%s\n", instance)
	}
	file := w.t.TempDir() + "/instances.yaml"
	if err := os.WriteFile(file, []byte(all.String()), 0o600); err != nil {
		w.t.Fatal(err)
	}
	w.sh("kubectl apply -f " + file)
}
