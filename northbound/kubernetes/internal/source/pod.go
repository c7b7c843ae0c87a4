package source

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/warning"
)

// This file reads a pod as an instance that cannot migrate.

// livePods lets the API server leave out the pods that can have no interface.
const livePods = "spec.nodeName!=,status.phase!=" + PhaseSucceeded + ",status.phase!=" + PhaseFailed

const (
	// LauncherPrefix begins the names of the pods that run VMs.
	LauncherPrefix   = "virt-launcher-"
	mirrorAnnotation = "kubernetes.io/config.mirror"
	// StaticRoutesAnnotation asks for the static routes of the pod's Router.
	StaticRoutesAnnotation = team.Group + "/static-routes"
)

// The limits of a pod.
const (
	// MaxPodPorts counts its interfaces in kvnet's networks.
	MaxPodPorts   = 8
	maxNamedPorts = 256
)

// Pod is what only a pod has.
type Pod struct {
	team.Pod
	// Entries are those of NetworksAnnotation, by the name of their interface.
	Entries map[string]PodEntry
	// Static says that the object only mirrors a static pod, whose sandbox has another UID.
	Static bool
	// HasSandbox says that the kubelet has set up the pod's interfaces. After a reboot, the phase is Running before that.
	HasSandbox bool
	// StaticRoutes is the value of StaticRoutesAnnotation.
	StaticRoutes bool
	// Warnings are about its annotations. They count only if it joins a network of kvnet.
	Warnings warning.List

	// finished says that its containers have ended for good. The phase follows only when the sandbox is gone.
	finished bool
}

// IsEnding reports whether the pod needs its interfaces no more, or will soon lose them.
func (p *Pod) IsEnding() bool { return p.Terminating || p.finished }

// PodPath returns the Object.Path of a pod.
func PodPath(namespace, name string) string { return namespace + "/" + model.PodPrefix + name }

// IsPod reports whether the object is a pod.
func (o *Object) IsPod() bool { return o.Kind == Pods }

// VMName returns model.Port.VMName for a VM or a pod.
func (o *Object) VMName() string {
	if o.IsPod() {
		return model.PodPrefix + o.Name
	}
	return o.Name
}

// isIrrelevant is true for most pods of a cluster. They are not kept.
func (o *Object) isIrrelevant() bool { return o.IsPod() && o.VM == nil }

type podJSON struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     struct {
		NodeName       string         `json:"nodeName"`
		HostNetwork    bool           `json:"hostNetwork"`
		Containers     []podContainer `json:"containers"`
		InitContainers []podContainer `json:"initContainers"`
	} `json:"spec"`
	Status vmStatus `json:"status"`
}

type podContainer struct {
	RestartPolicy string `json:"restartPolicy"`
	Ports         []struct {
		Name     string `json:"name"`
		Protocol string `json:"protocol"`
		Number   int32  `json:"containerPort"`
	} `json:"ports"`
}

// readPod gives the object no Err and no Warnings, because the pod's networks may all be those of other plugins.
func readPod(raw []byte) (*Object, error) {
	var p podJSON
	if err := json.Unmarshal(raw, &p); err != nil {
		return nil, fmt.Errorf("read a pod: %w", err)
	}
	m := &p.Metadata
	o := Pods.newObject(m)
	if !p.mayAttach() {
		return o, nil
	}
	ready := p.Status.condition(ConditionReady)
	o.VM = &VM{
		Node: p.Spec.NodeName, Phase: p.Status.Phase, Labels: team.Labels{Pod: m.Labels},
		ready: ready.Status == metav1.ConditionTrue,
		Pod: &Pod{
			Terminating: m.DeletionTimestamp != nil, Ports: p.namedPorts(),
			Entries: readPodEntries(m.Namespace, m.Annotations[NetworksAnnotation]),
			Static:  m.Annotations[mirrorAnnotation] != "",
			// A feature gate can turn the first condition off.
			HasSandbox: cmp.Or(p.Status.condition("PodReadyToStartContainers").Status, ready.Status) == metav1.ConditionTrue,
			finished:   ready.Reason == "PodCompleted" || ready.Reason == "PodFailed",
		},
	}
	o.readPodAnnotations(m.Annotations)
	for _, name := range slices.Sorted(maps.Keys(o.VM.Pod.Entries)) {
		entry := o.VM.Pod.Entries[name]
		o.VM.Interfaces = append(o.VM.Interfaces, o.PodInterface(name, entry.Namespace, entry.Network))
	}
	return o, nil
}

// readPodAnnotations reads those of kvnet.io.
func (o *Object) readPodAnnotations(annotations map[string]string) {
	pod := o.VM.Pod
	o.Ignored, pod.Warnings = warning.ParseIgnored(annotations[warning.IgnoreAnnotation])
	pod.Warnings = append(pod.Warnings, unknownAnnotations(annotations, []string{StaticRoutesAnnotation})...)
	text, isSet := annotations[StaticRoutesAnnotation]
	var err error
	if pod.StaticRoutes, err = strconv.ParseBool(text); isSet && err != nil {
		pod.Warnings.Add(diagnosis.InvalidValue, "annotation %s has no effect: %q is neither true nor false", StaticRoutesAnnotation, model.Shown(text))
	}
}

// PodInterfaceID returns model.Interface.ID for the interface of a pod with a name.
func (o *Object) PodInterfaceID(name string) string { return string(o.UID) + "/" + name }

// PodInterface returns the interface of a pod with a name and a NetworkAttachmentDefinition.
func (o *Object) PodInterface(name, namespace, network string) Interface {
	return Interface{Name: name, Namespace: namespace, Network: network, IDs: []string{o.PodInterfaceID(name)}}
}

func (p *podJSON) mayAttach() bool {
	hasEnded := p.Status.Phase == PhaseSucceeded || p.Status.Phase == PhaseFailed
	if hasEnded || p.Spec.NodeName == "" || p.Spec.HostNetwork || p.isLauncher() {
		return false
	}
	return namesNetwork(p.Metadata.Annotations)
}

func (p *podJSON) isLauncher() bool {
	return strings.HasPrefix(p.Metadata.Name, LauncherPrefix) &&
		slices.ContainsFunc(p.Metadata.OwnerReferences, func(owner metav1.OwnerReference) bool { return owner.Kind == "VirtualMachineInstance" })
}

// namedPorts reads those of containers and sidecars. As in Kubernetes, the first with a name counts.
func (p *podJSON) namedPorts() map[team.PortName]int32 {
	sidecars := slices.DeleteFunc(p.Spec.InitContainers, func(c podContainer) bool { return c.RestartPolicy != "Always" })
	numbers := map[team.PortName]int32{}
	for _, c := range slices.Concat(p.Spec.Containers, sidecars) {
		for _, port := range c.Ports {
			name := team.PortName{Name: port.Name, Protocol: cmp.Or(port.Protocol, model.ProtocolTCP)}
			if port.Name != "" && numbers[name] == 0 && len(numbers) < maxNamedPorts {
				numbers[name] = port.Number
			}
		}
	}
	return numbers
}
