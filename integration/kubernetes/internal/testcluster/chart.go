package testcluster

import (
	"fmt"
	"strings"
	"testing"
)

// Install installs or upgrades the chart as release kvnet in namespace kvnet, and waits until all
// nodes are COMPLETE. Every control plane node is a server and a gateway to the physical network
// "outside". flags are further arguments for Helm.
func (c *Cluster) Install(t testing.TB, flags ...string) {
	t.Helper()
	values := "values.yaml"
	if c.combined() {
		values = "values-combined.yaml"
	}
	c.Run(t, fmt.Sprintf(`helm upgrade --install kvnet deploy/chart -n kvnet --create-namespace --wait --timeout 5m \
		-f integration/kubernetes/%s --set crds.onosKinds=true %s`, values, strings.Join(flags, " ")))
	c.WaitComplete(t)
}

// Kvnet is the start of a command line that runs kvnet's client in a server's pod.
const Kvnet = "kubectl -n kvnet exec daemonset/kvnet -- kvnet "

// WaitComplete waits until kvnet reports all nodes as COMPLETE.
func (c *Cluster) WaitComplete(t testing.TB) {
	t.Helper()
	Eventually(t, "all nodes are COMPLETE", func() error {
		out, err := c.Try(Kvnet + "get nodes")
		if err == nil && strings.Count(out, " COMPLETE") != len(c.Nodes) {
			return fmt.Errorf("the nodes are:\n%s", out)
		}
		return err
	})
}
