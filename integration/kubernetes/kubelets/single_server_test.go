package kubelets

import (
	"fmt"
	"testing"

	"kvnet/integration/kubernetes/internal/testcluster"
)

// As in an upgrade by Cluster API, a second control plane machine comes, and then the first goes with its Node.
// The chart is only rendered, as by Argo CD, and never again.
func TestTheOnlyServerFollowsItsMachine(t *testing.T) {
	c := testcluster.Start(t, "node1", "node2", "node3")
	const label = "node-role.kubernetes.io/control-plane"
	c.Run(t, "kubectl label nodes node2 node3 "+label+"-; kubectl create namespace kvnet")
	c.Run(t, "helm template kvnet deploy/chart -n kvnet --include-crds -f integration/kubernetes/values-combined.yaml --set servers.count=1 | kubectl apply --server-side -f -")
	c.WaitComplete(t)
	var groups []string
	for i, old := range c.Nodes[:2] {
		next := c.Nodes[i+1]
		voters := fmt.Sprintf("curl -fsS http://%s:9300/metrics | grep ^kvnet_store_voters", c.NodeIP(next))
		kvnet := fmt.Sprintf("kubectl -n kvnet exec -i $(kubectl -n kvnet get pod -l app.kubernetes.io/name=kvnet --field-selector spec.nodeName=%s -o name) -- kvnet ", next)
		c.Run(t, "kubectl label node "+next+" "+label+"=")
		c.Until(t, voters, "kvnet_store_voters 2")
		groups = append(groups, "beside-"+old)
		c.Until(t, fmt.Sprintf(`echo '{"id":%q,"name":%[1]q,"rules":[]}' | %s apply -f -`, "beside-"+old, kvnet), "beside-"+old)

		c.Run(t, "kubectl cordon "+old)
		c.Until(t, kvnet+"get gateways", "cordoned")
		c.PowerOff(t, old)
		c.Run(t, "kubectl delete node "+old)
		c.Until(t, voters, "kvnet_store_voters 1")
		c.Until(t, kvnet+"get security-groups", groups...)
		c.Until(t, kvnet+"wait node "+old+" --for delete")
		c.Until(t, kvnet+"wait nodes --all")
	}
}
