package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"

	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// errViewPending says that a view is to be written later. It is retried, and not reported for each subject.
var errViewPending = errors.New("the view is not written yet")

const definitionTimeout = 10 * time.Second

// publisher writes views and generated NetworkAttachmentDefinitions.
type publisher struct {
	tracker *tracker
	client  dynamic.Interface
	log     *slog.Logger
	adviser *adviser
	usage   poolUsage

	connections *connectionViews
	// warning limits the log lines about failed writes, which would otherwise be one for each VM.
	warning rate.Sometimes
}

// reconcilePorts writes the Ports of the VM and the Service with a namespace/name, and the advice for the VM.
func (p *publisher) reconcilePorts(ctx context.Context, x subject) error {
	var writes []viewWrite
	var advice []kubeevent.Event
	in := p.tracker.RunLatest(x, func(in source.Input) (exists bool) {
		if !in.Known(source.Machines, source.Instances, source.TeamKinds[team.KindService]) {
			return true
		}
		advice = vmAdvice(in, in.VM(x.key))
		writes, exists = portViews(in, x.key, p.connections)
		return exists
	})
	return errors.Join(p.adviser.advise(x.key, in.VM(x.key), advice), p.publish(ctx, in, writes))
}

// reconcileProvider writes an AvailableNetwork.
func (p *publisher) reconcileProvider(ctx context.Context, x subject) error {
	var writes []viewWrite
	in := p.tracker.RunLatest(x, func(in source.Input) (exists bool) {
		writes, exists = providerView(in, x.key, p.usage.shown)
		return exists
	})
	return p.publish(ctx, in, writes)
}

// reconcilePool queues the AvailableNetworks of a ProviderNetwork if its usage has reached another step.
func (p *publisher) reconcilePool(x subject) {
	p.tracker.RunLatest(x, func(in source.Input) bool {
		n := in.Translator().Provider(x.key)
		if p.usage.count(in.DB.View, x.key, n) {
			p.tracker.Touch(x.ref())
		}
		return n != nil || in.At(source.TeamKinds[team.KindProviderNetwork], x.key) != nil
	})
	p.tracker.Advance()
}

// reconcileDefinition writes a NetworkAttachmentDefinition.
func (p *publisher) reconcileDefinition(ctx context.Context, x subject) error {
	var write *viewWrite
	in := p.tracker.RunLatest(x, func(in source.Input) (exists bool) {
		write, exists = generatedDefinition(in, x.key)
		return exists
	})
	if write == nil {
		return nil
	}
	err := p.send(ctx, *write, definitionTimeout)
	if err == nil || apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return nil // the informer brings what has changed
	}
	if network := in.At(source.TeamKinds[team.KindNetwork], x.key); network != nil {
		return network.Finding(source.Transient(fmt.Errorf("write its NetworkAttachmentDefinition: %w", err)))
	}
	return err
}

// publish writes views. It returns errViewPending if one is left.
func (p *publisher) publish(ctx context.Context, in source.Input, writes []viewWrite) (pending error) {
	for _, w := range writes {
		if in.Absent(w.kind) {
			return errViewPending
		}
		err := p.send(ctx, w, requestTimeout)
		if err == nil || apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) || w.present != nil && apierrors.IsNotFound(err) ||
			apierrors.HasStatusCause(err, kubeevent.NamespaceTerminating) {
			continue // the informer brings what has changed
		}
		pending = errViewPending
		if ctx.Err() == nil {
			p.warning.Do(func() {
				p.log.Warn("a read-only object was not written; trying again. Networking is not affected, and further failures may not be logged",
					"object", fmt.Sprintf("%s %s/%s", w.kind.Name, w.namespace, w.name), "error", sentence(err))
			})
		}
	}
	return pending
}

func (p *publisher) send(ctx context.Context, w viewWrite, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	client := p.client.Resource(w.kind.Resource).Namespace(w.namespace)
	if w.want == nil {
		return client.Delete(ctx, w.name, *metav1.NewRVDeletionPrecondition(w.present.ResourceVersion))
	}
	u := &unstructured.Unstructured{Object: map[string]any{"status": w.want.status}}
	if w.want.spec != nil {
		u.Object = map[string]any{"spec": w.want.spec}
	}
	u.SetGroupVersionKind(w.kind.Resource.GroupVersion().WithKind(w.kind.Name))
	u.SetNamespace(w.namespace)
	u.SetName(w.name)
	u.SetLabels(w.want.labels)
	u.SetAnnotations(w.want.annotations)
	owner := w.want.owner
	u.SetOwnerReferences([]metav1.OwnerReference{{
		APIVersion: owner.Kind.Resource.GroupVersion().String(), Kind: owner.Kind.Name, Name: owner.Name, UID: owner.UID, Controller: new(true),
	}})
	var err error
	if w.present == nil {
		_, err = client.Create(ctx, u, metav1.CreateOptions{FieldManager: "kvnet"})
	} else {
		u.SetResourceVersion(w.present.ResourceVersion)
		_, err = client.Update(ctx, u, metav1.UpdateOptions{FieldManager: "kvnet"})
	}
	return err
}
