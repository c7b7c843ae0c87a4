package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// Allocate implements Store.
func (c *cluster) Allocate(ctx context.Context, t store.Term, w store.Write, a store.Allocation) (int64, error) {
	revision, err := engine.Allocate(ctx, t, w, a)
	if err == nil {
		c.countWrite()
	}
	return revision, err
}

// CommitUnder implements Store.
func (c *cluster) CommitUnder(ctx context.Context, t store.Term, changes []store.Change) (int64, error) {
	revision, err := engine.CommitUnder(ctx, t, changes)
	if err == nil {
		c.countWrite()
	}
	return revision, err
}

// teamLab runs a session's queue in the test's goroutine. Unlike cluster.settle it reconciles only what
// changes have queued, and retries nothing, so a missing dependency fails the test.
type teamLab struct {
	*cluster
	version int
	applied map[string]int
	looks   int
	errs    map[subject]error
	// viewLooks and viewWrites count for the read-only kinds, and looks and writes for the others.
	viewLooks, viewWrites int
	// whole passes the results on to events and statuses.
	whole bool
	// annotations has what kvnet has written into team.AllocatedAnnotation, by kind and path.
	annotations map[string]string
}

// newTeamLab returns a cluster with the example's ProviderNetwork and the namespaces blue and red.
func newTeamLab(t testing.TB) *teamLab {
	l := &teamLab{cluster: newCluster(t), errs: map[subject]error{}, annotations: map[string]string{}, applied: map[string]int{}}
	l.client = definitionClient{lab: l}
	l.replaceSession(l.cluster)
	l.apply("", example(t, "provider-network.yaml"), namespaceYAML("blue", "{team: blue}"), namespaceYAML("red", "{team: red}"))
	return l
}

func (l *teamLab) close() { l.shutDown() }

func example(t testing.TB, file string) string {
	text, err := os.ReadFile("../../deploy/examples/" + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func namespaceYAML(name, labels string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: %s}}", name, labels)
}

func teamYAML(kind team.Kind, name, spec string) string {
	return fmt.Sprintf("{apiVersion: kvnet.io/v1alpha1, kind: %s, metadata: {name: %q}, spec: %s}", kind, name, spec)
}

func serviceYAML(name, annotations, spec string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: Service, metadata: {name: %s, annotations: {%s}}, spec: {type: LoadBalancer, loadBalancerClass: kvnet.io/lb, %s}}", name, annotations, spec)
}

// instanceYAML is a running VM on w1. meta has further fields of its metadata.
func instanceYAML(name, network, mac string, ready bool, meta string) string {
	return fmt.Sprintf(`{kind: VirtualMachineInstance, metadata: {name: %s, %s},
  spec: {domain: {devices: {interfaces: [{name: net, macAddress: %q}]}}, networks: [{name: net, multus: {networkName: %q}}]},
  status: {nodeName: w1, conditions: [{type: Ready, status: %q}]}}`, name, meta, mac, network, map[bool]string{true: "True", false: "False"}[ready])
}

const webLabel = "labels: {app: web}"

// populate applies the example and three VMs. n makes their MACs unique.
func (l *teamLab) populate(namespace string, n int) {
	mac := func(i int) string { return fmt.Sprintf("02:00:00:00:%02x:%02x", n, i) }
	l.apply(namespace, example(l.t, "team.yaml"),
		instanceYAML("web-1", "app", mac(1), true, webLabel), instanceYAML("web-2", "app", mac(2), true, webLabel), instanceYAML("db-1", "db", mac(3), true, "labels: {}"))
}

// apply creates or replaces the objects of manifests in a namespace, and reconciles.
func (l *teamLab) apply(namespace string, manifests ...string) {
	l.t.Helper()
	for _, text := range manifests {
		for _, o := range manifestIn(l.t, namespace, text) {
			l.set(o)
		}
	}
	l.drain()
}

// manifestIn reads the objects of a manifest as if they were created in a namespace.
func manifestIn(t testing.TB, namespace, text string) []*source.Object {
	if namespace != "" {
		text = strings.ReplaceAll(text, "metadata: {name:", "metadata: {namespace: "+namespace+", name:")
	}
	return manifest(t, text)
}

// set does what the API server and an informer do with a written object.
func (l *teamLab) set(o *source.Object) {
	old := l.latest().At(o.Kind, o.Path())
	l.version++
	o.ResourceVersion, o.Generation = fmt.Sprint(l.version), int64(l.version)
	// Segments and MACs follow from UIDs, so those must not depend on how often kvnet has written.
	name := o.Kind.OriginKind() + " " + o.Path()
	l.applied[name]++
	o.UID = types.UID(fmt.Sprintf("uid-%08x-%d", crc32.ChecksumIEEE([]byte(name)), l.applied[name]))
	o.CreationTimestamp = metav1.NewTime(l.clock.Add(time.Duration(l.version) * time.Second))
	if old != nil {
		o.UID, o.CreationTimestamp = old.UID, old.CreationTimestamp
	}
	if parsed := source.TeamObject(o); parsed != nil {
		parsed.UID, parsed.Generation, parsed.Created = o.UID, o.Generation, o.CreationTimestamp
	}
	l.inputs.Cache.Put(o)
	l.takeChanges()
}

func (l *teamLab) unset(o *source.Object) {
	if o == nil {
		return
	}
	l.inputs.Cache.Delete(o)
	l.takeChanges()
}

func (l *teamLab) delete(k *source.Kind, path string) {
	l.t.Helper()
	l.unset(l.latest().At(k, path))
	l.drain()
}

// empty deletes everything in a namespace.
func (l *teamLab) empty(namespace string) {
	for _, k := range source.Kinds {
		for _, o := range l.latest().In(k, namespace) {
			l.unset(o)
		}
	}
	l.drain()
}

func (l *teamLab) drain() {
	l.t.Helper()
	for range 5000 {
		l.takeChanges()
		queue := l.session.queue
		if queue.Len() == 0 {
			queue = l.session.definitionQueue
		}
		if queue.Len() == 0 {
			return
		}
		s, _ := queue.Get()
		switch s.kind {
		case allocatedKind:
		case portViewKind, providerViewKind, poolKind:
			l.viewLooks++
		default:
			l.looks++
		}
		if l.errs[s] = l.session.reconcile(l.t.Context(), s); errors.Is(l.errs[s], store.ErrConflict) {
			l.t.Fatalf("%s: %v", s, l.errs[s])
		}
		if l.whole {
			l.conclude(s, l.errs[s])
		}
		queue.Done(s)
	}
	l.t.Fatal("the queue does not get empty")
}

// failedSubjects returns those whose last reconciliation failed. They are sorted, so that a seed replays its retries.
func (l *teamLab) failedSubjects() []subject {
	all := slices.SortedFunc(maps.Keys(l.errs), func(a, b subject) int { return strings.Compare(a.String(), b.String()) })
	return slices.DeleteFunc(all, func(x subject) bool { return l.errs[x] == nil })
}

// retryPorts reconciles the refused ports again until nothing changes. A VM whose MAC or address is another's
// relies on the queue's retries.
func (l *teamLab) retryPorts() {
	for before := -1; before != l.writes; l.drain() {
		before = l.writes
		for _, s := range l.failedSubjects() {
			if s.kind == model.KindPort {
				l.session.add(s)
			}
		}
	}
}

// restart does what a new leader does, and returns how often it wrote.
func (l *teamLab) restart() int {
	before := l.writes
	l.replaceSession(l.writer.store)
	l.drain()
	return l.writes - before
}

// dump returns the stored objects of a namespace, with their revisions.
func (l *teamLab) dump(namespace string) map[string]string {
	out := map[string]string{}
	for _, kind := range model.WantedKinds {
		for o := range l.db.Snapshot().Objects(kind) {
			if model.OriginOf(o).Namespace == namespace {
				raw, _ := json.Marshal(o)
				out[fmt.Sprint(kind, " ", o.Key())] = fmt.Sprint(*o.Revisions(), string(raw))
			}
		}
	}
	return out
}

func (l *teamLab) statusInput(o *source.Object) statusInput {
	in := statusInput{Input: l.latest(), refusal: l.journal.refusalOf(state.View{}, o)}
	if o.Spec != nil {
		in.outcome = l.teams.outcomeOf(o.Spec)
	}
	return in
}

// status returns the status that kvnet would write, as JSON.
func (l *teamLab) status(k team.Kind, path string) string {
	o := l.latest().At(source.TeamKinds[k], path)
	patch := evaluate(o, l.statusInput(o)).patch
	raw, _ := json.Marshal(patch)
	return string(raw)
}

func (l *teamLab) wantStatus(k team.Kind, path string, texts ...string) {
	l.t.Helper()
	l.refused(l.status(k, path), texts...)
}

// events returns the errors of the last reconciliation of every subject.
func (l *teamLab) events() string {
	return fmt.Sprint(errors.Join(slices.Collect(maps.Values(l.errs))...))
}

func (l *teamLab) port(namespace, vm string) *model.Port {
	for p := range l.db.Snapshot().PortsByVM(vm) {
		if p.Origin.Namespace == namespace {
			return p
		}
	}
	return nil
}

// definitionClient writes NetworkAttachmentDefinitions and views straight into the lab's cache.
type definitionClient struct {
	dynamic.NamespaceableResourceInterface
	lab       *teamLab
	kind      *source.Kind
	namespace string
}

func (c definitionClient) count() {
	if c.kind == source.NetworkDefinitions {
		c.lab.writes++
	} else {
		c.lab.viewWrites++
	}
}

func (c definitionClient) Resource(r schema.GroupVersionResource) dynamic.NamespaceableResourceInterface {
	c.kind = source.Kinds[slices.IndexFunc(source.Kinds, func(k *source.Kind) bool { return k.Resource == r })]
	return c
}

func (c definitionClient) Namespace(name string) dynamic.ResourceInterface {
	c.namespace = name
	return c
}

func (c definitionClient) Create(ctx context.Context, u *unstructured.Unstructured, _ metav1.CreateOptions, _ ...string) (*unstructured.Unstructured, error) {
	return c.Update(ctx, u, metav1.UpdateOptions{})
}

func (c definitionClient) Update(_ context.Context, u *unstructured.Unstructured, _ metav1.UpdateOptions, _ ...string) (*unstructured.Unstructured, error) {
	raw, err := u.MarshalJSON()
	if err != nil {
		return nil, err
	}
	o, err := c.kind.Read(raw)
	if err == nil {
		c.count()
		c.lab.set(o)
	}
	return u, err
}

// Delete requires the object's version, because a user may have replaced the object since kvnet has seen it.
func (c definitionClient) Delete(_ context.Context, name string, options metav1.DeleteOptions, _ ...string) error {
	c.count()
	o := c.lab.latest().At(c.kind, c.namespace+"/"+name)
	if p := options.Preconditions; p == nil || p.ResourceVersion == nil || *p.ResourceVersion != o.ResourceVersion {
		c.lab.t.Errorf("%s %s is deleted with the preconditions %v, want its version %q", c.kind.Name, o.Path(), p, o.ResourceVersion)
	}
	c.lab.unset(o)
	return nil
}

func (c definitionClient) Patch(_ context.Context, name string, _ types.PatchType, data []byte, _ metav1.PatchOptions, _ ...string) (*unstructured.Unstructured, error) {
	var patch metav1.PartialObjectMetadata
	if err := json.Unmarshal(data, &patch); err != nil {
		return nil, err
	}
	old := c.lab.latest().At(c.kind, strings.TrimPrefix(c.namespace+"/"+name, "/"))
	o := *old
	o.ReadAllocated(patch.Annotations)
	if o.Spec != nil {
		o.Spec = new(*o.Spec)
		o.Spec.Allocated = o.Allocated
	}
	if o.VM != nil { // Put writes to it, while a timer may read the old one
		o.VM = new(*o.VM)
		o.VM.Interfaces = slices.Clone(o.VM.Interfaces)
	}
	c.lab.annotations[o.String()] = patch.Annotations[team.AllocatedAnnotation]
	c.lab.inputs.Cache.Put(&o)
	return nil, nil
}
