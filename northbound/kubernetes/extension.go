package kubernetes

import (
	"context"
	"errors"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
	"kvnet/model/state"
)

// extension translates kinds whose objects depend on each other, so that no pure function of one
// object can. It shares the informers, the work queue, events and status updates with the other kinds.
type extension interface {
	// changed returns what to reconcile after any watched object has changed. was or is may be nil.
	changed(was, is *object) []subject
	// listed returns what to reconcile after the first list of a kind, or when it turns out to be absent.
	listed(k *kind) []subject
	// stored returns what to reconcile after a change in the store.
	stored(c model.Change) []subject
	// look reconciles a subject whose kind is not one of the model. An error is retried.
	look(ctx context.Context, s subject) error
	// attach resolves an interface of a VM. mine is false if the extension does not define its network.
	// After an error the interface gets no new port, and loses its port if the error wraps errDenied.
	attach(vm *object, i vmInterface) (a attachment, mine bool, err error)
	// status returns a merge patch for the status of an object, or nil, and its Ready condition, or nil.
	status(o *object, in statusInput) (patch any, ready *metav1.Condition)
}

// statusInput is what the status of an object is computed from.
type statusInput struct {
	db state.Snapshot
	// refusal is why the object is invalid or was refused; empty: it was not.
	refusal string
	lacks   map[subject][]Lack
}

var (
	// errDenied marks the errors of a VM that must not have a port in a network.
	errDenied = errors.New("access denied")
	// errUnsynced says that a decision waits for the first list of a kind. It is retried and not reported.
	errUnsynced = errors.New("the first list has not arrived")
)

// registration is an extension with the kinds that it adds.
type registration struct {
	create func(*mirror) extension
	kinds  []*kind
}

var registrations []registration

// register adds an extension and its kinds. It must be called during package initialization.
func register(create func(*mirror) extension, added ...*kind) bool {
	registrations = append(registrations, registration{create, added})
	kinds = append(kinds, added...)
	return true
}

// extend creates the extensions of a mirror.
func (m *mirror) extend() {
	m.extensionOf = map[*kind]extension{}
	for _, r := range registrations {
		e := r.create(m)
		m.extensions = append(m.extensions, e)
		for _, k := range r.kinds {
			m.extensionOf[k] = e
		}
	}
}
