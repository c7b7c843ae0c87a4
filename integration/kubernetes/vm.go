package kubernetes

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

// VM is a VM of a VirtualMachine that has one interface in a network of Multus'. Each method does
// what KubeVirt, Multus and ovs-cni do, in their order.
type VM struct {
	*lab.Mobile // nil: it isn't running
	Name        string

	k         *Cluster
	namespace string
	// labels, annotations and spec are those of its template.
	labels      map[string]any
	annotations map[string]any
	spec        map[string]any
	intf        string // its name in the VM
	bridge      string // that spec.config of its network names
	starts      int
	mac         string
	pods        map[*lab.Node]string // UIDs
	status      map[string]any       // of the instance
}

// VM returns the VM of a VirtualMachine in the namespace default. It isn't running yet.
func (k *Cluster) VM(ctx context.Context, name string) (*VM, error) {
	return k.VMIn(ctx, "default", name)
}

// VMIn is VM for any namespace. Running VMs of one name need namespaces with different initials.
func (k *Cluster) VMIn(ctx context.Context, namespace, name string) (*VM, error) {
	v := &VM{Name: name, k: k, namespace: namespace, pods: map[*lab.Node]string{}}
	var o struct {
		Spec struct {
			Template struct {
				Metadata struct{ Labels, Annotations map[string]any }
				Spec     map[string]any
			}
		}
	}
	if err := k.get(ctx, namespace, "virtualmachines.kubevirt.io/"+name, &o); err != nil {
		return nil, err
	}
	v.labels, v.annotations, v.spec = o.Spec.Template.Metadata.Labels, o.Spec.Template.Metadata.Annotations, o.Spec.Template.Spec
	var networks []struct {
		Name   string
		Multus struct{ NetworkName string }
	}
	if err := convert(v.spec["networks"], &networks); err != nil || len(networks) != 1 {
		return nil, fmt.Errorf("VM %s has %d networks, want one: %w", name, len(networks), err)
	}
	v.intf = networks[0].Name
	var definition struct{ Spec struct{ Config string } }
	if err := k.get(ctx, namespace, "network-attachment-definitions.k8s.cni.cncf.io/"+networks[0].Multus.NetworkName, &definition); err != nil {
		return nil, err
	}
	var config struct{ Bridge string }
	if err := json.Unmarshal([]byte(definition.Spec.Config), &config); err != nil {
		return nil, fmt.Errorf("read spec.config of %s: %w", networks[0].Multus.NetworkName, err)
	}
	v.bridge = cmp.Or(config.Bridge, "br-int") // kvnet's own plugin names none
	return v, nil
}

func (k *Cluster) get(ctx context.Context, namespace, name string, to any) error {
	text, err := k.Sh(ctx, "kubectl get -o json -n "+namespace+" "+name)
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(text), to); err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	return nil
}

// convert reads decoded JSON into a type.
func convert(from, to any) error {
	b, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, to)
}

// Start runs the VM on a worker, with a new MAC, and has it ask for its address by DHCP. It
// returns what the VM was told.
func (v *VM) Start(ctx context.Context, worker string) (lease map[string]string, err error) {
	v.starts++
	suffix := make([]byte, 3)
	_, _ = rand.Read(suffix) // never fails
	v.mac = fmt.Sprintf("02:00:00:%02x:%02x:%02x", suffix[0], suffix[1], suffix[2])
	if v.Mobile, err = v.k.AddMobile(ctx, lab.HostConfig{Name: fmt.Sprintf("%s-%.1s%d", v.Name, v.namespace, v.starts), MAC: v.mac}); err != nil {
		return nil, err
	}
	n := v.k.Node(worker)
	v.status = map[string]any{"phase": "Scheduled", "nodeName": worker}
	if err := errors.Join(v.plug(ctx, n), v.write(ctx)); err != nil {
		return nil, err
	}
	if err := v.Run(ctx, n); err != nil {
		return nil, err
	}
	v.status["phase"] = "Running"
	v.status["conditions"] = []any{map[string]any{"type": "Ready", "status": "True"}}
	v.status["interfaces"] = []any{map[string]any{"name": v.intf, "mac": v.mac, "podInterfaceName": podInterface(v.intf)}}
	if err := v.write(ctx); err != nil {
		return nil, err
	}
	for { // as DHCP clients of VMs do
		if lease, err = probe.Lease(ctx, v.NS, "eth0"); err == nil || ctx.Err() != nil {
			return lease, err
		}
	}
}

// podInterface is how Multus calls the interface of a pod for a network of the VM.
func podInterface(network string) string {
	sum := sha256.Sum256([]byte(network))
	return "pod" + hex.EncodeToString(sum[:])[:11]
}

// plug makes a pod for the VM on a worker, and plugs it in there.
func (v *VM) plug(ctx context.Context, n *lab.Node) error {
	v.pods[n] = rand.Text()
	return v.PlugPod(ctx, n, v.bridge, v.pods[n], podInterface(v.intf))
}

// unplug takes a pod of the VM away.
func (v *VM) unplug(ctx context.Context, n *lab.Node) error {
	delete(v.pods, n)
	return v.Unplug(ctx, n)
}

// write writes the VirtualMachineInstance.
func (v *VM) write(ctx context.Context) error {
	pods := map[string]string{}
	for n, uid := range v.pods {
		pods[uid] = n.Name
	}
	v.status["activePods"] = pods
	b, err := json.Marshal(map[string]any{
		"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance",
		"metadata": map[string]any{"name": v.Name, "namespace": v.namespace, "labels": v.labels, "annotations": v.annotations},
		"spec":     v.spec, "status": v.status,
	})
	if err != nil {
		return err
	}
	_, err = v.k.Feed(ctx, string(b), "kubectl apply --server-side --force-conflicts -f -")
	return err
}

// Stop ends the VM. The VirtualMachine stays.
func (v *VM) Stop(ctx context.Context) error {
	for n := range v.pods {
		if err := v.unplug(ctx, n); err != nil {
			return err
		}
	}
	v.Mobile = nil
	_, err := v.k.Sh(ctx, "kubectl delete --ignore-not-found -n "+v.namespace+" virtualmachineinstances.kubevirt.io/"+v.Name)
	return err
}

// Migration is a live migration that has begun: the VM is plugged in on both workers, and runs on
// the first.
type Migration struct {
	v        *VM
	from, to *lab.Node
	state    map[string]any
}

// Migrate begins a live migration. The kernel of the new pod speaks with the VM's MAC at once.
func (v *VM) Migrate(ctx context.Context, worker string) (*Migration, error) {
	m := &Migration{v: v, to: v.k.Node(worker)}
	for n := range v.pods {
		m.from = n
	}
	if err := v.plug(ctx, m.to); err != nil {
		return nil, err
	}
	m.state = map[string]any{"migrationUid": rand.Text(), "sourceNode": m.from.Name, "targetNode": worker}
	v.status["migrationState"] = m.state
	return m, errors.Join(v.Whisper(m.to), v.write(ctx))
}

// Whisper has the kernel of the new pod speak once more.
func (m *Migration) Whisper() error { return m.v.Whisper(m.to) }

// Switch lets the VM run on the new worker, and KubeVirt say so.
func (m *Migration) Switch(ctx context.Context) error {
	if err := m.v.Run(ctx, m.to); err != nil {
		return err
	}
	m.state["targetNodeDomainReadyTimestamp"] = time.Now().UTC().Format(time.RFC3339)
	return m.v.write(ctx)
}

// Complete ends a migration after Switch.
func (m *Migration) Complete(ctx context.Context) error {
	if err := m.v.unplug(ctx, m.from); err != nil {
		return err
	}
	m.v.status["nodeName"], m.state["completed"] = m.to.Name, true
	return m.v.write(ctx)
}

// Fail ends a migration without Switch.
func (m *Migration) Fail(ctx context.Context) error {
	if err := m.v.unplug(ctx, m.to); err != nil {
		return err
	}
	m.state["failed"] = true
	return m.v.write(ctx)
}
