package kubelets

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvnet/integration/kubernetes/internal/testcluster"
)

// withoutLoss runs a change under traffic through a tunnel, a floating IP and SNAT.
func withoutLoss(t *testing.T, c *testcluster.Cluster, change func()) {
	t.Helper()
	web, client := red.start(t, c)
	streams := []*testcluster.Traffic{
		testcluster.StartTraffic(t, client.NS, web.IP),
		testcluster.StartTraffic(t, c.External, red.floatingIP()),
		testcluster.StartTraffic(t, client.NS, testcluster.ExternalIP),
	}
	change()
	for _, s := range streams {
		s.RequireNoLoss(t)
	}
}

// certificateFile returns where a node's certificate can be read, also while the node is off.
func certificateFile(t *testing.T, c *testcluster.Cluster, node string) string {
	t.Helper()
	path := strings.Trim(c.Node(node).Run(t, "ovs-vsctl get ssl . certificate"), `"`)
	return filepath.Join(c.Dir, node, strings.TrimPrefix(path, "/var"))
}

func expiry(t *testing.T, file string) time.Time {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	block, rest := pem.Decode(text)
	for block != nil && block.Type != "CERTIFICATE" {
		block, rest = pem.Decode(rest)
	}
	if block == nil {
		t.Fatalf("%s has no certificate", file)
	}
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return certificate.NotAfter
}

func testRenewal(t *testing.T, c *testcluster.Cluster) {
	withoutLoss(t, c, func() {
		old := map[string]time.Time{}
		for _, node := range c.Nodes {
			old[node] = expiry(t, certificateFile(t, c, node))
		}
		for _, node := range c.Nodes {
			testcluster.Eventually(t, "renewal on "+node, func() error {
				if !expiry(t, certificateFile(t, c, node)).After(old[node]) {
					return fmt.Errorf("its certificate still ends at %s", old[node])
				}
				return nil
			})
		}
		c.WaitComplete(t)
	})
}

func testKilledAgent(t *testing.T, c *testcluster.Cluster) {
	withoutLoss(t, c, func() {
		status := func(node, field string) string {
			return c.Run(t, "kubectl get pods -o 'jsonpath={.items[0].status.containerStatuses[0]."+field+"}' "+agentOn(node))
		}
		killed := map[string]string{}
		for _, node := range c.Nodes {
			killed[node] = status(node, "containerID")
			c.Node(node).Run(t, "ctr -n k8s.io task kill --signal KILL "+strings.TrimPrefix(killed[node], "containerd://"))
		}
		for _, node := range c.Nodes {
			testcluster.Eventually(t, "a new agent on "+node, func() error {
				if status(node, "containerID") == killed[node] || status(node, "ready") != "true" {
					return fmt.Errorf("its status is %s", status(node, "state"))
				}
				return nil
			})
		}
	})
}

// secrets prints a digest of the generated secrets.
const secrets = "kubectl -n kvnet get secret kvnet kvnet-rest -o 'jsonpath={.items[*].data}' | sha256sum"

func testUpgrade(t *testing.T, c *testcluster.Cluster) {
	withoutLoss(t, c, func() {
		upgrade(t, c)
		waitReconciled(t, c)
	})
}

// upgrade replaces every pod and a CRD with helm upgrade.
func upgrade(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	const pods = "kubectl -n kvnet get pods -l app.kubernetes.io/part-of=kvnet -o name"
	secretsBefore, podsBefore := c.Run(t, secrets), c.Run(t, pods)
	// The next version has another image name, which replaces every pod, and a changed CRD.
	tag := fmt.Sprint("v", time.Now().Unix())
	for _, node := range c.Nodes {
		c.Node(node).Run(t, "ctr -n k8s.io images tag localhost/kvnet:latest localhost/kvnet:"+tag)
	}
	chart := filepath.Join(c.Dir, "chart-"+tag)
	c.Run(t, fmt.Sprintf("cp -rL deploy/chart %[1]s; sed -i -E 's/(name\"?: \"?)Age/\\1%[2]s/' %[1]s/files/crds/floatingips.yaml", chart, tag))

	c.Run(t, fmt.Sprintf("helm upgrade kvnet %s -n kvnet --reuse-values --set image.tag=%s --wait --timeout 8m", chart, tag))
	c.Run(t, "kubectl -n kvnet rollout status daemonset --timeout 8m")
	c.Until(t, "kubectl get crd floatingips.kubevirt.io -o yaml", tag)
	podsAfter := c.Run(t, pods)
	for pod := range strings.FieldsSeq(podsBefore) {
		if strings.Contains(podsAfter, pod) {
			t.Errorf("%s was not replaced", pod)
		}
	}
	if c.Run(t, secrets) != secretsBefore {
		t.Error("the secrets have changed")
	}
}

// waitReconciled waits until a restarted server programs every node. A stored COMPLETE does not show that.
func waitReconciled(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	web, client := green.start(t, c)
	testcluster.Ping(t, c.External, green.floatingIP())
	web.Stop(t)
	client.Stop(t)
	c.WaitComplete(t)
}

func testExpiredNode(t *testing.T, c *testcluster.Cluster) {
	file := certificateFile(t, c, "w2")
	c.PowerOff(t, "w2")
	func() {
		defer c.PowerOn(t, "w2") // also after a failure, for the other subtests
		testcluster.Eventually(t, "the certificate expires", func() error {
			if end := expiry(t, file); time.Since(end) < time.Second {
				return fmt.Errorf("it lasts until %s", end)
			}
			return nil
		})
		c.Until(t, testcluster.Kvnet+"get node w2", "INCOMPLETE")
	}()
	waitReconciled(t, c)
}

const uninstall = "helm -n kvnet uninstall kvnet --cascade foreground --wait --timeout 8m"

func testUninstall(t *testing.T, c *testcluster.Cluster) {
	const objects = "kubectl get crd,virtualrouters.kubevirt.io,floatingips.kubevirt.io -o 'jsonpath={.items[*].metadata.uid}'"
	secretsBefore, objectsBefore := c.Run(t, secrets), c.Run(t, objects)
	withoutLoss(t, c, func() {
		c.Run(t, uninstall)
		if left := c.Run(t, "kubectl -n kvnet get pods,daemonsets -l app.kubernetes.io/part-of=kvnet -o name"); left != "" {
			t.Errorf("still there:\n%s", left)
		}
		testcluster.StartTraffic(t, c.External, red.floatingIP()).RequireNoLoss(t)
		c.Install(t, chartValues)
		waitReconciled(t, c)
	})
	if c.Run(t, secrets) != secretsBefore || c.Run(t, objects) != objectsBefore {
		t.Error("the secrets, the CRDs or their objects have changed")
	}
}

func testCleanup(t *testing.T, c *testcluster.Cluster) {
	const cleanup = "helm install kvnet-cleanup deploy/cleanup -n kvnet --wait --timeout 8m"
	// What the hosts have apart from the cluster script's own bridge.
	const remains = `
		ovs-vsctl list-br | grep -vx br-phy || true
		ovs-vsctl get-manager
		ovs-vsctl get-ssl
		ovs-vsctl get Open_vSwitch . external_ids | grep kvnet || true
		ovs-vsctl --bare --columns=name find interface name=eth1
		ip -o link show master br0 2>/dev/null | grep -vE ': (eth0|tunnels)@' || true
		nft list tables | grep kvnet || true
		find /var/lib/kvnet /var/lib/openvswitch /opt/cni/bin -name '*kvnet*' 2>/dev/null || true`
	if c.Node(c.Nodes[0]).Run(t, remains) == "" {
		t.Fatal("the check finds nothing even before the cleanup")
	}
	refused(t, c.Shell, cleanup, "still installed")
	c.Run(t, uninstall)
	c.Run(t, cleanup)
	for _, node := range c.Nodes {
		if left := c.Node(node).Run(t, remains); left != "" {
			t.Errorf("%s still has:\n%s", node, left)
		}
		if ports := c.Node(node).Run(t, "ovs-vsctl list-ports br-phy"); ports != "eth2" {
			t.Errorf("the ports of %s's own bridge are %q", node, ports)
		}
	}
	refused(t, c.Shell, "helm install kvnet deploy/chart -n kvnet", "kvnet-cleanup")
	c.Run(t, "helm -n kvnet uninstall kvnet-cleanup --cascade foreground --wait --timeout 8m")
	c.Run(t, "kubectl delete crd -l app.kubernetes.io/part-of=kvnet")
	if left := c.Run(t, "kubectl get crd -o name | grep -vE '/(virtualmachine|network-attachment)' || true"); left != "" {
		t.Errorf("CRDs are left:\n%s", left)
	}
}
