package source

import (
	"cmp"
	"encoding/json"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/warning"
)

// VM is what is read of a VirtualMachine or of a VirtualMachineInstance, which is one that runs.
type VM struct {
	Interfaces []Interface
	Annotations
	// Started are the addresses that the instance of a VirtualMachine was started with.
	Started Addresses
	// Running says that a VirtualMachine has an instance.
	Running bool
	// warnings and ignoredChecks are what reading has found for the Object.
	warnings      warning.List
	ignoredChecks string
	// Node runs the VM; empty: none, or it isn't known yet.
	Node string
	// source is the node from which the VM migrates, or last migrated.
	source string
	// target is the node to which the VM migrates, or last migrated.
	target string
	// Migrating says that a migration has a target, and has neither completed nor failed.
	Migrating bool
	// left is the node whose pod the last migration has finished: its source, or its target if it failed.
	left string
	// Pods are the nodes of the instance's pods, by UID. Finished pods stay until they are deleted.
	Pods map[string]string
	// uid is that of the instance, or of the VirtualMachine.
	uid string
	// Phase is that of the instance; empty for a template.
	Phase        string
	Labels       team.Labels
	labelSources labelSources
	// ready is the Ready condition of the instance.
	ready bool
	Grace MigrationGrace
	// PodInterfaces names the VM's interface in the pod network, if it has one.
	PodInterfaces []string
	// SocketBinding names a binding of the VM that listens on the pod's ports, if it has one.
	SocketBinding string
	// Linkerd says that the VM asks for that mesh's proxy.
	Linkerd bool
	// Receiver says that the VM waits for a guest to migrate into it.
	Receiver bool
	Handover Handover
	// Pod is set for a pod.
	Pod *Pod
}

// The phases of an instance that kvnet tells apart.
const (
	phaseWaitingForSync = "WaitingForSync"
	PhaseRunning        = "Running"
	PhaseSucceeded      = "Succeeded"
	PhaseFailed         = "Failed"
)

// Handover is what an instance says about a migration between two VMs.
type Handover struct {
	// Target is the UID of the receiving instance, unless the migration has failed.
	Target string
	// Arrived says that the guest runs on the target.
	Arrived bool
	// Received says that this instance is the receiver of a completed migration.
	Received bool
}

// Hosts returns the nodes on which the VM runs or is about to, sorted.
func (v *VM) Hosts() []string {
	all := slices.Collect(maps.Values(v.Pods))
	if i := slices.Index(all, v.left); i >= 0 {
		all = slices.Delete(all, i, i+1)
	}
	all = append(all, v.Node)
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(node string) bool { return node == "" })
}

// GuestNode returns the node on which the guest runs. For a receiver that is the node of the VM that it waits for.
func (v *VM) GuestNode() string {
	if v.Receiver {
		return v.source
	}
	return v.Node
}

// RunsIn reports whether the VM runs in a pod that the interface ids of a stored port name. It runs in the youngest pod
// on its node. The ids name all pods up to some time, so a pod that they lack is younger, unless they were cut at their limit.
func (v *VM) RunsIn(ids []string) bool {
	named := map[string]bool{}
	for _, id := range ids {
		pod, _, _ := strings.Cut(id, "/")
		named[pod] = true
	}
	some, all := false, true
	for pod, node := range v.Pods {
		if node != "" && node == v.Node {
			some, all = some || named[pod], all && named[pod]
		}
	}
	return some && (all || len(ids) >= model.MaxInterfaceIDs)
}

// IsNewStart reports whether an instance's guest has not used a port with these interface ids: it is yet to boot, or has
// started since they were stored.
func (v *VM) IsNewStart(ids []string) bool {
	if v.Receiver || v.target != "" {
		return false // a migration gives a running guest a new pod
	}
	return slices.Contains([]string{"", "Pending", "Scheduling", "Scheduled"}, v.Phase) || v.Phase == PhaseRunning && len(v.Pods) > 0 && !v.RunsIn(ids)
}

// Likeliest returns n of a VM's pods or interface ids. It drops first those of pods that the VM has left, which stay in its
// status until they are deleted.
func (v *VM) Likeliest(ids []string, n int) []string {
	var likely, left []string
	for _, id := range ids {
		pod, _, _ := strings.Cut(id, "/")
		if node, own := v.Pods[pod]; !own || node == v.Node || node == v.target {
			likely = append(likely, id)
		} else {
			left = append(left, id)
		}
	}
	return append(likely, left...)[:n]
}

// Interface is an interface of a VM in a network of Multus'.
type Interface struct {
	Name string
	// Model is that of the card; empty: virtio. Only an instance shows the one that a preference has chosen.
	Model string
	// MAC is empty as long as nobody has chosen one.
	MAC model.MAC
	// MACRequested says that mac is from the spec.
	MACRequested bool
	// Reported are the addresses that the guest agent sees.
	Reported []netip.Addr
	// BadMAC says that mac is empty because macAddress is invalid.
	BadMAC bool
	// IDs are how the hosts' databases may name it: by each pod of the VM that is there.
	IDs []string
	// Namespace and Network name the NetworkAttachmentDefinition.
	Namespace, Network string
	// MultusDefault says that the network replaces the pod network.
	MultusDefault bool
	// Down says that the guest cannot use the interface: its link is down, or it is not plugged in.
	Down bool
	// unreported says that the status does not show it in the guest, and that nothing else takes it down. A migration can excuse that.
	unreported bool
}

// Definition returns namespace/name of the interface's NetworkAttachmentDefinition.
func (i Interface) Definition() string { return i.Namespace + "/" + i.Network }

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
				Model      string `json:"model"`
				vmBinding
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

// onlyInPod reports whether the guest lacks the interface.
func (i vmInterfaceStatus) onlyInPod() bool {
	return i.InfoSource != "" && !strings.Contains(i.InfoSource, "domain")
}

// readVM reads a VirtualMachine, whose template describes it, or an instance, which describes
// itself.
func readVM(m *metav1.ObjectMeta, raw []byte) (*VM, error) {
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
	out := &VM{uid: string(m.UID)}
	if t := o.Spec.Template; t != nil {
		spec, annotations = t.Spec, t.Metadata.Annotations
		out.labelSources = templateLabels(m, &metav1.ObjectMeta{Name: m.Name, Labels: t.Metadata.Labels, Annotations: annotations}, spec.Hostname)
		out.Receiver = o.Spec.RunStrategy == "WaitAsReceiver"
	} else {
		out.labelSources = instanceLabels(m, spec.Hostname)
		out.readStatus(&o.Status)
		out.readReadiness(&o.Status, spec.ReadinessProbe, m.DeletionTimestamp != nil)
	}
	out.Labels = out.labelSources.labels(nil)
	out.readInterfaces(&spec, m.Namespace, &o.Status)
	out.Linkerd = annotations[LinkerdAnnotation] == "enabled"
	out.readAddresses(annotations[AddressesAnnotation])
	if o.Spec.Template != nil { // an instance keeps the annotation of an unplugged interface
		out.warnOfUnusedEntries()
		out.warnings = slices.Concat(out.warnings, misplacedAnnotations(m.Annotations, annotations), unknownAnnotations(annotations, nil))
		out.ignoredChecks = annotations[warning.IgnoreAnnotation]
	}
	if text, ok := annotations[SecurityGroupsAnnotation]; ok {
		out.readGroups(text)
	}
	return out, nil
}

// readStatus reads where an instance runs, and how it migrates.
func (v *VM) readStatus(s *vmStatus) {
	v.Phase, v.Node, v.Pods, v.Handover = s.Phase, s.NodeName, s.ActivePods, s.handover(v.uid)
	v.Receiver = s.Phase == phaseWaitingForSync
	m := s.MigrationState
	if m == nil {
		return
	}
	v.source = m.SourceNode
	v.target, v.Migrating = m.TargetNode, m.TargetNode != "" && !m.Completed && !m.Failed
	receives := m.TargetState.UID == v.uid && v.uid != "" || m.SourceState.UID != "" && m.SourceState.UID != v.uid
	switch {
	case receives && !v.Handover.Arrived && s.Phase != PhaseRunning:
		v.Receiver, v.Node = true, "" // nodeName is that of the waiting pod
	case m.Failed:
		v.left = m.TargetNode
	case m.TargetNode != "" && (v.Migrating && m.TargetReady != "" || v.Handover.Target != "" && v.Handover.Arrived):
		// nodeName is the source until the migration ends, and for good if the guest has gone to another VM.
		v.Node = m.TargetNode
	case m.Completed && !receives:
		v.left = m.SourceNode
	}
}

// Handover reads the state of a migration between two VMs. self is the UID of the instance.
func (s *vmStatus) handover(self string) Handover {
	m := s.MigrationState
	if m == nil || m.Failed || m.TargetState.UID == "" {
		return Handover{}
	}
	if m.TargetState.UID == self {
		return Handover{Arrived: m.TargetReady != "" || m.Completed, Received: m.Completed}
	}
	return Handover{Target: m.TargetState.UID, Arrived: m.TargetReady != "" || m.Completed}
}

// readInterfaces reads the VM's interfaces in networks of Multus'. One that is being unplugged counts
// until the status doesn't show it any more.
func (v *VM) readInterfaces(s *vmSpec, namespace string, status *vmStatus) {
	seen := map[string]vmInterfaceStatus{}
	for _, i := range status.Interfaces {
		if i.Name != "" { // those without were found by the agent in the guest
			seen[i.Name] = i
		}
	}
	pods := v.Likeliest(slices.Sorted(maps.Keys(v.Pods)), min(len(v.Pods), maxPods))
	definitions := map[string]string{} // by interface; empty: it is in the network of the pods
	isDefault := map[string]bool{}
	for _, n := range slices.Backward(s.Networks) {
		if definitions[n.Name] = ""; n.Multus != nil {
			definitions[n.Name], isDefault[n.Name] = n.Multus.NetworkName, n.Multus.Default
		}
		if n.Pod != nil {
			v.PodInterfaces = []string{n.Name}
		}
	}
	for _, i := range s.Domain.Devices.Interfaces {
		v.SocketBinding = cmp.Or(v.SocketBinding, i.bySockets())
		at, network := networkOfInterface(definitions, namespace, i.Name)
		shown, present := seen[i.Name]
		if network == "" || i.State == "absent" && !present {
			continue
		}
		x := Interface{Name: i.Name, Model: i.Model, Namespace: at, Network: network, MultusDefault: isDefault[i.Name]}
		x.MACRequested = i.MACAddress != ""
		x.Reported = shown.addresses()
		awaitsHotplug := !present && len(seen) > 0
		takenDown := i.State == "down" || i.State == "absent" || shown.LinkState == "down"
		x.unreported = !takenDown && (shown.onlyInPod() || awaitsHotplug)
		x.Down = takenDown || x.unreported
		hashed := defaults.HashedInterfaceName(i.Name)
		for _, pod := range pods {
			// The status lacks the name before KubeVirt 1.5, and a migration may rename net1 to the hashed name.
			x.IDs = append(x.IDs, pod+"/"+hashed)
			if shown.PodInterfaceName != "" && shown.PodInterfaceName != hashed {
				x.IDs = append(x.IDs, pod+"/"+shown.PodInterfaceName)
			}
		}
		slices.Sort(x.IDs)
		if text := cmp.Or(i.MACAddress, shown.MAC); text != "" {
			// As KubeVirt does, so dashes are fine. Without a MAC, a stored port keeps its own.
			if m, err := net.ParseMAC(text); err == nil && len(m) == len(x.MAC) && !model.MAC(m).IsMulticast() {
				x.MAC = model.MAC(m)
			} else {
				x.BadMAC = true
				v.invalidPart("interface %q: macAddress %q is not a MAC address of an interface", model.Shown(i.Name), model.Shown(text))
			}
		}
		if len(i.Name) > MaxInterfaceName {
			v.invalidPart("interface %q gets no new port: its name has %d bytes, but the limit is %d", model.Shown(i.Name), len(i.Name), MaxInterfaceName)
		}
		v.Interfaces = append(v.Interfaces, x)
	}
	if err := OverLimit("spec.domain.devices.interfaces", len(v.Interfaces), MaxInterfaces); err != nil {
		v.warnings = slices.Insert(v.warnings, 0, warning.New(diagnosis.LimitExceeded, "%v in networks of Multus, so the VM gets no new port", err))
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
