package kubelets

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/integration/kubernetes/internal/testcluster"
)

// The control plane has the taint of RKE2 and k3s. Only cp1 is a gateway, so kvnet ignores the
// other nodes, whose agents must still become ready.
func TestOneServerGrowsToThree(t *testing.T) {
	c := testcluster.Start(t, "cp1", "cp2", "cp3")
	const helm = `helm upgrade --install kvnet deploy/chart -n kvnet --create-namespace --wait --timeout 5m \
		--set-json 'gateways=[{"nodes":["cp1"],"network":"outside","interface":"eth1"}]' `
	c.Run(t, "kubectl taint nodes --all --overwrite CriticalAddonsOnly=true:NoExecute")
	refused(t, c.Shell, helm+"--set 'servers.nodes={cp4}'", "there is no node cp4")
	refused(t, c.Shell, helm+"--set servers.nodeLabel=unused", "0 nodes have the label unused")

	c.Run(t, helm+"--set 'servers.nodes={cp1}'")
	c.Until(t, testcluster.Kvnet+"get nodes", " COMPLETE")
	if _, err := c.Feed(`{"id":"stored","name":"stored","rules":[]}`, "kubectl -n kvnet exec -i daemonset/kvnet -- kvnet apply -f -"); err != nil {
		t.Fatal(err)
	}

	for _, value := range []string{"gateways", "uplinks"} {
		refused(t, c.Shell, helm+"--set-json '"+value+`=[{"nodes":["cp4"],"network":"outside","interface":"eth1"}]'`, value+": there is no node cp4")
	}

	const selecting = helm + `--dry-run=server --set-json 'uplinks=[{"nodeSelector":{"kubernetes.io/os":"%s"},"network":"lan","interface":"eth2"}]'`
	for system, warns := range map[string]bool{"linux": false, "typo": true} {
		if notes := c.Run(t, fmt.Sprintf(selecting, system)); strings.Contains(notes, "selects no node") != warns {
			t.Errorf("a selector for %s: want a warning: %t", system, warns)
		}
	}

	c.Run(t, helm)
	pods := strings.Fields(c.Run(t, "kubectl -n kvnet get pods -l app.kubernetes.io/name=kvnet -o name"))
	if len(pods) != 3 {
		t.Fatalf("the servers are %v", pods)
	}
	for _, pod := range pods {
		c.Until(t, "kubectl -n kvnet exec "+pod+" -- kvnet get security-groups", "stored")
	}
	for _, node := range c.Nodes {
		c.Until(t, fmt.Sprintf("curl -fsS http://%s:9300/metrics | grep ^kvnet_store_voters", c.NodeIP(node)), "kvnet_store_voters 3")
	}
}
