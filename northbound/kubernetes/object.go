package kubernetes

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/team"
)

// wanted is what an object of Kubernetes wants one of kvnet's to be. The types for bodies of
// REST are such.
type wanted interface {
	// Key is the key of kvnet's object.
	Key() string
	// Apply returns what is to be stored in the place of old; old is nil for a new object.
	Apply(old model.Object) model.Object
}

// object is what is kept of an object of Kubernetes.
type object struct {
	// ObjectMeta has the fields only that read copies.
	metav1.ObjectMeta
	kind *kind
	// wanted is nil if the object wants nothing, and if err says why it can't have it.
	wanted wanted
	err    error
	// misfits are sentences about what doesn't fit, though the object has what it wants.
	misfits []string
	// vm is set for virtual machines and their instances.
	vm *vm
	// status is what the object says of itself, if kvnet writes that.
	status status
	// plugin is what a NetworkAttachmentDefinition says in spec.config.
	plugin cniConfig
	// prefixes are the addresses of a Node and its pods.
	prefixes []netip.Prefix
	// spec and rawStatus are set for the kinds of teams.
	spec      *team.Object
	rawStatus json.RawMessage
	// written is when kvnet last wrote such an object or a Port. It is zero if that is unknown.
	written time.Time
	// service is set for a Service that is not of kvnet's class.
	service *ordinaryService
	// allocated is what counts of team.AllocatedAnnotation, and allocatedSum the hash of its text.
	allocated    team.Allocated
	allocatedSum [sha256.Size]byte
}

// read makes an object of its JSON. If something about it can't be had, its err says so.
func (k *kind) read(raw []byte) (*object, error) {
	var head struct {
		Metadata metav1.ObjectMeta `json:"metadata"`
		Status   json.RawMessage   `json:"status"`
	}
	if err := json.Unmarshal(raw, &head); err != nil {
		return nil, fmt.Errorf("read the metadata of a %s: %w", k.name, err)
	}
	m := &head.Metadata
	o := &object{kind: k, ObjectMeta: metav1.ObjectMeta{Name: m.Name, Namespace: m.Namespace, UID: m.UID,
		ResourceVersion: m.ResourceVersion, Generation: m.Generation, CreationTimestamp: m.CreationTimestamp, DeletionTimestamp: m.DeletionTimestamp}}
	o.readAllocated(m.Annotations)
	if k.parse != nil {
		o.Labels, o.OwnerReferences, o.rawStatus = m.Labels, m.OwnerReferences, head.Status
		o.written = lastWrite(m.ManagedFields)
		o.err = k.parse(o, raw)
		return o, nil
	}
	if k.reports && len(head.Status) > 0 {
		_ = json.Unmarshal(head.Status, &o.status) // what can't be read is written anew
	}
	if k.want != nil {
		o.wanted, o.err = k.want(m, raw)
	} else {
		o.vm, o.err = readVM(m, raw)
	}
	if o.vm != nil {
		o.misfits = o.vm.ignored
	}
	if k == nodes {
		o.prefixes = readNodePrefixes(raw)
	}
	var configErr error
	if k == networkDefinitions {
		o.Labels, o.OwnerReferences = m.Labels, m.OwnerReferences
		o.plugin, configErr = readPlugin(raw)
	}
	if o.wanted != nil {
		if w, ok := o.wanted.Apply(nil).(model.Warner); ok {
			o.misfits = w.Warnings() // as REST says them
		}
		if configErr != nil {
			o.misfits = append(o.misfits, configErr.Error())
		} else if k == networkDefinitions {
			o.misfits = append(o.misfits, o.plugin.misfits(o.wanted.Apply(nil).(*model.Network))...)
		}
	}
	return o, nil
}

func lastWrite(entries []metav1.ManagedFieldsEntry) (last time.Time) {
	for _, e := range entries {
		if e.Manager == "kvnet" && e.Time != nil && e.Time.After(last) {
			last = e.Time.Time
		}
	}
	return last
}

func (o *object) readAllocated(annotations map[string]string) {
	if text, ok := annotations[team.AllocatedAnnotation]; ok {
		o.allocated = team.ParseAllocated(text, o.kind.name, o.Namespace, o.Name)
		o.allocatedSum = sha256.Sum256([]byte(text))
	}
}

// complaint is what is to be said about the object itself; empty: nothing.
func (o *object) complaint() string {
	if o.err != nil {
		return kubeevent.Truncate(o.err.Error(), maxMessage)
	}
	return kubeevent.Truncate(strings.Join(o.misfits, "; "), maxMessage)
}

// tenant is the namespace of the object, or its kind if it has none.
func (o *object) tenant() string {
	if o.Namespace == "" {
		return "kind " + o.kind.name
	}
	return o.Namespace
}

// event returns an event about the object. It is normal for a new object to wait, as for VMs that are being created.
func (o *object) event(reason, text string) kubeevent.Event {
	waits := reason == reasonWaiting || strings.Contains(text, team.SelectsNoVM)
	return kubeevent.Event{Tenant: o.tenant(), APIVersion: o.kind.resource.GroupVersion().String(), Kind: o.kind.name,
		Namespace: o.Namespace, Name: o.Name, UID: o.UID, Reason: reason, Text: text,
		Normal: waits && time.Since(o.CreationTimestamp.Time) < repetition}
}

// origin is the origin of the objects that o wants.
func (o *object) origin() model.Origin {
	return model.Origin{Kind: o.kind.originKind(), UID: string(o.UID), Namespace: o.Namespace, Name: o.Name}
}

// path is the name of the object within its kind.
func (o *object) path() string {
	if o.Namespace == "" {
		return o.Name
	}
	return o.Namespace + "/" + o.Name
}

// String names the object for people.
func (o *object) String() string { return o.kind.name + " " + o.path() }

// editCommand returns the kubectl command that opens the object.
func (o *object) editCommand() string {
	line := "kubectl edit " + o.kind.resource.GroupResource().String() + " " + quote.Operand(o.Name)
	if o.Namespace == "" {
		return line
	}
	return line + " -n " + o.Namespace
}

// compare sorts objects that want the same: the oldest has the right to it.
func compare(a, b *object) int {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.path(), b.path()))
}
