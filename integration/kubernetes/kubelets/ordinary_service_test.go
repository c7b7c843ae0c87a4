package kubelets

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/kubernetes/internal/testcluster"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/model"
)

// exposedManifests are equal for each team. The Service has the selector that virtctl expose writes.
const exposedManifests = `
apiVersion: kvnet.io/v1alpha1
kind: Network
metadata: {name: exposed}
spec: {cidr: 10.30.0.0/24, clusterIngress: true}
---
apiVersion: kvnet.io/v1alpha1
kind: SecurityGroup
metadata: {name: exposed}
spec:
  vmSelector: {matchLabels: {vm.kubevirt.io/name: exposed}}
  ingress: [{protocol: TCP, port: 8080, cluster: true}, {protocol: UDP, port: 8080, cluster: true}]
---
apiVersion: v1
kind: Service
metadata: {name: exposed}
spec:
  type: NodePort
  selector: {vmi.kubevirt.io/id: exposed}
  ports: [{name: tcp, port: 80, targetPort: 8080}, {name: udp, protocol: UDP, port: 80, targetPort: 8080}]
`

// exposedVM is a VM behind an ordinary Service, in a Network without a Router.
type exposedVM struct {
	*testcluster.VM
	server *probe.Service
	paths  []servicePath
}

// servicePath is a client, and the address at which it reaches a Service.
type servicePath struct {
	client *netns.NS
	to     netip.AddrPort
}

func (c *bareCluster) exposeVM(t *testing.T, namespace string, pod *testcluster.Pod) *exposedVM {
	manifests := exposedManifests + testcluster.Manifest("exposed", "exposed", `{annotations: {interfaces: '[{"network":"exposed","ipAddress":"10.30.0.50"}]'}}`)
	kubectl := func(verb string) {
		if _, err := c.Feed(manifests, fmt.Sprintf("kubectl -n %s %s -f -", namespace, verb)); err != nil {
			t.Fatal(err)
		}
	}
	kubectl("apply")
	t.Cleanup(func() { kubectl("delete") })
	field := func(path string) string {
		return c.Run(t, fmt.Sprintf("kubectl -n %s get service exposed -o 'jsonpath={.spec.%s}'", namespace, path))
	}
	v := &exposedVM{VM: c.StartVM(t, namespace, "exposed", c.Nodes[0])}
	v.paths = []servicePath{{pod.NS, netip.MustParseAddrPort(field("clusterIP") + ":80")}}
	nodePort := field("ports[0].nodePort")
	for _, node := range c.Nodes {
		v.paths = append(v.paths, servicePath{c.External, netip.MustParseAddrPort(c.NodeIP(node).String() + ":" + nodePort)})
	}
	v.serve(t)
	return v
}

func (v *exposedVM) serve(t *testing.T) {
	address := netip.AddrPortFrom(v.IP, webPort)
	v.server = harness.ServeTCP(t, v.NS, address)
	harness.ServeUDP(t, v.NS, address)
}

// waitReached waits until TCP and UDP arrive on every path. No other VM may accept the connections.
func (v *exposedVM) waitReached(t *testing.T) {
	t.Helper()
	for _, p := range v.paths {
		testcluster.Eventually(t, fmt.Sprintf("%s leads to the VM of %s", p.to, v.Namespace), func() error {
			ctx := harness.Context(t, 3*time.Second)
			before := len(v.server.Peers())
			seen, err := probe.AskTCP(ctx, p.client, 0, p.to)
			if err != nil {
				return err
			}
			if seen.Addr() != model.ClusterIngressSource || !slices.Contains(v.server.Peers()[before:], seen) {
				t.Fatalf("a connection to %s has arrived from %s, and the VM of %s has seen %v", p.to, seen, v.Namespace, v.server.Peers()[before:])
			}
			return probe.AskUDP(ctx, p.client, 0, p.to)
		})
	}
}

// testOrdinaryServices gives two teams VMs with equal names and addresses, on one node at first.
func (c *bareCluster) testOrdinaryServices(t *testing.T) {
	pod := c.StartPod(t, "default", c.Nodes[2])
	blue := c.exposeVM(t, "blue", pod)
	red := c.exposeVM(t, "red", pod)
	blue.waitReached(t)
	red.waitReached(t)

	t.Log("migrating")
	migration := blue.Simulated.Migrate(c.Nodes[1])
	if err := migration.Through(t.Context(), kubevirt.MigrationStarted); err != nil {
		t.Fatal(err)
	}
	c.Until(t, "kubectl -n blue get endpointslice -l kubernetes.io/service-name=exposed -o 'jsonpath={..conditions.ready}'", "true", "false")
	blue.waitReached(t)
	testcluster.Finish(t, migration)
	blue.waitReached(t)

	t.Log("restarting")
	blue.Stop(t)
	blue.VM = c.StartVM(t, "blue", "exposed", c.Nodes[0])
	blue.serve(t)
	blue.waitReached(t)
	red.waitReached(t)

	for _, change := range []struct{ object, remove, restore, event string }{
		{
			"ksg", `{"ingress": [{"protocol": "TCP", "port": 8080}]}`,
			`{"ingress": [{"cluster": true}]}`, "{protocol: TCP, port: 8080, cluster: true}",
		},
		{"knet", `{"clusterIngress": null}`, `{"clusterIngress": true}`, "set clusterIngress: true"},
	} {
		patch := func(spec string) {
			c.Run(t, fmt.Sprintf(`kubectl -n blue patch %s exposed --type merge -p '{"spec": %s}'`, change.object, spec))
		}
		open, err := probe.OpenTCP(harness.Context(t, testcluster.Limit), pod.NS, blue.paths[0].to)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = open.Close() })
		patch(change.remove)
		c.Until(t, "kubectl -n blue describe service exposed", "UnreachableVM", change.event)
		blue.waitClosed(t, open, red)
		patch(change.restore)
		blue.waitReached(t)
	}
}

// waitClosed waits until an open connection passes nothing, and requires that no new one opens. Connections to the
// neighbour, which runs on the same node, are the markers.
func (v *exposedVM) waitClosed(t *testing.T, open *probe.Connection, neighbour *exposedVM) {
	t.Helper()
	testcluster.Eventually(t, "the open connection ends", func() error {
		if open.Echo("still there?", 3*time.Second) == nil {
			return errors.New("it has echoed")
		}
		return nil
	})
	for i, p := range v.paths {
		if connected, err := probe.ConnectsBefore(p.client, p.to, func() { connect(t, p.client, neighbour.paths[i].to) }); connected || err != nil {
			t.Errorf("a client connects to %s: %t, %v", p.to, connected, err)
		}
	}
}
