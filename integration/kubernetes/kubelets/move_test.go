package kubelets

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"kvnet/integration/kubernetes/internal/testcluster"
)

// The steps are those of "Moving from deploy/base" in docs/tasks/without-helm.md.
func TestMoveFromDeployBaseLosesNothing(t *testing.T) {
	c := testcluster.Start(t, "cp1", "cp2", "cp3", "w1", "w2")
	installWithoutHelm(t, c)
	c.Run(t, "cd deploy/examples; kubectl apply -f outside.yaml -f security-groups.yaml -f vxlan.yaml -f floating-ip.yaml")
	c.Apply(t, testcluster.Manifest("client", "tenant-a", `{annotations: {securityGroups: '["usual"]'}}`))
	web, client := c.StartVM(t, "default", "web-1", "w1"), c.StartVM(t, "default", "client", "w2")
	// Unlike the objects from Kubernetes, this one exists only in the store.
	c.Run(t, curlAsAdmin+`http://10.88.0.11:8181/onos/kubevirtnetworking/security-group -H Content-Type:application/json -d '{"id":"stored","name":"stored"}'`)
	const key = "kubectl -n kvnet get secret kvnet -o 'jsonpath={.data.gossip-key}'"
	keyBefore := c.Run(t, key)
	if !accepts(t, c.External, netip.AddrPortFrom(c.NodeIP("w1"), 6650)) {
		t.Fatal("the plaintext OVSDB port is closed before the move")
	}

	const adopt = "--take-ownership --server-side=false"
	refused(t, c.Shell, "helm install kvnet deploy/chart -n kvnet "+adopt, "set plaintext=true")
	streams := []*testcluster.Traffic{
		testcluster.StartTraffic(t, c.External, netip.MustParseAddr("203.0.113.11")),
		testcluster.StartTraffic(t, client.NS, web.IP),
		testcluster.StartTraffic(t, client.NS, testcluster.ExternalIP),
	}

	c.Install(t, adopt, "--set plaintext=true,rest.tls=false")
	c.Run(t, "kubectl -n kvnet get configmaps -o name | grep -vE '/(kvnet-ca|kvnet-cni|kube-root-ca.crt)$' | xargs kubectl -n kvnet delete")
	for _, node := range c.Nodes {
		testcluster.Eventually(t, node+" uses only TLS", func() error {
			targets := c.Node(node).Run(t, "ovs-vsctl --bare --columns=target list controller; ovs-vsctl get-manager")
			if strings.Contains(targets, "tcp:") || !strings.Contains(targets, "pssl:") {
				return fmt.Errorf("its targets are:\n%s", targets)
			}
			return nil
		})
	}
	c.Run(t, curlAsAdmin+"http://10.88.0.11:8181/onos/kubevirtnetworking/network")

	// The image is a field that kubectl has applied, and its next change must not conflict.
	for _, node := range c.Nodes {
		c.Node(node).Run(t, "ctr -n k8s.io images tag localhost/kvnet:latest localhost/kvnet:next")
	}
	c.Install(t, "--set image.tag=next")
	for _, s := range streams {
		s.RequireNoLoss(t)
	}
	for _, node := range c.Nodes {
		for _, port := range []uint16{6650, 6653} {
			if address := netip.AddrPortFrom(c.NodeIP(node), port); accepts(t, c.External, address) {
				t.Errorf("%s is still open", address)
			}
		}
	}
	if c.Run(t, key) != keyBefore {
		t.Error("the gossip key has changed")
	}
	c.Until(t, curlAsAdmin+"--cacert <("+restCA+") "+restAt(c, "cp2")+"/onos/kubevirtnetworking/security-group", `"stored"`)
	if members := c.Run(t, testcluster.Kvnet+"cluster members"); strings.Count(members, "alive") != 3 {
		t.Errorf("want three live servers:\n%s", members)
	}

	// The network's namespace is not among the chart's legacy namespaces, but the network was stored before.
	c.Apply(t, testcluster.Manifest("later", "tenant-a", `{annotations: {securityGroups: '["usual"]'}}`))
	testcluster.Ping(t, c.StartVM(t, "default", "later", "w2").NS, web.IP)
}

// curlAsAdmin is curl with the account that installWithoutHelm creates.
const curlAsAdmin = "curl -fsS -u admin:password "

// installWithoutHelm follows docs/tasks/without-helm.md.
func installWithoutHelm(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	for _, node := range c.Nodes {
		c.Node(node).Run(t, fmt.Sprint("ovs-vsctl set-manager ptcp:6650:", c.NodeIP(node)))
	}
	hash, err := bcrypt.GenerateFromPassword([]byte("password"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	c.Run(t, fmt.Sprintf(`
		kubectl annotate node cp1 cp2 cp3 \
			sonaproject.github.io/gateway-config='{"gatewayBridgeName":"outside"}' \
			sonaproject.github.io/physnet-config='[{"network":"outside","interface":"eth1"}]'
		kubectl apply --server-side -k deploy/crds
		kubectl create namespace kvnet
		kubectl -n kvnet create secret generic kvnet \
			--from-literal=gossip-key="$(head -c 32 /dev/urandom | base64)" --from-literal=users='admin:%s:admin'
		mkdir $RUN/overlay
		cp -r deploy/base $RUN/overlay
		echo '{resources: [base], configMapGenerator: 
			[{name: kvnet, namespace: kvnet, behavior: merge, literals: [KVNET_DATAPATH_TYPE=netdev]}]}' | xargs >$RUN/overlay/kustomization.yaml
		kubectl apply --server-side -k $RUN/overlay
		kubectl -n kvnet rollout status daemonset/kvnet --timeout 8m`, hash))
}
