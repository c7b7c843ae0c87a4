package kubevirt

import (
	"context"
	"crypto/rand"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// event is a watch event.
type event struct {
	Type   string
	Object Object
}

// memory is an API that records its events.
type memory struct {
	objects map[Ref]Object
	events  []event
}

func clone(o Object) (out Object) {
	if err := decode(o, &out); err != nil {
		panic(err)
	}
	return out
}

func (m *memory) Get(_ context.Context, r Ref) (Object, error) {
	if m.objects[r] == nil {
		return nil, apierrors.NewNotFound(r.Resource.GroupResource(), r.Name)
	}
	return clone(m.objects[r]), nil
}

func (m *memory) Create(ctx context.Context, r Ref, o Object, _ ...string) (Object, error) {
	if o["kind"] == "Binding" {
		return o, m.Patch(ctx, r, Object{"spec": Object{"nodeName": child(o, "target")["name"]}})
	}
	if m.objects[r] != nil {
		return nil, apierrors.NewAlreadyExists(r.Resource.GroupResource(), r.Name)
	}
	o = merge(clone(o), Object{"metadata": Object{"namespace": r.Namespace, "name": r.Name, "uid": rand.Text()}})
	if r.Resource == Pods {
		o["status"] = Object{"phase": "Pending"}
	}
	m.store(r, "ADDED", o)
	return o, nil
}

func (m *memory) Patch(ctx context.Context, r Ref, patch Object, _ ...string) error {
	o, err := m.Get(ctx, r)
	if err != nil {
		return err
	}
	o = merge(o, clone(patch))
	switch metadata := child(o, "metadata"); {
	case metadata["deletionTimestamp"] != nil && metadata["finalizers"] == nil:
		m.store(r, "DELETED", o)
		delete(m.objects, r)
	case child(patch, "metadata")["finalizers"] != nil: // the recordings leave such events out
		m.objects[r] = o
	default:
		m.store(r, "MODIFIED", o)
	}
	return nil
}

func (m *memory) Delete(ctx context.Context, r Ref) error {
	return m.Patch(ctx, r, Object{"metadata": Object{"deletionTimestamp": now()}})
}

func (m *memory) store(r Ref, change string, o Object) {
	m.objects[r] = o
	m.events = append(m.events, event{change, clone(o)})
}

// merge applies a JSON merge patch.
func merge(o, patch Object) Object {
	if o == nil {
		o = Object{}
	}
	for key, value := range patch {
		switch value := value.(type) {
		case nil:
			delete(o, key)
		case Object:
			o[key] = merge(child(o, key), value)
		default:
			o[key] = value
		}
	}
	return o
}
