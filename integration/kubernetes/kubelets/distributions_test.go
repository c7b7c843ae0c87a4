package kubelets

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/integration/kubernetes/internal/testcluster"
)

// dryRun renders the chart for the cluster, whether or not it is installed.
const dryRun = "helm upgrade --install kvnet deploy/chart -n kvnet --dry-run=server --set crds.enabled=false "

// addNode creates the Node "other", which has no kubelet, until the test ends.
func addNode(t *testing.T, c *testcluster.Cluster, version, annotations, taints string) {
	c.Apply(t, fmt.Sprintf(`{apiVersion: v1, kind: Node, metadata: {name: other, annotations: {%s}},
  spec: {taints: [%s]}, status: {nodeInfo: {kubeletVersion: %s}}}`, annotations, taints, version))
	t.Cleanup(func() { c.Run(t, "kubectl delete node other") })
}

// testDistributions needs a cluster without kvnet.
func testDistributions(t *testing.T, c *testcluster.Cluster) {
	const (
		usual     = `path: "/opt/cni/bin"`
		dedicated = "{key: dedicated, value: db, effect: NoSchedule}"
		tolerate  = "--set 'servers.tolerations[0].key=dedicated' --set 'servers.tolerations[0].value'="
	)
	for _, d := range []struct{ name, version, annotations, taints, flags, want, refusal string }{
		{name: "k3s", version: "+k3s1", want: `path: "/var/lib/rancher/k3s/data/cni"`},
		{name: "k3s with a value", version: "+k3s1", flags: "--set agents.cniBinDir=/opt/cni/bin", want: usual},
		{name: "k3s without flannel", version: "+k3s1", annotations: `k3s.io/node-args: '["server","--flannel-backend","none"]'`, want: usual},
		{name: "GKE", version: "-gke.100", want: `path: "/home/kubernetes/bin"`},
		{name: "Rancher", version: "+rke2r1", taints: "{key: node-role.kubernetes.io/etcd, effect: NoExecute}", want: usual},
		{name: "tolerated taint", taints: dedicated, flags: tolerate + "db", want: usual},
		{name: "other taint", taints: dedicated, flags: tolerate + "web", refusal: "dedicated:NoSchedule on other"},
	} {
		t.Run(d.name, func(t *testing.T) {
			addNode(t, c, "v1.34.1"+d.version, d.annotations, d.taints)
			install := dryRun + "--set 'servers.nodes={other}' " + d.flags
			if d.refusal != "" {
				refused(t, c.Shell, install, d.refusal)
			} else if !strings.Contains(c.Run(t, install), d.want) {
				t.Errorf("the manifests have no %s", d.want)
			}
		})
	}
}

// testInstalledDistribution checks that what decides an installation neither changes nor refuses an upgrade.
func testInstalledDistribution(t *testing.T, c *testcluster.Cluster) {
	addNode(t, c, "v1.34.1+k3s1", "", "{key: dedicated, effect: NoSchedule}")
	c.Until(t, dryRun+"--set 'servers.nodes={other}'", `path: "/opt/cni/bin"`, "WARNING: the servers do not tolerate dedicated")
}
