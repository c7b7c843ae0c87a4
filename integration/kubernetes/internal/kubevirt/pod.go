package kubevirt

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"kvnet/integration/netns"
)

const (
	primaryInterface = "eth0"
	nodeLabel        = "kubevirt.io/nodeName"
	targetLabel      = "kubevirt.io/migrationTargetNodeName"
)

// ReadinessGate keeps a launcher pod out of Services until it is its instance's active pod. So the target of a
// migration gets no connections before the guest has moved.
const ReadinessGate = "kubevirt.io/virtual-machine-unpaused"

// Pod is a virt-launcher pod.
type Pod struct {
	Namespace, Name, UID, Node string
	// NS is its network namespace. It is nil until the pod is plugged, and without Nodes.
	NS *netns.NS

	migration   string // the UID of the migration whose target it is
	ip          string // in the pod network
	attachments []Attachment
	ended       bool
}

// Attachment is the interface of a pod for one network of its VM.
type Attachment struct {
	// Interface is its name in the pod.
	Interface string
	// RequestedMAC is the VM's macAddress. If it is empty, the plugin chooses.
	RequestedMAC string
	// Config is spec.config of the NetworkAttachmentDefinition, and Plugin a part of it.
	Config string
	Plugin struct {
		Type, Bridge string
		MTU          int
		VLAN         uint16
	}

	name       string // in the VM's spec
	definition Ref    // zero: the pod network
	down       bool
	mac        string // set once it is plugged
}

func (a Attachment) secondary() bool { return a.Interface != primaryInterface }

// CNIArgs returns CNI_ARGS as Multus writes them: each key twice.
func (p *Pod) CNIArgs(sandbox string, a Attachment) string {
	pod := fmt.Sprintf("K8S_POD_NAMESPACE=%s;K8S_POD_NAME=%s;K8S_POD_INFRA_CONTAINER_ID=%s;K8S_POD_UID=%s", p.Namespace, p.Name, sandbox, p.UID)
	args := "IgnoreUnknown=true;" + pod + ";IgnoreUnknown=1;" + pod
	if a.RequestedMAC != "" {
		args += ";MAC=" + a.RequestedMAC
	}
	return args
}

// HostVeth returns a name for the node's end of an attachment.
func (p *Pod) HostVeth(a Attachment) string { return "veth" + p.UID[:6] + a.id()[:5] }

func (p *Pod) ref() Ref { return Ref{Pods, p.Namespace, p.Name} }

func (p *Pod) attachment(name string) Attachment {
	for _, a := range p.attachments {
		if a.name == name {
			return a
		}
	}
	return Attachment{}
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

func randomMAC() string { return net.HardwareAddr(append([]byte{2}, randomBytes(5)...)).String() }

// createPod creates a launcher pod for the instance's present spec. KubeVirt waits for missing definitions.
func (v *VM) createPod(ctx context.Context, p *Pod) error {
	instance, err := v.sim.API.Get(ctx, v.ref(Instances))
	if err != nil {
		return err
	}
	s, err := readSpec(child(instance, "spec"))
	if err != nil {
		return err
	}
	p.Namespace, p.Name = v.Namespace, fmt.Sprintf("virt-launcher-%s-%s", v.Name, strings.ToLower(rand.Text()[:5]))
	p.attachments = s.attachments(v.Namespace)
	annotations, err := v.sim.selectNetworks(ctx, p)
	if err != nil {
		return err
	}
	hostname, _, _ := strings.Cut(v.Name, ".")
	labels := Object{}
	maps.Copy(labels, child(instance, "metadata", "labels"))
	maps.Copy(labels, Object{
		"kubevirt.io": "virt-launcher", "kubevirt.io/created-by": v.uid,
		"vm.kubevirt.io/name": cmp.Or(s.Hostname, hostname), "vmi.kubevirt.io/id": v.Name,
	})
	if p.migration != "" {
		labels["kubevirt.io/migrationJobUID"] = p.migration
	}
	created, err := v.sim.API.Create(ctx, p.ref(), Object{
		"apiVersion": "v1", "kind": "Pod",
		"metadata": Object{"name": p.Name, "labels": labels, "annotations": annotations, "ownerReferences": ownedBy("VirtualMachineInstance", v.Name, v.uid)},
		"spec": Object{
			"schedulerName": "simulator", "restartPolicy": "Never", "terminationGracePeriodSeconds": 1, "automountServiceAccountToken": false,
			"containers":     []Object{{"name": "compute", "image": "localhost/busybox:1"}},
			"readinessGates": []Object{{"conditionType": ReadinessGate}},
		},
	})
	if apierrors.IsForbidden(err) { // a new namespace has no service account yet
		return errors.Join(err, ErrRetry)
	} else if err != nil {
		return err
	}
	p.UID = uidOf(created)
	v.pods = append(v.pods, p)
	return nil
}

// selectNetworks reads the configurations of a pod's attachments, and returns the annotations that ask Multus for them.
func (s *Simulator) selectNetworks(ctx context.Context, p *Pod) (Object, error) {
	annotations := Object{}
	var selections []Object
	for i := range p.attachments {
		a := &p.attachments[i]
		if a.definition == (Ref{}) {
			continue
		}
		definition, err := s.API.Get(ctx, a.definition)
		if err != nil {
			return nil, errors.Join(err, ErrRetry)
		}
		if a.Config, _ = child(definition, "spec")["config"].(string); a.Config != "" {
			if err := json.Unmarshal([]byte(a.Config), &a.Plugin); err != nil {
				return nil, fmt.Errorf("read spec.config of %s: %w", a.definition.Name, err)
			}
		}
		if !a.secondary() {
			annotations["v1.multus-cni.io/default-network"] = a.definition.Namespace + "/" + a.definition.Name
			continue
		}
		selection := Object{"name": a.definition.Name, "namespace": a.definition.Namespace, "interface": a.Interface}
		if a.RequestedMAC != "" {
			selection["mac"] = a.RequestedMAC
		}
		selections = append(selections, selection)
		annotations["k8s.v1.cni.cncf.io/networks"] = encode(selections)
	}
	return annotations, nil
}

// launch returns the steps that create a pod and bind it to its node.
func (v *VM) launch(p *Pod) []step {
	return []step{
		{PodCreated, func(ctx context.Context) error { return v.createPod(ctx, p) }},
		{PodScheduled, func(ctx context.Context) error {
			_, err := v.sim.API.Create(ctx, p.ref(), Object{
				"apiVersion": "v1", "kind": "Binding", "metadata": Object{"name": p.Name}, "target": Object{"kind": "Node", "name": p.Node},
			}, "binding")
			return err
		}},
	}
}

// plug makes one attempt to give a pod its interfaces, and then lets it run.
func (s *Simulator) plug(p *Pod) action {
	return func(ctx context.Context) (err error) {
		if s.Nodes != nil && p.NS == nil {
			if p.NS, err = s.Nodes.Sandbox(ctx, p); err != nil {
				return err
			}
		}
		host := randomBytes(2)
		p.ip = fmt.Sprintf("10.244.%d.%d", host[0], 2+host[1]%250)
		statuses := []Object{{"name": "pods", "interface": primaryInterface, "ips": []string{p.ip}, "mac": randomMAC(), "default": true}}
		for i := range p.attachments {
			a := &p.attachments[i]
			if err := s.add(ctx, p, a); err != nil {
				return errors.Join(err, s.unplug(ctx, p), ErrRetry)
			}
			if a.secondary() {
				statuses = append(statuses, Object{"name": a.definition.Namespace + "/" + a.definition.Name, "interface": a.Interface, "mac": a.mac, "mtu": a.Plugin.MTU})
			}
		}
		if err := p.bind(ctx); err != nil {
			return err
		}
		if err := s.API.Patch(ctx, p.ref(), Object{"metadata": Object{"annotations": Object{"k8s.v1.cni.cncf.io/network-status": encode(statuses)}}}); err != nil {
			return err
		}
		return s.setPhase(ctx, p, "Running")
	}
}

func (s *Simulator) add(ctx context.Context, p *Pod, a *Attachment) error {
	if !a.secondary() && (a.Plugin.Type == "kvnet" || a.Plugin.Type == "ovs") {
		return errors.New("failed to find network info for sandbox") // these plugins return no address
	}
	a.mac = cmp.Or(a.RequestedMAC, randomMAC())
	if p.NS == nil || !a.secondary() {
		return nil
	}
	if err := s.Nodes.Add(ctx, p, *a); err != nil {
		return err
	}
	return p.NS.Do(func() error {
		link, err := net.InterfaceByName(a.Interface)
		if err == nil {
			a.mac, a.Plugin.MTU = link.HardwareAddr.String(), link.MTU
		}
		return err
	})
}

// unplug calls DEL for every ADD, also for one that has failed.
func (s *Simulator) unplug(ctx context.Context, p *Pod) (err error) {
	for i := range p.attachments {
		if a := &p.attachments[i]; p.NS != nil && a.secondary() && a.mac != "" {
			err = errors.Join(err, s.Nodes.Del(ctx, p, *a))
			a.mac = ""
		}
	}
	return err
}

func (s *Simulator) setPhase(ctx context.Context, p *Pod, phase string) error {
	if s.Kubelets {
		return nil
	}
	return s.API.Patch(ctx, p.ref(), Object{"status": Object{"phase": phase}}, "status")
}

// end lets a pod complete. It stays in the API and in activePods.
func (s *Simulator) end(p *Pod) action {
	return func(ctx context.Context) error {
		if p.ended {
			return nil
		}
		p.ended = true
		if err := s.unplug(ctx, p); err != nil {
			return err
		}
		if p.NS != nil {
			if err := s.Nodes.Exit(ctx, p); err != nil {
				return err
			}
		}
		return ignoreNotFound(s.setPhase(ctx, p, "Succeeded"))
	}
}

// activate marks a pod as the one that runs its instance.
func (s *Simulator) activate(p *Pod) action {
	return func(ctx context.Context) error {
		if s.Kubelets {
			if err := s.Nodes.OpenGate(ctx, p); err != nil {
				return err
			}
		}
		return s.API.Patch(ctx, p.ref(), Object{"metadata": Object{"labels": Object{nodeLabel: p.Node}}})
	}
}

func ignoreNotFound(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
