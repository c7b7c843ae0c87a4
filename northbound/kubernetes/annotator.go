package kubernetes

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/claim"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// forbiddenPause is how long a namespace is left alone after a refusal. An installation need not grant the right.
const forbiddenPause = time.Minute

// annotator writes team.AllocatedAnnotation, and tells the ledger who has which value.
type annotator struct {
	tracker *tracker
	ledger  *claim.Ledger
	client  dynamic.Interface
	events  *kubeevent.Writer
	log     *slog.Logger
	// These limit the log lines about failed writes, which would otherwise be one for each VM.
	warning          rate.Sometimes
	forbiddenWarning sync.Once

	mu sync.Mutex
	// forbidden has the namespaces in which kvnet was not allowed to annotate, and when.
	forbidden map[string]time.Time
}

// annotatedObject returns the object of a kind that gets the annotation, or nil.
func annotatedObject(in source.Input, k *source.Kind, path string) *source.Object {
	if k == source.Instances && in.At(source.Machines, path) != nil {
		return nil
	}
	if o := in.At(k, path); o != nil && o.DeletionTimestamp == nil {
		return o
	}
	return nil
}

func (a *annotator) reconcile(ctx context.Context, x subject) error {
	var errs []error
	outdated := map[*source.Object][]byte{}
	in := a.tracker.RunLatest(x, func(in source.Input) (exists bool) {
		for _, k := range source.AnnotatedKinds {
			o := annotatedObject(in, k, x.key)
			if o == nil {
				continue
			}
			exists = true
			record, isStored := claim.Record(in, o)
			if text, err := json.Marshal(record); err != nil {
				errs = append(errs, err)
			} else if isStored && sha256.Sum256(text) != o.AllocatedSum {
				in.ReadVersion(o) // the write fails if there is a later one
				outdated[o] = text
			}
		}
		return exists
	})
	for _, k := range source.AnnotatedKinds {
		o := annotatedObject(in, k, x.key)
		if o == nil {
			a.ledger.Forget(k, x.key)
			continue
		}
		a.ledger.Observe(in, o)
		if text := outdated[o]; text != nil {
			errs = append(errs, a.annotate(ctx, o, text))
		}
	}
	return errors.Join(errs...)
}

func (a *annotator) annotate(ctx context.Context, o *source.Object, text []byte) error {
	if a.isForbidden(o.Namespace) {
		return errViewPending
	}
	// The record builds on the annotation of this version.
	patch, err := json.Marshal(map[string]metav1.ObjectMeta{"metadata": {
		UID: o.UID, ResourceVersion: o.ResourceVersion, Annotations: map[string]string{team.AllocatedAnnotation: string(text)},
	}})
	if err != nil {
		return err
	}
	request, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err = a.client.Resource(o.Kind.Resource).Namespace(o.Namespace).Patch(request, o.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: "kvnet"})
	if err == nil && o.Allocated.IsZero() && o.AllocatedSum != [sha256.Size]byte{} {
		a.events.Add(eventAbout(o, reasonValueChanged, "the annotation "+team.AllocatedAnnotation+" had no effect and is replaced: it was invalid"))
	}
	warn := func() {
		a.log.Warn("cannot write the annotation "+team.AllocatedAnnotation+", so a restore from a backup of Kubernetes would change addresses; "+
			"further failures may not be logged", "object", o.String(), "error", sentence(err))
	}
	switch {
	case err == nil || apierrors.IsConflict(err) || apierrors.IsNotFound(err):
		return nil // the informer brings what has changed
	case apierrors.IsForbidden(err) && strings.Contains(err.Error(), "cannot patch resource"): // by RBAC, and not by admission
		a.forbiddenWarning.Do(warn)
		a.mu.Lock()
		defer a.mu.Unlock()
		maps.DeleteFunc(a.forbidden, func(_ string, at time.Time) bool { return time.Since(at) > forbiddenPause })
		a.forbidden[o.Namespace] = time.Now()
	case errors.As(err, new(*apierrors.StatusError)):
		return o.Finding(source.Transient(notRecorded(err)))
	case ctx.Err() == nil:
		a.warning.Do(warn)
	}
	return errViewPending
}

// codeNotRecorded is the reason of the event about an annotation that the API server refuses.
const codeNotRecorded model.ProblemCode = "AllocationNotRecorded"

func notRecorded(err error) *model.Problem {
	return model.Problemf(codeNotRecorded, model.Ref{}, "kvnet cannot write the annotation %s, so a restore of Kubernetes would change its addresses. "+
		"If a webhook changes or refuses the write, update the object once yourself, or exempt kvnet's service account from that webhook: %v", team.AllocatedAnnotation, err)
}

func (a *annotator) isForbidden(namespace string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return time.Since(a.forbidden[namespace]) < forbiddenPause
}
