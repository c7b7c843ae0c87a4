package team

import (
	"net/netip"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"

	"kvnet/model"
)

// The API group and version of the kinds.
const (
	Group   = "kvnet.io"
	Version = "v1alpha1"
)

// Object is an object of one of the kinds that are translated.
type Object struct {
	Ref
	UID        types.UID
	Generation int64
	Created    metav1.Time
	// Spec is a pointer to the kind's spec type. If Err is set, it has only what still counts (invalid.go), or is nil.
	Spec Spec
	// Err says why the object is invalid.
	Err error
	// Allocated is what kvnet has chosen for the object before. It counts where the store has nothing.
	Allocated Allocated

	// consent is that of a Router's spec. One that is being deleted has none.
	consent Consent
}

// Spec is the spec of one of the kinds.
type Spec interface{ validate() error }

// ServiceSpec is what is read of a Service.
type ServiceSpec struct {
	Type                     string            `json:"type"`
	LoadBalancerClass        string            `json:"loadBalancerClass"`
	Selector                 map[string]string `json:"selector"`
	Ports                    []ServicePort     `json:"ports"`
	LoadBalancerIP           string            `json:"loadBalancerIP"`
	LoadBalancerSourceRanges []string          `json:"loadBalancerSourceRanges"`
	PublishNotReadyAddresses bool              `json:"publishNotReadyAddresses"`
	IPFamilies               []string          `json:"ipFamilies"`
	IPFamilyPolicy           string            `json:"ipFamilyPolicy"`
	ExternalIPs              []string          `json:"externalIPs"`
	ClusterIPs               []string          `json:"clusterIPs"`
	SessionAffinity          string            `json:"sessionAffinity"`
	SessionAffinityConfig    struct {
		ClientIP struct {
			TimeoutSeconds int32 `json:"timeoutSeconds"`
		} `json:"clientIP"`
	} `json:"sessionAffinityConfig"`

	// These come from annotations. HealthCheck is nil without one.
	Network               string `json:"-"`
	Internal              bool   `json:"-"`
	HealthCheck           *bool  `json:"-"`
	PreserveClientAddress bool   `json:"-"`
	ShareKey              string `json:"-"`
	rangesFromAnnotation  bool
	// mayBeInternal is also set if that annotation cannot be read.
	mayBeInternal bool
	// frozen says that the Service is invalid, and stays published where this spec may not want it. So it serves nothing new.
	frozen bool
}

// ServicePort is a port of a Service.
type ServicePort struct {
	Name       string             `json:"name"`
	Protocol   string             `json:"protocol"`
	Port       int32              `json:"port"`
	TargetPort intstr.IntOrString `json:"targetPort"`
	// lacksInPods says that there are ready pods, and none has the named TargetPort.
	lacksInPods bool
}

// VM is a virtual machine as its instance describes it, or its template while it is stopped.
type VM struct {
	// Name is model.Port.VMName.
	Name string
	// Pod is set if it is a pod instead.
	Pod *Pod
	// Instance is a UID that changes with each start.
	Instance string
	Labels   Labels
	Ready    bool
	// GraceUntil is set while a migration may be why the VM is not ready. Until then it stays in its Services, but joins none.
	GraceUntil time.Time
	// Down names the interfaces whose link is down, or that are not plugged in.
	Down []string
	// Excused names those that seem unplugged just after a migration. They stay in their Services, but join none.
	Excused []string
	// Networks has namespace/name of the NetworkAttachmentDefinition of each interface.
	Networks []string
	// Uncovered names the interfaces to which no SecurityGroup applies, unless the VM's owner has dealt with that.
	Uncovered []string
}

// Labels are what selectors see of a VM.
type Labels struct {
	// Pod has its own, which follow its template, and those that KubeVirt gives its launcher pod.
	Pod map[string]string
	// Instance has its own if KubeVirt replaces one of them, and is nil otherwise. A selector may match either set.
	Instance map[string]string
	// Started has those of the launcher pod if the VM's template has changed since its start, and is nil otherwise.
	Started map[string]string
}

// OfPod returns the labels that Kubernetes sees on the VM's pod.
func (l Labels) OfPod() map[string]string {
	if l.Started != nil {
		return l.Started
	}
	return l.Pod
}

func (l Labels) match(s labels.Selector) bool {
	return s.Matches(labels.Set(l.Pod)) || l.Instance != nil && s.Matches(labels.Set(l.Instance))
}

// NamespaceLife says since when a namespace exists.
type NamespaceLife struct {
	Created time.Time
	// Deleted says that it is gone, or being deleted.
	Deleted bool
}

// Cluster gives access to the objects of Kubernetes. A translation runs again when a result changes, so it asks for no more than it needs.
type Cluster interface {
	// Get returns an object, or nil.
	Get(Ref) *Object
	// List returns the objects of a kind in a namespace, or in all for the empty one.
	List(kind Kind, namespace string) []*Object
	// NamespaceLabels returns the labels of a namespace. ok is false if it is not known.
	NamespaceLabels(name string) (labels map[string]string, ok bool)
	// NamespaceLife is zero while the namespaces are not known.
	NamespaceLife(name string) NamespaceLife
	// Namespaces returns the names of all namespaces.
	Namespaces() []string
	// VMs returns the VMs and pods of a namespace that a selector selects, the oldest first.
	VMs(namespace string, selects func(Labels) bool) []VM
	// GroupsSelecting returns the SecurityGroups of a namespace that select a VM.
	GroupsSelecting(namespace string, vm Labels) []*Object
	// EndpointSlices returns those of a Service without a selector, by name. listed is false while they are not known.
	EndpointSlices(service Ref) (all []*EndpointSlice, listed bool)
	// EVPNInstance returns the spec of a valid one, or nil. listed is false while they are not known.
	EVPNInstance(name string) (spec *EVPNInstanceSpec, listed bool)
	// VMsListed reports whether VMs returns all that there are.
	VMsListed() bool
	// PodsListed reports whether VMs returns the pods.
	PodsListed() bool
	// PodLacksInterface reports whether a pod is known to have no working interface for its port.
	PodLacksInterface(*model.Port) bool
	// Prefixes returns the IPv4 addresses of all Nodes and their pods, sorted.
	Prefixes() []netip.Prefix
}
