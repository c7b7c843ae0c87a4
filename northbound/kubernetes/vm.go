package kubernetes

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

// vm is what is read of a VirtualMachine or of a VirtualMachineInstance, which is one that runs.
type vm struct {
	interfaces []vmInterface
	vmAnnotations
	// started are the addresses that the instance of a VirtualMachine was started with.
	started map[string][]addressing
	// running says that a VirtualMachine has an instance.
	running bool
	// ignored says which parts of the VM have no effect, and why.
	ignored []string
	// node runs the VM; empty: none, or it isn't known yet.
	node string
	// target is the node to which the VM migrates, or last migrated.
	target string
	// migrating says that a migration has a target, and has neither completed nor failed.
	migrating bool
	// left is the node whose pod the last migration has finished: its source, or its target if it failed.
	left string
	// pods are the nodes of the instance's pods, by UID. Finished pods stay until they are deleted.
	pods map[string]string
	// uid is that of the instance, or of the VirtualMachine.
	uid string
	// phase is that of the instance; empty for a template.
	phase  string
	labels team.Labels
	// ready is the Ready condition of the instance.
	ready bool
	grace migrationGrace
	// podInterfaces names the VM's interface in the pod network, if it has one.
	podInterfaces []string
	// receiver says that the VM waits for a guest to migrate into it.
	receiver bool
	handover handover
}

// The phases of an instance that kvnet tells apart.
const (
	phaseWaitingForSync = "WaitingForSync"
	phaseRunning        = "Running"
	phaseSucceeded      = "Succeeded"
	phaseFailed         = "Failed"
)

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
	all := slices.Collect(maps.Values(v.pods))
	if i := slices.Index(all, v.left); i >= 0 {
		all = slices.Delete(all, i, i+1)
	}
	all = append(all, v.node)
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(node string) bool { return node == "" })
}

// runsIn reports whether the VM runs in a pod that the interface ids of a stored port name. It runs in the youngest pod
// on its node. The ids name all pods up to some time, so a pod that they lack is younger, unless they were cut at their limit.
func (v *vm) runsIn(ids []string) bool {
	named := map[string]bool{}
	for _, id := range ids {
		pod, _, _ := strings.Cut(id, "/")
		named[pod] = true
	}
	some, all := false, true
	for pod, node := range v.pods {
		if node != "" && node == v.node {
			some, all = some || named[pod], all && named[pod]
		}
	}
	return some && (all || len(ids) >= model.MaxInterfaceIDs)
}

// likeliest returns n of a VM's pods or interface ids. It drops first those of pods that the VM has left, which stay in its
// status until they are deleted.
func (v *vm) likeliest(ids []string, n int) []string {
	var likely, left []string
	for _, id := range ids {
		pod, _, _ := strings.Cut(id, "/")
		if node, own := v.pods[pod]; !own || node == v.node || node == v.target {
			likely = append(likely, id)
		} else {
			left = append(left, id)
		}
	}
	return append(likely, left...)[:n]
}

// vmInterface is an interface of a VM in a network of Multus'.
type vmInterface struct {
	name string
	// mac is empty as long as nobody has chosen one.
	mac model.MAC
	// macRequested says that mac is from the spec.
	macRequested bool
	// reported are the addresses that the guest agent sees.
	reported []netip.Addr
	// badMAC says that mac is empty because macAddress is invalid.
	badMAC bool
	// ids are how the hosts' databases may name it: by each pod of the VM that is there.
	ids []string
	// namespace and network name the NetworkAttachmentDefinition.
	namespace, network string
	// multusDefault says that the network replaces the pod network.
	multusDefault bool
	// down says that the guest cannot use the interface: its link is down, or it is not plugged in.
	down bool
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
	Hostname       string   `json:"hostname"`
	ReadinessProbe *vmProbe `json:"readinessProbe"`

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
		Name   string    `json:"name"`
		Pod    *struct{} `json:"pod"`
		Multus *struct {
			NetworkName string `json:"networkName"`
			Default     bool   `json:"default"`
		} `json:"multus"`
	} `json:"networks"`
}

// vmStatus is the status of an instance.
type vmStatus struct {
	Phase          string              `json:"phase"`
	NodeName       string              `json:"nodeName"`
	ActivePods     map[string]string   `json:"activePods"` // node by UID
	Interfaces     []vmInterfaceStatus `json:"interfaces"`
	MigrationState *struct {
		UID         string `json:"migrationUid"`
		Started     string `json:"startTimestamp"`
		Ended       string `json:"endTimestamp"`
		SourceNode  string `json:"sourceNode"`
		TargetNode  string `json:"targetNode"`
		TargetReady string `json:"targetNodeDomainReadyTimestamp"`
		Completed   bool   `json:"completed"`
		Failed      bool   `json:"failed"`
		SourceState struct {
			UID string `json:"virtualMachineInstanceUID"`
		} `json:"sourceState"`
		TargetState struct {
			UID string `json:"virtualMachineInstanceUID"`
		} `json:"targetState"`
	} `json:"migrationState"`
	Conditions []vmCondition `json:"conditions"`
}

type vmInterfaceStatus struct {
	Name             string   `json:"name"`
	MAC              string   `json:"mac"`
	PodInterfaceName string   `json:"podInterfaceName"`
	LinkState        string   `json:"linkState"`
	InfoSource       string   `json:"infoSource"`
	IPAddresses      []string `json:"ipAddresses"`
}

// maxReported bounds what is kept of the addresses that a guest reports for an interface.
const maxReported = 16

// addresses returns those that are not link-local, IPv4 first.
func (i vmInterfaceStatus) addresses() (out []netip.Addr) {
	for _, text := range i.IPAddresses {
		if ip, err := netip.ParseAddr(text); err == nil && ip.IsGlobalUnicast() && ip.Zone() == "" && len(out) < maxReported {
			out = append(out, ip)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

// unusable reports whether the link is down, or only the pod has the interface.
func (i vmInterfaceStatus) unusable() bool {
	return i.LinkState == "down" || i.InfoSource != "" && !strings.Contains(i.InfoSource, "domain")
}

// readVM reads a VirtualMachine, whose template describes it, or an instance, which describes
// itself.
func readVM(m *metav1.ObjectMeta, raw []byte) (*vm, error) {
	var o struct {
		Spec struct {
			vmSpec
			RunStrategy string `json:"runStrategy"`
			Template    *struct {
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
	out := &vm{uid: string(m.UID)}
	if t := o.Spec.Template; t != nil {
		spec, annotations = t.Spec, t.Metadata.Annotations
		out.labels = launcherLabels(&metav1.ObjectMeta{Name: m.Name, Labels: t.Metadata.Labels, Annotations: annotations}, spec.Hostname)
		out.receiver = o.Spec.RunStrategy == "WaitAsReceiver"
	} else {
		out.labels = launcherLabels(m, spec.Hostname)
		out.readStatus(&o.Status)
		out.readReadiness(&o.Status, spec.ReadinessProbe, m.DeletionTimestamp != nil)
	}
	out.readInterfaces(&spec, m.Namespace, &o.Status)
	out.readAddresses(annotations[addressesAnnotation])
	for _, network := range slices.Sorted(maps.Keys(out.addresses)) {
		attached := slices.ContainsFunc(out.interfaces, func(i vmInterface) bool { return i.network == network })
		if !attached && network != "" && o.Spec.Template != nil { // an instance keeps the annotation of an unplugged interface
			out.ignore("annotation %s: network %q has no effect: the VM has no interface in it", addressesAnnotation, model.Shown(network))
		}
	}
	if text, ok := annotations[securityGroupsAnnotation]; ok {
		out.readGroups(text)
	}
	out.readIgnoredWarnings(annotations[team.IgnoreAnnotation])
	return out, nil
}

// readStatus reads where an instance runs, and how it migrates.
func (v *vm) readStatus(s *vmStatus) {
	v.phase, v.node, v.pods, v.handover = s.Phase, s.NodeName, s.ActivePods, s.handover(v.uid)
	v.receiver = s.Phase == phaseWaitingForSync
	m := s.MigrationState
	if m == nil {
		return
	}
	v.target, v.migrating = m.TargetNode, m.TargetNode != "" && !m.Completed && !m.Failed
	receives := m.TargetState.UID == v.uid && v.uid != "" || m.SourceState.UID != "" && m.SourceState.UID != v.uid
	switch {
	case receives && !v.handover.arrived && s.Phase != phaseRunning:
		v.receiver, v.node = true, "" // nodeName is that of the waiting pod
	case m.Failed:
		v.left = m.TargetNode
	case m.TargetNode != "" && (v.migrating && m.TargetReady != "" || v.handover.target != "" && v.handover.arrived):
		// nodeName is the source until the migration ends, and for good if the guest has gone to another VM.
		v.node = m.TargetNode
	case m.Completed && !receives:
		v.left = m.SourceNode
	}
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

// readInterfaces reads the VM's interfaces in networks of Multus'. One that is being unplugged counts
// until the status doesn't show it any more.
func (v *vm) readInterfaces(s *vmSpec, namespace string, status *vmStatus) {
	seen := map[string]vmInterfaceStatus{}
	for _, i := range status.Interfaces {
		if i.Name != "" { // those without were found by the agent in the guest
			seen[i.Name] = i
		}
	}
	pods := v.likeliest(slices.Sorted(maps.Keys(v.pods)), min(len(v.pods), maxPods))
	definitions := map[string]string{} // by interface; empty: it is in the network of the pods
	defaults := map[string]bool{}
	for _, n := range slices.Backward(s.Networks) {
		if definitions[n.Name] = ""; n.Multus != nil {
			definitions[n.Name], defaults[n.Name] = n.Multus.NetworkName, n.Multus.Default
		}
		if n.Pod != nil {
			v.podInterfaces = []string{n.Name}
		}
	}
	for _, i := range s.Domain.Devices.Interfaces {
		at, network := networkOfInterface(definitions, namespace, i.Name)
		shown, present := seen[i.Name]
		if network == "" || i.State == "absent" && !present {
			continue
		}
		x := vmInterface{name: i.Name, namespace: at, network: network, multusDefault: defaults[i.Name]}
		x.macRequested = i.MACAddress != ""
		x.reported = shown.addresses()
		awaitsHotplug := !present && len(seen) > 0
		x.down = i.State == "down" || i.State == "absent" || shown.unusable() || awaitsHotplug
		hashed := hashedInterfaceName(i.Name)
		for _, pod := range pods {
			// The status lacks the name before KubeVirt 1.5, and a migration may rename net1 to the hashed name.
			x.ids = append(x.ids, pod+"/"+hashed)
			if shown.PodInterfaceName != "" && shown.PodInterfaceName != hashed {
				x.ids = append(x.ids, pod+"/"+shown.PodInterfaceName)
			}
		}
		slices.Sort(x.ids)
		if text := cmp.Or(i.MACAddress, shown.MAC); text != "" {
			// As KubeVirt does, so dashes are fine. Without a MAC, a stored port keeps its own.
			if m, err := net.ParseMAC(text); err == nil && len(m) == len(x.mac) && !model.MAC(m).IsMulticast() {
				x.mac = model.MAC(m)
			} else {
				x.badMAC = true
				v.ignore("interface %q: macAddress %q is not a MAC address of an interface", model.Shown(i.Name), model.Shown(text))
			}
		}
		if len(i.Name) > maxVMInterfaceName {
			v.ignore("interface %q gets no new port: its name has %d bytes, but the limit is %d", model.Shown(i.Name), len(i.Name), maxVMInterfaceName)
		}
		v.interfaces = append(v.interfaces, x)
	}
	if err := overLimit("spec.domain.devices.interfaces", len(v.interfaces), maxInterfaces); err != nil {
		v.ignored = slices.Insert(v.ignored, 0, fmt.Sprintf("%v in networks of Multus, so the VM gets no new port", err))
	}
}

// networkOfInterface is the NetworkAttachmentDefinition of an interface. If the spec doesn't tell, the
// interface is called after it, as ONOS wants it. The network of the pods is none.
func networkOfInterface(definitions map[string]string, namespace, name string) (at, network string) {
	if definition, ok := definitions[name]; ok {
		if at, network, ok := strings.Cut(definition, "/"); ok {
			return at, network
		}
		return namespace, definition
	}
	if name == "default" || name == "cni0" {
		return "", ""
	}
	if i := strings.LastIndex(name, "-net"); i >= 0 {
		name = name[:i]
	}
	return namespace, name
}
