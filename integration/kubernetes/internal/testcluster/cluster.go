// Package testcluster drives the cluster script from tests: a Kubernetes cluster with real kubelets
// and Open vSwitch, confined to namespaces. KubeVirt and Multus do not run there; package kubevirt
// simulates them.
package testcluster

import (
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/netns"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

var (
	enabled  = flag.Bool("kubelets", false, "run the tests that need real kubelets")
	existing = flag.String("cluster", "", "folder (RUN) of a running cluster to use and keep, instead of starting one")
)

// ExternalIP is the address of Cluster.External, in 203.0.113.0/24. Every node's uplink leads there.
var ExternalIP = netip.MustParseAddr("203.0.113.1")

// ExternalIP6 is its address in a cluster with IPv6.
var ExternalIP6 = netip.MustParseAddr("2001:db8::1")

// Cluster is a running cluster. Its Shell runs on the hub, as the cluster's administrator.
type Cluster struct {
	Shell
	// Dir holds the files and logs of the cluster.
	Dir string
	// Nodes are the node names. Those that start with cp have a control plane's label and taint. If they start
	// with node, all have only the label, and one interface in the Linux bridge br0. Those that start with bare have
	// the label, a plain interface, and no Open vSwitch. Of these, bare-qemu1 and so on have kernels of their own.
	Nodes []string
	// External is the hub's network namespace, which acts as a host outside the cluster.
	External *netns.NS

	api kubevirt.API
}

// Start starts a cluster that ends with the test, and imports the image of `make image` unless the nodes are emulated.
// With -cluster it uses that cluster instead, and skips the test if its nodes differ.
func Start(t testing.TB, nodes ...string) *Cluster {
	t.Helper()
	return StartWithFamilies(t, []model.Family{model.IPv4}, nodes...)
}

// StartWithFamilies is Start for a cluster whose hosts, pods and Services have some address families. The first is the primary one.
func StartWithFamilies(t testing.TB, families []model.Family, nodes ...string) *Cluster {
	t.Helper()
	var versions []string
	for _, f := range families {
		versions = append(versions, strings.TrimPrefix(f.String(), "IPv"))
	}
	c := &Cluster{Dir: *existing, Nodes: nodes}
	if c.emulated() {
		allowForEmulation(t)
	} else {
		skipUnlessEnabled(t)
	}
	if c.Dir == "" {
		var err error
		// t.TempDir can be too long for the sockets in it.
		if c.Dir, err = os.MkdirTemp("", "kvnet-k8s."); err != nil {
			t.Fatal(err)
		}
	}
	c.Shell = Shell{root: testenv.Repository(t), dir: c.Dir, prefix: []string{"in"}, families: strings.Join(versions, " ")}
	if *existing == "" {
		c.do(t, append([]string{"up"}, nodes...)...)
		t.Cleanup(func() { c.do(t, "down") })
	} else if has := strings.Fields(readFile(t, c.Dir+"/nodes")); !slices.Equal(has, nodes) {
		t.Skipf("this test needs the nodes %v, and the cluster has %v", nodes, has)
	} else if has := readFile(t, c.Dir+"/families"); has != c.families {
		t.Skipf("this test needs the families %s, and the cluster has %s", c.families, has)
	}
	if c.emulated() {
		c.runMachines(t)
	} else {
		c.Import(t, Image)
	}
	t.Cleanup(func() {
		if t.Failed() {
			c.LogState(t)
		}
	})
	c.External = link(t, "/proc/"+readFile(t, c.Dir+"/pid")+"/ns/net")
	var err error
	if c.api, err = kubevirt.Connect(c.Run(t, "kubectl config view --raw --flatten"), c.External); err != nil {
		t.Fatal(err)
	}
	return c
}

func skipUnlessEnabled(t testing.TB) {
	t.Helper()
	if !*enabled && *existing == "" {
		testenv.SkipUntilRelease(t, "make test-release PARTS=kubelets")
	}
}

// Tools returns a shell that has Helm and promtool, and no cluster.
func Tools(t testing.TB) Shell {
	t.Helper()
	skipUnlessEnabled(t)
	return Shell{root: testenv.Repository(t), dir: t.TempDir(), prefix: []string{"tool"}}
}

func readFile(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

// do runs a subcommand of the cluster script.
func (c *Cluster) do(t testing.TB, args ...string) string {
	t.Helper()
	out, err := c.script("", args...)
	if err != nil {
		t.Fatalf("cluster %s: %v", strings.Join(args, " "), err)
	}
	return out
}

// Image is the archive of `make image` with kvnet alone.
const Image = "bin/kvnet-image-" + runtime.GOARCH + ".tar"

// SwitchImage is the archive of `make image` that has Open vSwitch.
const SwitchImage = "bin/kvnet-openvswitch-image-" + runtime.GOARCH + ".tar"

// Import imports an image archive, named relative to the repository, on all nodes.
func (c *Cluster) Import(t testing.TB, archive string) {
	t.Helper()
	c.do(t, "import", archive)
}

// PowerOff stops a node at once. Its disk persists.
func (c *Cluster) PowerOff(t testing.TB, node string) {
	t.Helper()
	c.do(t, "stop", node)
}

// PowerOn boots a node.
func (c *Cluster) PowerOn(t testing.TB, node string) {
	t.Helper()
	c.do(t, "start", node)
}

// Node returns a root shell on a node.
func (c *Cluster) Node(name string) Shell {
	return Shell{root: c.root, dir: c.Dir, prefix: []string{"on", name}}
}

// combined reports whether the nodes are equal ones with one interface.
func (c *Cluster) combined() bool { return strings.HasPrefix(c.Nodes[0], "node") }

// NodeIP returns a node's InternalIP.
func (c *Cluster) NodeIP(node string) netip.Addr {
	host := byte(11 + slices.Index(c.Nodes, node))
	if c.combined() || strings.HasPrefix(node, "bare") {
		return netip.AddrFrom4([4]byte{203, 0, 113, host})
	}
	return netip.AddrFrom4([4]byte{10, 88, 0, host})
}

// TunnelIP returns a node's tunnel endpoint.
func (c *Cluster) TunnelIP(node string) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 89, 0, byte(11 + slices.Index(c.Nodes, node))})
}

// NamespaceAdmin creates a namespace and returns a shell whose kubectl has only the role admin
// there, and uses that namespace by default.
func (c *Cluster) NamespaceAdmin(t testing.TB, namespace string) Shell {
	t.Helper()
	config := filepath.Join(c.Dir, namespace+".kubeconfig")
	c.Run(t, fmt.Sprintf(`
		kubectl create namespace %[1]s --dry-run=client -o yaml | kubectl apply -f -
		kubectl -n %[1]s create rolebinding admin --clusterrole admin --user %[1]s-admin --dry-run=client -o yaml | kubectl apply -f -
		kubectl config view --raw --flatten | sed 's/^  user:$/&\n    as: %[1]s-admin/' >%[2]s
		kubectl --kubeconfig %[2]s config set-context --current --namespace %[1]s`, namespace, config))
	s := Shell{root: c.root, dir: c.Dir, prefix: []string{"in", "env", "KUBECONFIG=" + config}}
	s.Until(t, "kubectl auth whoami; kubectl auth can-i create pods", namespace+"-admin")
	return s
}

// LogState logs what usually explains a failure.
func (c *Cluster) LogState(t testing.TB) {
	t.Helper()
	out, err := c.Try(`set +e
		kubectl get pods -A -o wide
		kubectl get events -A --field-selector type=Warning,reason!=CgroupV1 | tail -n 20
		kubectl -n kvnet logs --prefix --all-containers --tail 40 -l app.kubernetes.io/name | grep -v 'msg="switch ' | cut -c -400`)
	if err != nil {
		out = err.Error() // includes the output
	}
	t.Log("state of the cluster:\n" + out)
}

// NodeNS returns the network namespace of a node, until it is powered off.
func (c *Cluster) NodeNS(t testing.TB, node string) *netns.NS {
	t.Helper()
	return link(t, c.nodeProcess(t, node)+"/ns/net")
}

// nodeProcess is the directory of a node's first process in the hub's /proc.
func (c *Cluster) nodeProcess(t testing.TB, node string) string {
	t.Helper()
	return fmt.Sprintf("/proc/%s/root/proc/%s", readFile(t, c.Dir+"/pid"), readFile(t, c.Dir+"/"+node+"/pid"))
}

// namespacePath is the path of a node's named network namespace for the test.
func (c *Cluster) namespacePath(t testing.TB, node, name string) string {
	t.Helper()
	return c.nodeProcess(t, node) + "/root/run/netns/" + name
}

var links atomic.Int32

// namespaceName returns a name that no network namespace has.
func namespaceName() string { return fmt.Sprintf("k8s-%d-%d", os.Getpid(), links.Add(1)) }

// link names a network namespace until the test ends.
func link(t testing.TB, path string) *netns.NS {
	t.Helper()
	ns, remove, err := addLink(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := remove(); err != nil {
			t.Error(err)
		}
	})
	return ns
}

// addLink names a network namespace. Unlike a mount, a link does not keep it alive.
func addLink(path string) (ns *netns.NS, remove func() error, err error) {
	ns = &netns.NS{Name: namespaceName()}
	name := "/run/netns/" + ns.Name
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return nil, nil, err
	}
	return ns, func() error { return os.Remove(name) }, os.Symlink(path, name)
}
