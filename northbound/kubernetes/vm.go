package kubernetes

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
)

// The annotations of a VM's template, as ONOS reads them.
const (
	addressesAnnotation      = "interfaces"
	securityGroupsAnnotation = "securityGroups"
)

// vm is what is read of a VirtualMachine or of a VirtualMachineInstance, which is one that runs.
type vm struct {
	interfaces []vmInterface
	// addresses are those that the annotation asks for, by network, in their order.
	addresses map[string][]addressing
	// started are the addresses that the instance of a VirtualMachine was started with.
	started map[string][]addressing
	// running says that a VirtualMachine has an instance.
	running bool
	// ignored says which entries of allowedAddresses have no effect, and why.
	ignored []string
	groups  []string
	// node runs the VM; empty: none, or it isn't known yet.
	node string
	// pods are the nodes of the instance's pods, by UID.
	pods map[string]string
	// labels are those of the instance, or of the template.
	labels map[string]string
	// ready is the Ready condition of the instance.
	ready    bool
	handover handover
}

// handover is what an instance says about a migration between two VMs.
type handover struct {
	// target is the UID of the receiving instance, unless the migration has failed.
	target string
	// arrived says that the guest runs on the target.
	arrived bool
	// received says that this instance is the receiver of a completed migration.
	received bool
}

// hosts returns the nodes on which the VM runs or is about to, sorted.
func (v *vm) hosts() []string {
	all := append(slices.Collect(maps.Values(v.pods)), v.node)
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(node string) bool { return node == "" })
}

// runsIn reports whether the VM runs in a pod that one of these interface ids names.
func (v *vm) runsIn(ids []string) bool {
	return v.node != "" && slices.ContainsFunc(ids, func(id string) bool {
		pod, _, _ := strings.Cut(id, "/")
		return v.pods[pod] == v.node
	})
}

// addressing is an element of the annotation: what it asks for on one interface.
type addressing struct {
	ip      string // empty: one from the pool
	allowed []netip.Prefix
}

// nth returns the n-th element of a list, or an empty one.
func nth(list []addressing, n int) addressing {
	if n < len(list) {
		return list[n]
	}
	return addressing{}
}

// vmInterface is an interface of a VM in a network of Multus'.
type vmInterface struct {
	name string
	// mac is empty as long as nobody has chosen one.
	mac model.MAC
	// ids are how the hosts' databases may name it: by each pod of the VM that is there.
	ids []string
	// namespace and network name the NetworkAttachmentDefinition.
	namespace, network string
}

// definition returns namespace/name of the interface's NetworkAttachmentDefinition.
func (i vmInterface) definition() string { return i.namespace + "/" + i.network }

// hashedInterfaceName returns the name that KubeVirt gives the pod interface of a secondary network.
func hashedInterfaceName(name string) string {
	const length = len("pod") + 11
	return fmt.Sprintf("pod%x", sha256.Sum256([]byte(name)))[:length]
}

// vmSpec is the part that the spec of an instance and the template of a VirtualMachine share.
type vmSpec struct {
	Domain struct {
		Devices struct {
			Interfaces []struct {
				Name       string `json:"name"`
				MACAddress string `json:"macAddress"`
				State      string `json:"state"`
			} `json:"interfaces"`
		} `json:"devices"`
	} `json:"domain"`
	Networks []struct {
		Name   string `json:"name"`
		Multus *struct {
			NetworkName string `json:"networkName"`
		} `json:"multus"`
	} `json:"networks"`
}

// vmStatus is the status of an instance.
type vmStatus struct {
	NodeName       string              `json:"nodeName"`
	ActivePods     map[string]string   `json:"activePods"` // node by UID
	Interfaces     []vmInterfaceStatus `json:"interfaces"`
	MigrationState *struct {
		TargetNode  string `json:"targetNode"`
		TargetReady string `json:"targetNodeDomainReadyTimestamp"`
		Completed   bool   `json:"completed"`
		Failed      bool   `json:"failed"`
		TargetState struct {
			UID string `json:"virtualMachineInstanceUID"`
		} `json:"targetState"`
	} `json:"migrationState"`
	Conditions []struct {
		Type   string `json:"type"`
		Status string `json:"status"`
	} `json:"conditions"`
}

type vmInterfaceStatus struct {
	Name             string `json:"name"`
	MAC              string `json:"mac"`
	PodInterfaceName string `json:"podInterfaceName"`
}

// readVM reads a VirtualMachine, whose template describes it, or an instance, which describes
// itself.
func readVM(m *metav1.ObjectMeta, raw []byte) (*vm, error) {
	var o struct {
		Spec struct {
			vmSpec
			Template *struct {
				Metadata struct {
					Annotations map[string]string `json:"annotations"`
					Labels      map[string]string `json:"labels"`
				} `json:"metadata"`
				Spec vmSpec `json:"spec"`
			} `json:"template"`
		} `json:"spec"`
		Status vmStatus `json:"status"`
	}
	if err := json.Unmarshal(raw, &o); err != nil {
		return nil, err
	}
	spec, annotations := o.Spec.vmSpec, m.Annotations
	out := &vm{node: o.Status.node(), pods: o.Status.ActivePods, labels: m.Labels, ready: o.Status.ready(), handover: o.Status.handover(string(m.UID))}
	if t := o.Spec.Template; t != nil {
		spec, annotations = t.Spec, t.Metadata.Annotations
		out.labels, out.ready = t.Metadata.Labels, false
	}
	var err error
	if out.interfaces, err = spec.interfaces(m.Namespace, &o.Status); err != nil {
		return nil, err
	}
	if err = out.readAddresses(annotations[addressesAnnotation]); err != nil {
		return nil, fmt.Errorf("annotation %s: %w", addressesAnnotation, err)
	}
	if text, ok := annotations[securityGroupsAnnotation]; ok {
		if err := decodeJSON(text, &out.groups); err != nil {
			return nil, fmt.Errorf("annotation %s: %w", securityGroupsAnnotation, err)
		}
	}
	return out, nil
}

// node is where the VM's packets belong. During a live migration nodeName is the source to the
// end, but the VM runs on the target as soon as that is ready.
func (s *vmStatus) node() string {
	if m := s.MigrationState; m != nil && m.TargetReady != "" && !m.Completed && m.TargetNode != "" {
		return m.TargetNode
	}
	return s.NodeName
}

func (s *vmStatus) ready() bool {
	for _, c := range s.Conditions {
		if c.Type == conditionReady {
			return c.Status == string(metav1.ConditionTrue)
		}
	}
	return false
}

// handover reads the state of a migration between two VMs. self is the UID of the instance.
func (s *vmStatus) handover(self string) handover {
	m := s.MigrationState
	if m == nil || m.Failed || m.TargetState.UID == "" {
		return handover{}
	}
	if m.TargetState.UID == self {
		return handover{arrived: m.TargetReady != "" || m.Completed, received: m.Completed}
	}
	return handover{target: m.TargetState.UID, arrived: m.TargetReady != "" || m.Completed}
}

// interfaces are the VM's interfaces in networks of Multus'. One that is being unplugged counts
// until the status doesn't show it any more.
func (s *vmSpec) interfaces(namespace string, status *vmStatus) (out []vmInterface, err error) {
	seen := map[string]vmInterfaceStatus{}
	for _, i := range status.Interfaces {
		if i.Name != "" { // those without were found by the agent in the guest
			seen[i.Name] = i
		}
	}
	for _, i := range s.Domain.Devices.Interfaces {
		at, network := s.network(namespace, i.Name)
		shown, present := seen[i.Name]
		if network == "" || i.State == "absent" && !present {
			continue
		}
		x := vmInterface{name: i.Name, namespace: at, network: network}
		for pod := range status.ActivePods {
			// The status lacks the name before KubeVirt 1.5, and a migration may rename net1 to the hashed name.
			hashed := hashedInterfaceName(i.Name)
			x.ids = append(x.ids, pod+"/"+hashed)
			if shown.PodInterfaceName != "" && shown.PodInterfaceName != hashed {
				x.ids = append(x.ids, pod+"/"+shown.PodInterfaceName)
			}
		}
		slices.Sort(x.ids)
		text := i.MACAddress
		if text == "" {
			text = shown.MAC
		}
		if text != "" {
			m, err := net.ParseMAC(text) // as KubeVirt does, so dashes are fine
			if err != nil || len(m) != len(x.mac) {
				return nil, fmt.Errorf("interface %q: macAddress %q is not a MAC address", i.Name, model.Shown(text))
			}
			x.mac = model.MAC(m)
		}
		out = append(out, x)
	}
	return out, nil
}

// network is the NetworkAttachmentDefinition of an interface. If the spec doesn't tell, the
// interface is called after it, as ONOS wants it. The network of the pods is none.
func (s *vmSpec) network(namespace, name string) (at, network string) {
	for _, n := range s.Networks {
		if n.Name != name {
			continue
		}
		if n.Multus == nil {
			return "", ""
		}
		if at, network, ok := strings.Cut(n.Multus.NetworkName, "/"); ok {
			return at, network
		}
		return namespace, n.Multus.NetworkName
	}
	if name == "default" || name == "cni0" {
		return "", ""
	}
	if i := strings.LastIndex(name, "-net"); i >= 0 {
		name = name[:i]
	}
	return namespace, name
}

// readAddresses reads the annotation with the addresses. A bad entry of allowedAddresses is left out, so
// that it does not cost the VM its ports.
func (v *vm) readAddresses(text string) error {
	if text == "" {
		return nil
	}
	var list []struct {
		Network string `json:"network"`
		Address string `json:"ipAddress"`
		Allowed any    `json:"allowedAddresses"`
	}
	if err := decodeJSON(text, &list); err != nil {
		return err
	}
	v.addresses = map[string][]addressing{}
	for i, x := range list {
		if x.Network == "" || x.Address == "" && x.Allowed == nil {
			return errors.New("each element needs network and ipAddress or allowedAddresses")
		}
		field := fmt.Sprintf("annotation %s: [%d].allowedAddresses", addressesAnnotation, i)
		allowed, errs := readPrefixes(field, x.Allowed)
		for _, err := range errs {
			v.ignored = append(v.ignored, err.Error())
		}
		for _, p := range allowed {
			if !p.Addr().Is4() {
				v.ignored = append(v.ignored, fmt.Sprintf("%s: %s has no effect, because it is not IPv4", field, p))
			}
		}
		v.addresses[x.Network] = append(v.addresses[x.Network], addressing{x.Address, allowed})
	}
	return nil
}
