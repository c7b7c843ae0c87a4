package testcluster

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/netns"
)

// Pod is a running, unprivileged busybox pod.
type Pod struct {
	Namespace, Name, Node, UID string
	// NS is its network namespace.
	NS *netns.NS

	sandbox string // the name of NS on its node
}

// object is a part of a Kubernetes manifest.
type object = map[string]any

func encode(t testing.TB, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// StartPod runs a pod on a node until the test ends.
func (c *Cluster) StartPod(t testing.TB, namespace, node string) *Pod {
	t.Helper()
	p := &Pod{Namespace: namespace, Name: "pod-" + strings.ToLower(rand.Text()[:5]), Node: node}
	metadata := object{"name": p.Name, "namespace": namespace}
	manifest := encode(t, object{"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": object{
		"nodeName": node, "terminationGracePeriodSeconds": 1, "automountServiceAccountToken": false,
		"containers": []object{{"name": "compute", "image": "localhost/busybox:1"}},
	}})
	// A new namespace refuses pods until it has its service account.
	Eventually(t, "create pod "+p.Name, func() (err error) {
		p.UID, err = c.Feed(manifest, "kubectl create -f - -o 'jsonpath={.metadata.uid}'")
		return err
	})
	t.Cleanup(func() {
		c.Run(t, fmt.Sprintf("kubectl -n %s delete pod %s --ignore-not-found --wait=false", p.Namespace, p.Name))
	})
	sandbox, err := c.sandbox(namespace, p.Name, node, p.UID)
	if err != nil {
		t.Fatal(err)
	}
	p.NS, p.sandbox = link(t, c.namespacePath(t, node, sandbox)), sandbox
	return p
}

// Attach gives a pod the interface net1 in a network of its namespace, as Multus does. It is removed when the test ends.
func (c *Cluster) Attach(t testing.TB, p *Pod, network string) {
	t.Helper()
	pod := &kubevirt.Pod{Namespace: p.Namespace, Name: p.Name, UID: p.UID, Node: p.Node}
	n := nodes{c: c, sandboxes: map[*kubevirt.Pod]string{pod: p.sandbox}}
	a := kubevirt.Attachment{Interface: "net1"}
	a.Plugin.Type = "kvnet"
	a.Config = c.Run(t, fmt.Sprintf("kubectl -n %s get net-attach-def %s -o 'jsonpath={.spec.config}'", p.Namespace, network))
	if err := n.cni("ADD", pod, a); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.cni("DEL", pod, a); err != nil {
			t.Error(err)
		}
	})
}

// sandbox waits until a pod's containers are ready, and returns the name of its network namespace on the node.
func (c *Cluster) sandbox(namespace, name, node, uid string) (string, error) {
	if _, err := c.Try(fmt.Sprintf("kubectl -n %s wait --for=condition=ContainersReady pod/%s --timeout=%s", namespace, name, Limit)); err != nil {
		return "", err
	}
	return c.script("", "netns", node, uid)
}
