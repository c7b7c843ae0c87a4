package kubernetes

import (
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
	for name := range strings.FieldsSeq(w.sh("kubectl get virtualmachines.kubevirt.io -o 'jsonpath={.items[*].metadata.name}'")) {
		w.run(w.vm("default", name).Start("w1"))
	}
	w.until(networking+"/network", "outside", "tenant-a", "office", "lan")
	w.until(networking+"/router/edge", "203.0.113.10", "tenant-a")
	w.until(networking+"/floating-ip", "203.0.113.11", "10.10.0.11", "203.0.113.12", "10.10.0.200")
	w.until(networking+"/loadbalancer/web", "10.10.0.200", "10.10.0.12", "10.10.0.13")
	w.until(networking+"/security-group", "usual-out", "usual-ping", "web-80")
	w.until(networking+"/port", "10.10.0.11", "10.10.0.12", "10.10.0.13", `"192.168.100.`, `"192.168.10.`, `["usual","web"]`)
	w.until(watch, `"connected":true`, `"refused":[]`)
}
