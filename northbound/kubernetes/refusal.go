package kubernetes

import (
	"errors"

	"kvnet/northbound/kubernetes/internal/kubeevent"
)

// maxReasons is how many reasons of one reconciliation become events of one object.
const maxReasons = 10

// refusal says why an object can't have what it wants.
type refusal struct {
	object *object
	err    error
}

// Error implements error.
func (r *refusal) Error() string { return r.object.String() + ": " + r.err.Error() }

// Unwrap returns the reason.
func (r *refusal) Unwrap() error { return r.err }

// refusals are the refusals in an error, which may hold several.
func refusals(err error) (out []*refusal) {
	switch x := err.(type) { //nolint:errorlint // it unwraps, to find all where errors.As finds the first
	case *refusal:
		return []*refusal{x}
	case interface{ Unwrap() []error }:
		for _, e := range x.Unwrap() {
			out = append(out, refusals(e)...)
		}
	case interface{ Unwrap() error }:
		return refusals(x.Unwrap())
	}
	return out
}

// event returns the event about a refusal.
func (r *refusal) event() kubeevent.Event {
	e := r.object.event(refusalReason(r), sentence(r.err))
	e.Normal = e.Normal || errors.As(r.err, new(postponed))
	return e
}
