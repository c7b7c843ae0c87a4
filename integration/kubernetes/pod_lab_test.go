package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/containernetworking/cni/pkg/types"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/netns"
)

// Addresses of the lab's pod network.
var (
	podGateways = []netip.Addr{netip.MustParseAddr("10.244.0.1"), netip.MustParseAddr("fd00:244::1")}
	// clusterIPs lie behind the pods' default routes.
	clusterIPs = []netip.Addr{netip.MustParseAddr("10.96.7.7"), netip.MustParseAddr("fd00:96::7")}
)

// podLab does for plain pods what kubelets, Multus and a pod network do. The plugin is real.
type podLab struct {
	*Cluster
	t   testing.TB
	ctx context.Context
	// network has the bridge and the gateway of the pod network.
	network   *netns.NS
	sandboxes *atomic.Int32
	plugin    string
	// ipv4Only leaves their eth0 without IPv6.
	ipv4Only bool
}

func startPodCluster(ctx context.Context, t testing.TB) *Cluster {
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true})
	for _, node := range k.NodeBody().Nodes { // a userspace switch loses packets while new links appear
		harness.UseStaticTunnelRoutes(ctx, t, k.Node(node.Hostname))
	}
	return k
}

// attachPods does what the chart value does.
func (k *Cluster) attachPods(ctx context.Context, t testing.TB) podLab {
	k.must(t, ctx, `helm template kvnet ../../deploy/chart -n kvnet --kube-version 1.34.0 --set existingSecret=x,attachPods=true -s templates/rbac.yaml |
		kubectl apply --server-side --force-conflicts -f -`)
	k.restartWith(ctx, t, "--attach-pods")
	network, err := k.AddNamespace(ctx, "pods")
	requireNil(t, err)
	requireNil(t, network.Batch(ctx, fmt.Sprintf(`link add pods address 02:44:00:00:00:01 up type bridge mcast_snooping 0
		address add %s/16 dev pods
		address add %s/64 dev pods nodad
		address add %s dev lo
		address add %s dev lo
`, podGateways[0], podGateways[1], clusterIPs[0], clusterIPs[1])))
	return podLab{Cluster: k, t: t, ctx: ctx, network: network, sandboxes: new(atomic.Int32), plugin: filepath.Join(filepath.Dir(k.Servers[0].Binary), "kvnet-cni")}
}

// labPod is a scheduled pod with at most one network in its annotation.
type labPod struct {
	kubevirt.Pod
	lab     podLab
	network string
	net1    kubevirt.Attachment
	// podIPs are those of eth0, and addresses those of net1.
	podIPs, addresses []netip.Addr
}

func (p *labPod) ref() kubevirt.Ref {
	return kubevirt.Ref{Resource: kubevirt.Pods, Namespace: p.Namespace, Name: p.Name}
}

// podTemplate returns one with a label. network and ip may be empty.
func podTemplate(app, network, ip string) kubevirt.Object {
	annotations := kubevirt.Object{}
	if ip != "" {
		network = fmt.Sprintf(`[{"name":%q,"ips":[%q]}]`, network, ip)
	}
	if network != "" {
		annotations["k8s.v1.cni.cncf.io/networks"] = network
	}
	return kubevirt.Object{
		"metadata": kubevirt.Object{"labels": kubevirt.Object{"app": app}, "annotations": annotations},
		"spec":     kubevirt.Object{"containers": []kubevirt.Object{{"name": "main", "image": "localhost/busybox:1"}}},
	}
}

func (l podLab) createPod(namespace, name, node, network string, template kubevirt.Object) (*labPod, error) {
	p := &labPod{Namespace: namespace, Name: name, Node: node, lab: l, network: network}
	template["apiVersion"] = "v1"
	template["kind"] = "Pod"
	template["metadata"].(kubevirt.Object)["name"] = name
	template["spec"].(kubevirt.Object)["nodeName"] = node
	created, err := l.kubevirt.API.Create(l.ctx, p.ref(), template)
	p.UID, _, _ = unstructured.NestedString(created, "metadata", "uid")
	return p, err
}

// runPod retries as a kubelet does, if the plugin asks for that.
func (l podLab) runPod(namespace, name, node, network string, template kubevirt.Object) *labPod {
	l.t.Helper()
	p, err := l.createPod(namespace, name, node, network, template)
	requireNil(l.t, err)
	p.mustStart()
	return p
}

func (p *labPod) mustStart() {
	t := p.lab.t
	t.Helper()
	harness.Eventually(t, limit, "pod "+p.Name+" starts", func() error {
		err := p.start()
		if failure, ok := errors.AsType[*types.Error](err); ok {
			t.Log(err)
			if failure.Code != types.ErrTryAgainLater {
				t.FailNow()
			}
		}
		return err
	})
}

// start gives the pod a new sandbox, and makes it ready.
func (p *labPod) start() error {
	if p.network != "" {
		namespace, name := path.Split(p.network)
		namespace = cmp.Or(strings.TrimSuffix(namespace, "/"), p.Namespace)
		definition, err := p.lab.kubevirt.API.Get(p.lab.ctx, kubevirt.Ref{Resource: kubevirt.Definitions, Namespace: namespace, Name: name})
		p.net1.Interface = "net1"
		p.net1.Config, _, _ = unstructured.NestedString(definition, "spec", "config")
		if !strings.Contains(p.net1.Config, "attachPods") {
			return errors.Join(err, errors.New("the definition attaches no pods"))
		}
	}
	if err := p.addSandbox(); err != nil {
		return err
	}
	if err := p.attach(); err != nil {
		return err
	}
	if p.network != "" {
		annotations := kubevirt.Object{"k8s.v1.cni.cncf.io/network-status": `[{"interface":"eth0"},{"interface":"net1"}]`}
		if err := p.lab.kubevirt.API.Patch(p.lab.ctx, p.ref(), kubevirt.Object{"metadata": kubevirt.Object{"annotations": annotations}}); err != nil {
			return err
		}
	}
	return p.setStatus("Running", "True")
}

// startWithoutMultus gives the pod a sandbox with only eth0, and makes it ready. Its network-status stays, and so does
// its switch port, unless detach was called.
func (p *labPod) startWithoutMultus() error {
	// The veth pair would end with the former sandbox, which the test's sockets keep alive.
	if p.NS != nil && p.NS.IP(p.lab.ctx, "link", "show", "net1") == nil {
		if err := p.NS.IP(p.lab.ctx, "link", "del", "net1"); err != nil {
			return err
		}
	}
	return errors.Join(p.addSandbox(), p.setStatus("Running", "True"))
}

// addSandbox makes one that forwards and filters no reverse path, as a pod can inherit from its node.
func (p *labPod) addSandbox() (err error) {
	l := p.lab
	n := l.sandboxes.Add(1) + 1
	name := fmt.Sprint("pod", n)
	if p.NS, err = l.AddNamespace(l.ctx, name); err != nil {
		return err
	}
	p.podIPs = []netip.Addr{netip.AddrFrom4([4]byte{10, 244, byte(n >> 8), byte(n)}), netip.MustParseAddr(fmt.Sprintf("fd00:244::%x", n))}
	script := fmt.Sprintf("link set eth0 up\naddress add %s/16 dev eth0\nroute add default via %s\n", p.podIPs[0], podGateways[0])
	if !l.ipv4Only {
		script += fmt.Sprintf("address add %s/64 dev eth0 nodad\nroute add default via %s\n", p.podIPs[1], podGateways[1])
	}
	return errors.Join(
		p.NS.Command(l.ctx, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv4.conf.all.rp_filter=0",
			"net.ipv4.conf.default.rp_filter=0").Run(),
		l.network.IP(l.ctx, "link", "add", name, "master", "pods", "up", "type", "veth", "peer", "name", "eth0", "netns", p.NS.Name),
		p.NS.Batch(l.ctx, script))
}

func (p *labPod) attach() error {
	if p.network == "" {
		return nil
	}
	out, err := p.cni("ADD")
	if err != nil {
		return err
	}
	var result struct {
		IPs []struct{ Address netip.Prefix }
	}
	err = json.Unmarshal(out, &result)
	p.addresses = nil
	for _, ip := range result.IPs {
		p.addresses = append(p.addresses, ip.Address.Addr())
	}
	return err
}

func (p *labPod) cni(command string) ([]byte, error) {
	return labNodes{p.lab.Lab, p.lab.plugin}.call(p.lab.ctx, command, &p.Pod, p.net1)
}

func (p *labPod) detach() error {
	_, err := p.cni("DEL")
	return err
}

func (p *labPod) setStatus(phase, ready string) error {
	status := kubevirt.Object{"phase": phase, "conditions": []kubevirt.Object{{"type": "Ready", "status": ready}, {"type": "PodReadyToStartContainers", "status": ready}}}
	return p.lab.kubevirt.API.Patch(p.lab.ctx, p.ref(), kubevirt.Object{"status": status}, "status")
}

// complete ends the pod, whose object stays.
func (p *labPod) complete() error { return errors.Join(p.detach(), p.setStatus("Succeeded", "False")) }
