package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/team"
)

// Views are the objects of the read-only kinds, which show a team its part of the store. kvnet creates, restores
// and deletes them, and reads them only after the store was lost (restore.go). This file writes them; view_port.go and view_provider.go say
// which must exist.

var (
	portViews = &kind{
		name: "Port", resource: teamResource("ports"), parse: keepMetadata,
		ifAbsent: "kubectl shows no addresses of VMs until the CRDs and roles of this version are applied; networking is not affected",
	}
	providerViews = &kind{name: "AvailableNetwork", resource: teamResource("availablenetworks"), parse: keepMetadata}
)

func keepMetadata(*object, []byte) error { return nil }

// The kinds of the subjects for views.
const (
	// portViewKind covers the Ports of the VM and the Service with a namespace/name.
	portViewKind model.Kind = "Port view"
	// providerViewKind is one AvailableNetwork.
	providerViewKind model.Kind = "AvailableNetwork"
	// poolKind is the usage of a ProviderNetwork's pool.
	poolKind model.Kind = "pool of ProviderNetwork"
)

// errViewPending says that a view is to be written later. It is retried, and not reported for each subject.
var errViewPending = errors.New("the view is not written yet")

// view is an object of a read-only kind as it must be.
type view struct {
	// owner is what the view shows. Kubernetes deletes the view with it, also when kvnet does not run.
	owner  *object
	labels map[string]string
	status any
	spec   any // in the place of the status, for a NetworkAttachmentDefinition
}

// views reconciles the read-only kinds.
type views struct {
	*session
	// warning limits the log lines about failed writes, which would otherwise be one for each VM.
	warning rate.Sometimes

	mu sync.Mutex
	// usage has the usedPercent that is shown for each ProviderNetwork.
	usage map[string]int
	// advised has the UID of each VM that has got an event about its routes.
	advised map[advice]types.UID
	// forbidden has the namespaces in which kvnet was not allowed to annotate, and when.
	forbidden        map[string]time.Time
	forbiddenWarning sync.Once
}

func newViews(s *session) *views {
	return &views{session: s, warning: rate.Sometimes{Interval: repetition}, usage: map[string]int{}, advised: map[advice]types.UID{},
		forbidden: map[string]time.Time{}}
}

// objectChanged queues the views that depend on a watched object. was or is may be nil.
func (v *views) objectChanged(was, is *object) {
	o := is
	if o == nil {
		o = was
	}
	if slices.Contains(annotatedKinds, o.kind) && (o.kind.parse == nil || o.spec != nil) {
		v.add(subject{allocatedKind, o.path()})
	}
	switch o.kind {
	case portViews:
		v.add(subject{portViewKind, portViewSource(o)})
	case machines, instances:
		v.add(subject{portViewKind, o.path()})
	case teamKinds[team.KindService]:
		if teamObject(was) != nil || teamObject(is) != nil {
			v.add(subject{portViewKind, o.path()})
		}
	case providerViews:
		v.add(subject{providerViewKind, o.path()})
	case teamKinds[team.KindProviderNetwork]:
		if was == nil || is == nil || was.UID != is.UID || !sameForTeams(was, is) {
			v.addProvider(o.Name)
		}
	case namespaceKind:
		for _, name := range v.objects[teamKinds[team.KindProviderNetwork]].ListKeys() {
			v.add(subject{providerViewKind, o.Name + "/" + name})
		}
	}
}

// storeChanged queues the views that depend on a stored object.
func (v *views) storeChanged(c model.Change) {
	v.addPortViews(c)
	v.addPools(c)
	if ref, ok := team.RefOf(team.Key{Kind: c.Kind, ID: c.Key}); ok && c.Kind != model.KindSecurityGroup {
		v.add(subject{allocatedKind, teamSubject(ref).key})
	}
}

// kindListed queues what has waited for the first list of a kind.
func (v *views) kindListed(k *kind) {
	var sources []*kind
	switch service, provider := teamKinds[team.KindService], teamKinds[team.KindProviderNetwork]; k {
	case portViews, machines, instances, service:
		sources = []*kind{portViews, machines, instances, service}
	case providerViews, provider, namespaceKind:
		sources = []*kind{providerViews, provider}
	}
	for _, source := range sources {
		for _, o := range v.objects[source].in("") {
			v.objectChanged(nil, o)
		}
	}
}

// publish makes an object of a read-only kind equal to a view, or deletes it for nil.
func (v *views) publish(ctx context.Context, k *kind, namespace, name string, want *view) error {
	present := v.objects[k].at(namespace + "/" + name)
	switch {
	case want == nil && present == nil, want != nil && present != nil && want.equals(present):
		return nil
	case want != nil && present == nil && want.owner.DeletionTimestamp != nil:
		return nil // the garbage collector would delete it again
	case v.objects[k].absent():
		return errViewPending
	}
	request, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := v.send(request, k, namespace, name, present, want)
	if err == nil || apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) || present != nil && apierrors.IsNotFound(err) ||
		apierrors.HasStatusCause(err, kubeevent.NamespaceTerminating) {
		return nil // the informer brings what has changed
	}
	if ctx.Err() == nil {
		v.warning.Do(func() {
			v.log.Warn("a read-only object was not written; trying again. Networking is not affected, and further failures may not be logged",
				"object", fmt.Sprintf("%s %s/%s", k.name, namespace, name), "error", sentence(err))
		})
	}
	return errViewPending
}

func (m *mirror) send(ctx context.Context, k *kind, namespace, name string, present *object, want *view) error {
	client := m.client.Resource(k.resource).Namespace(namespace)
	if want == nil {
		return client.Delete(ctx, name, *metav1.NewRVDeletionPrecondition(present.ResourceVersion))
	}
	u := &unstructured.Unstructured{Object: map[string]any{"status": want.status}}
	if want.spec != nil {
		u.Object = map[string]any{"spec": want.spec}
	}
	u.SetGroupVersionKind(k.resource.GroupVersion().WithKind(k.name))
	u.SetNamespace(namespace)
	u.SetName(name)
	u.SetLabels(want.labels)
	owner := want.owner
	u.SetOwnerReferences([]metav1.OwnerReference{{
		APIVersion: owner.kind.resource.GroupVersion().String(), Kind: owner.kind.name, Name: owner.Name, UID: owner.UID, Controller: new(true),
	}})
	var err error
	if present == nil {
		_, err = client.Create(ctx, u, metav1.CreateOptions{FieldManager: "kvnet"})
	} else {
		u.SetResourceVersion(present.ResourceVersion)
		_, err = client.Update(ctx, u, metav1.UpdateOptions{FieldManager: "kvnet"})
	}
	return err
}

// equals reports whether an object shows the view. It may have further labels.
func (w *view) equals(o *object) bool {
	for key, value := range w.labels {
		if o.Labels[key] != value {
			return false
		}
	}
	// Deleting the owner with --cascade=orphan waits until the reference is gone.
	if w.owner.DeletionTimestamp == nil && !slices.ContainsFunc(o.OwnerReferences, func(r metav1.OwnerReference) bool { return r.UID == w.owner.UID }) {
		return false
	}
	var present, wanted any
	raw, err := json.Marshal(w.status)
	return err == nil && json.Unmarshal(raw, &wanted) == nil && json.Unmarshal(o.rawStatus, &present) == nil && reflect.DeepEqual(present, wanted)
}
