package kubernetes

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/northbound/kubernetes/internal/source"
)

// Views are the objects of the read-only kinds, which show a team its part of the store. kvnet creates, restores
// and deletes them, and reads them only after the store was lost (restore.go).

// view is an object of a read-only kind as it must be.
type view struct {
	// owner is what the view shows. Kubernetes deletes the view with it, also when kvnet does not run.
	owner       *source.Object
	labels      map[string]string
	annotations map[string]string
	status      any
	spec        any // in the place of the status, for a NetworkAttachmentDefinition
}

// equals reports whether an object shows the view. It may have further labels.
func (w *view) equals(o *source.Object) bool {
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
	return err == nil && json.Unmarshal(raw, &wanted) == nil && json.Unmarshal(o.RawStatus, &present) == nil && reflect.DeepEqual(present, wanted)
}

// viewWrite creates, replaces or deletes an object that kvnet generates.
type viewWrite struct {
	kind            *source.Kind
	namespace, name string
	// Either may be nil.
	present *source.Object
	want    *view
}

// writeView returns the write that replaces whatever has a path.
func writeView(in source.Input, k *source.Kind, path string, want *view) viewWrite {
	w := viewWrite{kind: k, present: in.At(k, path), want: want}
	w.namespace, w.name, _ = strings.Cut(path, "/")
	if w.present != nil {
		in.ReadVersion(w.present) // the write fails if there is a later one
	}
	return w
}

// updateView returns the write that makes an object equal to a view, or deletes it for nil, if one is needed.
func updateView(in source.Input, k *source.Kind, path string, want *view) []viewWrite {
	switch present := in.At(k, path); {
	case want == nil && present == nil, want != nil && present != nil && want.equals(present):
		return nil
	case want != nil && present == nil && want.owner.DeletionTimestamp != nil:
		return nil // the garbage collector would delete it again
	}
	return []viewWrite{writeView(in, k, path, want)}
}
