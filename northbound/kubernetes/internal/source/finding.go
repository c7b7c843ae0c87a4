package source

import (
	"errors"
	"fmt"
	"strings"
)

// MaxReasons is how many findings of one reconciliation become events of one object.
const MaxReasons = 10

// MaxMessage is the size in bytes of the message of a condition, and of a reason in the log and in the report.
const MaxMessage = 4096

// ErrByREST says that a client of REST has made what an object of Kubernetes wants, too.
var ErrByREST = errors.New("it was written by REST and stays as it is; delete it there, and Kubernetes' will take its place")

// ErrUnsynced says that a decision waits for the first list of a kind. It is retried and not reported.
var ErrUnsynced = errors.New("the first list has not arrived")

// Finding says why an object does not get all that it asks for. It becomes an event of that object.
type Finding struct {
	Object *Object
	Err    error
}

// Finding returns a finding about the object.
func (o *Object) Finding(err error) *Finding { return &Finding{Object: o, Err: err} }

// Error implements error.
func (f *Finding) Error() string { return f.Object.String() + ": " + f.Err.Error() }

// Unwrap returns the reason.
func (f *Finding) Unwrap() error { return f.Err }

// Findings returns those in an error, which may hold several.
func Findings(err error) (out []*Finding) {
	switch x := err.(type) { //nolint:errorlint // it unwraps, to find all where errors.As finds the first
	case *Finding:
		return []*Finding{x}
	case interface{ Unwrap() []error }:
		for _, e := range x.Unwrap() {
			out = append(out, Findings(e)...)
		}
	case interface{ Unwrap() error }:
		return Findings(x.Unwrap())
	}
	return out
}

type transient struct{ error }

func (t transient) Unwrap() error { return t.error }

// Transient marks a reason that also occurs while objects that were applied together arrive. It becomes an
// event only if it lasts.
func Transient(err error) error { return transient{err} }

// IsTransient reports whether the reason is marked with Transient.
func (f *Finding) IsTransient() bool { return errors.As(f.Err, new(transient)) }

// maxJoined is how many things a message names.
const maxJoined = 8

// JoinFirst joins the first texts of a list.
func JoinFirst(list []string) string {
	if more := len(list) - maxJoined; more > 0 {
		list = append(list[:maxJoined:maxJoined], fmt.Sprintf("%d more", more))
	}
	return strings.Join(list, "; ")
}
