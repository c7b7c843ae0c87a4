package testcluster

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"kvnet/integration/netns"
)

// Pod is a running, unprivileged busybox pod.
type Pod struct {
	Namespace, Name, Node, UID string
	// NS is its network namespace.
	NS *netns.NS

	netns string // the name of NS on the node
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
	return c.startPod(t, namespace, "pod", node, object{})
}

func (c *Cluster) startPod(t testing.TB, namespace, prefix, node string, metadata object) *Pod {
	t.Helper()
	p := &Pod{Namespace: namespace, Name: prefix + "-" + strings.ToLower(rand.Text()[:5]), Node: node}
	metadata["name"], metadata["namespace"] = p.Name, namespace
	manifest := encode(t, object{"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": object{
		"nodeName": node, "terminationGracePeriodSeconds": 1, "automountServiceAccountToken": false,
		"containers": []object{{"name": "compute", "image": "localhost/busybox:1"}},
	}})
	// A new namespace refuses pods until it has its service account.
	Eventually(t, "create pod "+p.Name, func() (err error) {
		p.UID, err = c.Feed(manifest, "kubectl create -f - -o 'jsonpath={.metadata.uid}'")
		return err
	})
	t.Cleanup(func() { c.deletePod(t, p) })
	c.Run(t, fmt.Sprintf("kubectl -n %s wait --for=condition=Ready pod/%s --timeout=%s", namespace, p.Name, Limit))
	p.netns = c.do(t, "netns", node, p.UID)
	p.NS = c.nodeNamespace(t, node, p.netns)
	return p
}

func (c *Cluster) deletePod(t testing.TB, p *Pod) {
	t.Helper()
	c.Run(t, fmt.Sprintf("kubectl -n %s delete pod %s --ignore-not-found --wait=false", p.Namespace, p.Name))
}
