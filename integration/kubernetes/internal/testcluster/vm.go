package testcluster

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"testing"
	"time"

	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// VM is a running VirtualMachine with one interface in a Multus network. Its methods take the
// steps of KubeVirt and Multus, in their order. It stops when the test that started it ends.
type VM struct {
	Namespace, Name, MAC string
	// IP and Lease are set by WaitLease. Lease has the options under udhcpc's names.
	IP    netip.Addr
	Lease map[string]string
	// NS is the network namespace that acts as the guest, with the interface eth0. It is nil for a QEMU guest.
	NS *netns.NS

	c                             *Cluster
	uid                           string
	labels, annotations           object
	spec, status                  object
	iface                         string // its name in the VM's spec
	networkNamespace, networkName string
	requestedMAC                  string
	launchers                     []*launcher // the first one runs the VM
}

// launcher is a virt-launcher pod.
type launcher struct {
	attachment
	qemu *qemu // nil if a namespace acts as the guest
}

// Manifest returns a VirtualMachine in a network. metadata is the YAML of its template's metadata,
// such as {labels: {app: web}}.
func Manifest(name, network, metadata string) string {
	return fmt.Sprintf(`
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: %s}
spec:
  runStrategy: Always
  template:
    metadata: %s
    spec:
      domain: {devices: {interfaces: [{name: net, bridge: {}}]}}
      networks: [{name: net, multus: {networkName: %s}}]
`, name, metadata, network)
}

// StartVM runs an existing VirtualMachine on a node, with a network namespace as its guest, and
// waits for its lease.
func (c *Cluster) StartVM(t testing.TB, namespace, name, node string) *VM {
	t.Helper()
	v := c.BootVM(t, namespace, name, node)
	v.WaitLease(t)
	return v
}

// BootVM is StartVM without DHCP.
func (c *Cluster) BootVM(t testing.TB, namespace, name, node string) *VM {
	t.Helper()
	v := c.newVM(t, namespace, name, node)
	l := v.launchers[0]
	guest := "vm-" + l.pod.UID
	v.bind(t, l, guest)
	v.NS = c.nodeNamespace(t, node, guest)
	v.setRunning(t)
	return v
}

// StartGuest runs an existing VirtualMachine on a node in QEMU, and waits for its lease. The guest
// serves its MAC over HTTP and echoes on TCP port 7.
func (c *Cluster) StartGuest(t testing.TB, namespace, name, node string) *VM {
	t.Helper()
	v := c.newVM(t, namespace, name, node)
	l := v.launchers[0]
	v.bind(t, l, "")
	l.qemu = v.startQEMU(t, l, false)
	v.setRunning(t)
	l.qemu.waitBoot(t)
	v.WaitLease(t)
	return v
}

// newVM reads a VirtualMachine, and creates its instance and first pod.
func (c *Cluster) newVM(t testing.TB, namespace, name, node string) *VM {
	t.Helper()
	text := c.Run(t, fmt.Sprintf("kubectl -n %s get virtualmachines.kubevirt.io %s -o json", namespace, name))
	v, err := parseVM(text)
	if err != nil {
		t.Fatalf("VM %s/%s: %v", namespace, name, err)
	}
	v.c = c
	if v.MAC = v.requestedMAC; v.MAC == "" {
		var suffix [3]byte
		_, _ = rand.Read(suffix[:]) // never fails
		v.MAC = fmt.Sprintf("02:00:00:%02x:%02x:%02x", suffix[0], suffix[1], suffix[2])
	}
	v.status = object{"phase": "Scheduled", "nodeName": node}
	v.launch(t, node)
	v.write(t)
	return v
}

// podInterface is KubeVirt's name for the pod's interface.
func (v *VM) podInterface() string {
	return fmt.Sprintf("pod%x", sha256.Sum256([]byte(v.iface)))[:14]
}

// launch starts a launcher pod and attaches it.
func (v *VM) launch(t testing.TB, node string) *launcher {
	t.Helper()
	config := v.c.Until(t, fmt.Sprintf("kubectl -n %s get net-attach-def %s -o 'jsonpath={.spec.config}'", v.networkNamespace, v.networkName))
	selection := object{"name": v.networkName, "namespace": v.networkNamespace, "interface": v.podInterface()}
	if v.requestedMAC != "" {
		selection["mac"] = v.requestedMAC
	}
	labels := object{"kubevirt.io": "virt-launcher", "vm.kubevirt.io/name": v.Name}
	maps.Copy(labels, v.labels)
	pod := v.c.startPod(t, v.Namespace, "virt-launcher-"+v.Name, node, object{
		"labels": labels, "annotations": object{"k8s.v1.cni.cncf.io/networks": encode(t, []object{selection})},
	})
	l := &launcher{attachment: attachment{pod: pod, iface: v.podInterface(), mac: v.requestedMAC, config: config}}
	v.c.attach(t, l.attachment)
	v.launchers = append(v.launchers, l)
	t.Cleanup(func() { v.Stop(t) })
	return l
}

func (v *VM) bind(t testing.TB, l *launcher, guest string) {
	t.Helper()
	v.c.Node(l.pod.Node).Run(t, fmt.Sprint("integration/kubernetes/binding ", l.pod.netns, " ", l.iface, " ", v.MAC, " ", guest))
}

func (v *VM) setRunning(t testing.TB) {
	t.Helper()
	v.status["phase"] = "Running"
	v.status["interfaces"] = []object{{"name": v.iface, "mac": v.MAC, "podInterfaceName": v.podInterface()}}
	v.SetReady(t, true)
}

// SetReady sets the instance's Ready condition.
func (v *VM) SetReady(t testing.TB, ready bool) {
	t.Helper()
	status := "False"
	if ready {
		status = "True"
	}
	v.status["conditions"] = []object{{"type": "Ready", "status": status}}
	v.write(t)
}

// write writes the VirtualMachineInstance.
func (v *VM) write(t testing.TB) {
	t.Helper()
	pods := object{}
	for _, l := range v.launchers {
		pods[l.pod.UID] = l.pod.Node
	}
	v.status["activePods"] = pods
	if _, err := v.c.Feed(encode(t, object{
		"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance", "spec": v.spec, "status": v.status,
		"metadata": object{
			"name": v.Name, "namespace": v.Namespace, "labels": v.labels, "annotations": v.annotations,
			"ownerReferences": []object{{"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachine", "name": v.Name, "uid": v.uid, "controller": true}},
		},
	}), "kubectl apply --server-side --force-conflicts -f -"); err != nil {
		t.Fatal(err)
	}
}

// WaitLease waits until the guest has a DHCP lease.
func (v *VM) WaitLease(t testing.TB) {
	t.Helper()
	Eventually(t, "lease of "+v.Name, func() (err error) {
		if v.NS != nil {
			ctx, cancel := context.WithTimeout(t.Context(), Limit)
			defer cancel()
			v.Lease, err = probe.Lease(ctx, v.NS, "eth0")
			return err
		}
		out, err := v.Exec("cat /tmp/lease")
		v.Lease = map[string]string{}
		for line := range strings.Lines(out) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			v.Lease[name] = value
		}
		return err
	})
	var err error
	if v.IP, err = netip.ParseAddr(v.Lease["ip"]); err != nil {
		t.Fatalf("lease of %s: %v", v.Name, err)
	}
}

// Exec runs one line in the shell of a QEMU guest.
func (v *VM) Exec(command string) (string, error) { return v.launchers[0].qemu.exec(command) }

// Migrate moves a QEMU guest to another node while it runs.
func (v *VM) Migrate(t testing.TB, node string) {
	t.Helper()
	source, target := v.launchers[0], v.launch(t, node)
	state := object{"migrationUid": rand.Text(), "sourceNode": source.pod.Node, "sourcePod": source.pod.Name, "targetNode": node, "targetPod": target.pod.Name}
	v.status["migrationState"] = state
	v.write(t)
	v.bind(t, target, "")
	target.qemu = v.startQEMU(t, target, true)
	if err := source.qemu.migrate(target.qemu); err != nil {
		t.Fatalf("migrate %s: %v", v.Name, err)
	}
	state["targetNodeDomainReadyTimestamp"] = time.Now().UTC().Format(time.RFC3339)
	v.write(t)
	v.status["nodeName"], state["completed"] = node, true
	v.launchers = v.launchers[1:]
	v.write(t)
	v.remove(t, source)
}

// Stop removes the VM's pods and instance. The VirtualMachine stays.
func (v *VM) Stop(t testing.TB) {
	t.Helper()
	if len(v.launchers) == 0 {
		return
	}
	for _, l := range v.launchers {
		v.remove(t, l)
	}
	v.launchers = nil
	v.c.Run(t, fmt.Sprintf("kubectl -n %s delete --ignore-not-found virtualmachineinstances.kubevirt.io %s", v.Namespace, v.Name))
}

func (v *VM) remove(t testing.TB, l *launcher) {
	t.Helper()
	node := v.c.Node(l.pod.Node)
	if l.qemu != nil {
		node.Run(t, fmt.Sprintf("[ ! -e %[1]s/pid ] || kill $(cat %[1]s/pid)", l.qemu.dir))
	} else {
		node.Run(t, fmt.Sprintf("[ ! -e /run/netns/vm-%[1]s ] || ip netns delete vm-%[1]s", l.pod.UID))
	}
	v.c.detach(t, l.attachment)
	v.c.deletePod(t, l.pod)
}
