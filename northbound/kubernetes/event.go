package kubernetes

import (
	"context"
	"fmt"
	"hash/fnv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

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
	switch x := err.(type) {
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

// note is something to be told to the owner of an object.
type note struct {
	object       *object
	reason, text string
}

// maxNotes bounds how many notes wait. More are in the log and in the report only.
const maxNotes = 1000

// note has an event written about an object, which `kubectl describe` shows. It returns false if
// too many events are waiting.
func (s *session) note(o *object, reason, text string) bool {
	select {
	case s.notes <- note{o, reason, text}:
		return true
	default:
		return false
	}
}

// writeNotes writes one event after the other until ctx is done.
func (s *session) writeNotes(ctx context.Context) {
	for {
		select {
		case n := <-s.notes:
			s.writeEvent(ctx, n)
		case <-ctx.Done():
			return
		}
	}
}

// eventTimeout bounds how long an event may take.
const eventTimeout = 5 * time.Second

// writeEvent writes an event. Its name follows from the text, so another leader doesn't say the
// same again. A cluster that lets kvnet write no events goes without.
func (s *session) writeEvent(ctx context.Context, n note) {
	o := n.object
	sum := fnv.New64a()
	_, _ = fmt.Fprint(sum, o.UID, n.text)
	namespace, now := o.Namespace, metav1.Now().UTC().Format(time.RFC3339)
	if namespace == "" {
		namespace = metav1.NamespaceDefault // as Kubernetes does it for nodes
	}
	event := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "Event",
		"metadata": map[string]any{"name": fmt.Sprintf("%s.%x", o.Name, sum.Sum64()), "namespace": namespace},
		"involvedObject": map[string]any{
			"apiVersion": o.kind.resource.GroupVersion().String(), "kind": o.kind.name,
			"name": o.Name, "namespace": o.Namespace, "uid": string(o.UID),
		},
		"type": "Warning", "reason": n.reason, "message": n.text,
		"source": map[string]any{"component": "kvnet"}, "reportingComponent": "kvnet", "reportingInstance": s.term.Name,
		"firstTimestamp": now, "lastTimestamp": now, "count": int64(1),
	}}
	ctx, cancel := context.WithTimeout(ctx, eventTimeout)
	defer cancel()
	_, err := s.client.Resource(resource("", "events")).Namespace(namespace).Create(ctx, event, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		s.log.Debug("no event written", "object", o.String(), "error", err)
	}
}
