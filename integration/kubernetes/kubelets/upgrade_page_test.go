package kubelets

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/integration/kubernetes/internal/testcluster"
)

// TestAnUpgradeAndItsUndoingLoseNothing follows docs/tasks/upgrading.md from the last release, back to it, and forth again.
func TestAnUpgradeAndItsUndoingLoseNothing(t *testing.T) {
	c := testcluster.Start(t, "node1", "node2", "node3")
	installLastRelease(t, c)
	c.Run(t, "kubectl apply -f "+providerFile+" -f deploy/examples/team.yaml")
	c.Run(t, "kubectl delete service/web ksg/web") // they would select none of these VMs
	start := func(name, node string) *testcluster.VM {
		c.Apply(t, testcluster.Manifest(name, "app", "{}"))
		return c.StartVM(t, "default", name, node)
	}
	first := start("web-1", "node1")
	second := start("web-2", "node2")
	testcluster.Ping(t, first.NS, testcluster.ExternalIP)
	testcluster.Ping(t, first.NS, second.IP)

	for i, release := range []struct{ chart, tag string }{
		{"deploy/chart", "latest"}, {"bin/released/deploy/chart", "released"}, {"deploy/chart", "latest"},
	} {
		streams := []*testcluster.Traffic{
			testcluster.StartTraffic(t, first.NS, second.IP),
			testcluster.StartTraffic(t, first.NS, testcluster.ExternalIP),
		}
		chart := strings.TrimSpace(c.Run(t, "realpath "+release.chart))
		page := openPage(t, c, "upgrading", "deploy/chart", chart)
		c.Run(t, fmt.Sprintf("helm -n kvnet get values kvnet -o yaml | sed 's/tag: .*/tag: %s/' >%s/values.yaml", release.tag, page.dir))
		page.finish(t)
		c.WaitComplete(t)
		c.Until(t, "kubectl -n kvnet get pods -l app.kubernetes.io/name=kvnet -o jsonpath={..image}", "kvnet:"+release.tag)

		testcluster.Ping(t, start(fmt.Sprint("new-", i), "node3").NS, first.IP)
		for _, s := range streams {
			s.RequireNoLoss(t)
		}
		waitWarnings(t, c)
	}
}
