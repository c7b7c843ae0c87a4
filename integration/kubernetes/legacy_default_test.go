package kubernetes

import (
	"errors"
	"slices"
	"testing"
)

// The server first trusts all namespaces, as v0.10.0 did by default.
func TestOnlyTheNamespaceDefaultIsTrustedByDefault(t *testing.T) {
	w := newWorld(t)
	w.sh("kubectl apply -f " + recorded + "nodes.yaml -f ../../deploy/examples/security-groups.yaml -f ../../deploy/examples/vxlan.yaml")
	// A namespace defines a network, and starts a VM in that of the namespace default.
	join := func(namespace, host string) {
		w.sh(`n=` + namespace + ` host=` + host + `
			kubectl create namespace $n
			sed "s/name: tenant-a$/name: $n-net/; s/1000/10$host/; s|networkName: tenant-a|networkName: default/tenant-a|; s/10.10.0.11/10.10.0.$host/" \
				../../deploy/examples/vxlan.yaml | kubectl -n $n apply -f -`)
		w.run(w.vm(namespace, "web-1").Start("w1"))
	}
	join("blue", "12")
	w.until(networking+"/network", "blue-net")
	w.until(networking+"/port", "10.10.0.12", `["usual","web"]`)

	w.kvnet.Args = slices.DeleteFunc(w.kvnet.Args, func(arg string) bool { return arg == trustAllNamespaces })
	if err := errors.Join(w.kvnet.Stop(), w.kvnet.Start(w.ctx)); err != nil {
		t.Fatal(err)
	}
	join("red", "13")
	w.until(watch, "namespace red is not in --legacy-namespaces", "red/web-1")
	w.until(networking+"/network", "tenant-a", "blue-net", "!red-net")
	w.until(networking+"/port", "10.10.0.12", `["usual","web"]`, "!10.10.0.13")

	w.run(w.vm("default", "web-1").Start("w1"))
	w.until(networking+"/port", "10.10.0.11")
}
