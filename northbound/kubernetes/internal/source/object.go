package source

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/warning"
)

// Wanted is what an object of Kubernetes wants one of kvnet's to be. The types for bodies of
// REST are such.
type Wanted interface {
	// Key is the key of kvnet's object.
	Key() string
	// Apply returns what is to be stored in the place of old; old is nil for a new object.
	Apply(old model.Object) model.Object
}

// Object is what is kept of an object of Kubernetes.
type Object struct {
	// ObjectMeta has only the fields that Read copies.
	metav1.ObjectMeta
	Kind *Kind
	// KindName is how the object spells its kind, if that differs from Kind.Name, as in the CRDs of a fork of ONOS.
	KindName string
	// Wanted is nil if the object wants nothing, and if Err says why it can't have it.
	Wanted Wanted
	Err    error
	// Warnings are the findings that need no other object. Ignored are the checks of warning.IgnoreAnnotation.
	Warnings warning.List
	Ignored  []*lint.Check
	// VM is set for virtual machines, their instances, and pods.
	VM *VM
	// Status is what the object says of itself, if kvnet writes that.
	Status Status
	// Plugin is what a NetworkAttachmentDefinition says in spec.config.
	Plugin Plugin
	// Consent is that of a VirtualRouter. One that is being deleted has none.
	Consent team.Consent
	// rules are those of a security group, or the one of a SecurityGroupRule.
	rules []writtenRule
	// SpecWithBlanks is the spec as JSON, if a rule admits nobody for a blank key that kubectl has dropped. It goes into the status.
	SpecWithBlanks string
	// ranges is set for a Node.
	ranges *nodeRanges
	// Spec and RawStatus are set for the kinds of teams.
	Spec      *team.Object
	RawStatus json.RawMessage
	// Written is when kvnet last wrote such an object or a Port. It is zero if that is unknown.
	Written time.Time
	// Service is set for a Service that is not of kvnet's class.
	Service *OrdinaryService
	// Slice is set for an EndpointSlice.
	Slice *team.EndpointSlice
	// Instance is set for a valid EVPNInstance.
	Instance *team.EVPNInstanceSpec
	// Allocated is what counts of team.AllocatedAnnotation, and AllocatedSum the hash of its text. A copy of another object's counts as none.
	Allocated    team.Allocated
	AllocatedSum [sha256.Size]byte
}

// Read makes an object of its JSON. If something about it can't be had, its Err says so.
func (k *Kind) Read(raw []byte) (*Object, error) {
	if k == Pods {
		return readPod(raw)
	}
	var head struct {
		Kind     string            `json:"kind"`
		Metadata metav1.ObjectMeta `json:"metadata"`
		Status   json.RawMessage   `json:"status"`
	}
	if err := json.Unmarshal(raw, &head); err != nil {
		return nil, fmt.Errorf("read the metadata of a %s: %w", k.Name, err)
	}
	m := &head.Metadata
	o := k.newObject(m)
	if head.Kind != k.Name {
		o.KindName = head.Kind
	}
	o.ReadAllocated(m.Annotations)
	if k.parse != nil {
		o.Labels, o.OwnerReferences, o.RawStatus = m.Labels, m.OwnerReferences, head.Status
		o.Written = lastWrite(m.ManagedFields)
		o.Err = k.parse(o, raw)
		o.check(m.Annotations, raw)
		return o, nil
	}
	if k.Reports && len(head.Status) > 0 {
		_ = json.Unmarshal(head.Status, &o.Status) // what can't be read is written anew
	}
	if k.want != nil {
		o.Wanted, o.Err = k.want(m, raw)
	} else {
		o.VM, o.Err = readVM(m, raw)
	}
	if k == Nodes {
		o.ranges = readNodeRanges(raw)
	}
	if k == Routers && m.DeletionTimestamp == nil {
		o.Consent = consentOf(o.Wanted, raw)
	}
	var configErr error
	if k == NetworkDefinitions {
		o.Labels, o.OwnerReferences = m.Labels, m.OwnerReferences
		o.Plugin, configErr = readPlugin(raw)
		if IsGenerated(o) {
			o.Annotations = m.Annotations // which a rewrite keeps
		}
	}
	if o.Wanted != nil && configErr != nil {
		o.Warnings.Add(diagnosis.PluginMismatch, "%v", configErr)
	}
	o.check(m.Annotations, raw)
	return o, nil
}

func (k *Kind) newObject(m *metav1.ObjectMeta) *Object {
	return &Object{Kind: k, Name: m.Name, Namespace: m.Namespace, UID: m.UID,
		ResourceVersion: m.ResourceVersion, Generation: m.Generation, CreationTimestamp: m.CreationTimestamp, DeletionTimestamp: m.DeletionTimestamp}
}

func lastWrite(entries []metav1.ManagedFieldsEntry) (last time.Time) {
	for _, e := range entries {
		if e.Manager == "kvnet" && e.Time != nil && e.Time.After(last) {
			last = e.Time.Time
		}
	}
	return last
}

// ReadAllocated reads team.AllocatedAnnotation.
func (o *Object) ReadAllocated(annotations map[string]string) {
	if text, ok := annotations[team.AllocatedAnnotation]; ok {
		o.Allocated = team.ParseAllocated(text, o.Kind.Name, o.Namespace, o.Name)
		if !o.Allocated.IsZero() || !team.IsCopied(text, o.Kind.Name, o.Name) {
			o.AllocatedSum = sha256.Sum256([]byte(text))
		}
	}
}

// Complaint is what is to be said about the object itself; empty: nothing.
func (o *Object) Complaint() string {
	if o.Err != nil {
		return kubeevent.Truncate(o.Err.Error(), MaxMessage)
	}
	return kubeevent.Truncate(strings.Join(o.Warnings.Texts(), "; "), MaxMessage)
}

// Tenant is the namespace of the object, or its kind if it has none.
func (o *Object) Tenant() string {
	if o.Namespace == "" {
		return "kind " + o.Kind.Name
	}
	return o.Namespace
}

// Origin is the origin of the objects that o wants.
func (o *Object) Origin() model.Origin {
	return model.Origin{Kind: o.Kind.OriginKind(), UID: string(o.UID), Namespace: o.Namespace, Name: o.Name}
}

// Path is the name of the object within its kind. That of a pod differs from any VM's.
func (o *Object) Path() string {
	if o.Namespace == "" {
		return o.Name
	}
	return o.Namespace + "/" + o.VMName()
}

// String names the object for people.
func (o *Object) String() string { return o.Kind.Name + " " + o.Origin().Path() }

// EditCommand returns the kubectl command that opens the object.
func (o *Object) EditCommand() string {
	line := "kubectl edit " + o.Kind.Resource.GroupResource().String() + " " + quote.Operand(o.Name)
	if o.Namespace == "" {
		return line
	}
	return line + " -n " + o.Namespace
}

// CompareAge sorts objects that want the same: the oldest has the right to it.
func CompareAge(a, b *Object) int {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Path(), b.Path()))
}

// TeamObject returns what package team has parsed of an object. It is nil for nil and for other objects.
func TeamObject(o *Object) *team.Object {
	if o == nil {
		return nil
	}
	return o.Spec
}

// ConditionReady is the condition that says whether an object has what it wants.
const ConditionReady = "Ready"

// Status is what kvnet writes into the status of an object.
type Status struct {
	ObservedGeneration int64              `json:"observedGeneration"`
	Conditions         []metav1.Condition `json:"conditions"`
	// Gateway and PeerMAC are what the leader has decided for a router.
	Gateway string `json:"gateway"`
	PeerMAC string `json:"peerMAC"`
	// SpecWithBlanks is Object.SpecWithBlanks.
	SpecWithBlanks string `json:"specWithBlanks"`
}
