package kubernetes

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

// This file writes team.AllocatedAnnotation.

// allocatedKind is the kind of the subjects that cover the annotations of all objects with a namespace/name.
const allocatedKind model.Kind = "annotation " + team.AllocatedAnnotation

var annotatedKinds = []*kind{
	machines, instances, teamKinds[team.KindProviderNetwork], teamKinds[team.KindNetwork], teamKinds[team.KindRouter],
	teamKinds[team.KindFloatingIP], teamKinds[team.KindService],
}

// forbiddenPause is how long a namespace is left alone after a refusal. An installation need not grant the right.
const forbiddenPause = time.Minute

func (v *views) reconcileAnnotations(ctx context.Context, path string) error {
	var errs []error
	for _, k := range annotatedKinds {
		o := v.objects[k].at(path)
		if o == nil || o.DeletionTimestamp != nil || k == instances && v.objects[machines].at(path) != nil {
			v.teams.history.forget(k, path)
			continue
		}
		stored, isStored := v.withStored(o, team.Allocated{})
		record, _ := v.withStored(o, o.allocated)
		v.teams.history.update(v.db.Snapshot().View, o, stored, record)
		if isStored {
			errs = append(errs, v.annotate(ctx, o, record))
		}
	}
	return errors.Join(errs...)
}

// withStored is Allocated.WithStored for VMs too. Those lose the entries of interfaces that they no longer have.
func (m *mirror) withStored(o *object, former team.Allocated) (_ team.Allocated, ok bool) {
	db := m.db.Snapshot().View
	if o.spec != nil {
		return former.WithStored(db, o.spec.Ref)
	}
	if o.vm == nil {
		return former, false
	}
	out := team.Allocated{Interfaces: map[string]team.Interface{}}
	for _, i := range o.vm.interfaces {
		if entry, has := former.Interfaces[i.name]; has {
			if i.macRequested && i.mac != entry.MAC {
				entry.MAC = model.MAC{}
			}
			out.Interfaces[i.name] = entry
		}
	}
	ports := m.portsOf(o)
	for _, p := range ports {
		entry := team.Interface{MAC: p.MAC, Network: p.NetworkID, Prefix: team.ClaimOf(db.Network(p.NetworkID))}
		entry.MACRequested = slices.ContainsFunc(o.vm.interfaces, func(i vmInterface) bool { return i.macRequested && i.mac == p.MAC })
		if p.IP.Is4() {
			entry.Address = p.IP
		}
		// The network may be gone before the port, or wait for its ProviderNetwork.
		if before := out.Interfaces[p.Origin.Part]; before.Network == p.NetworkID && !entry.Prefix.HasValue() {
			entry.Prefix = before.Prefix
		}
		out.Interfaces[p.Origin.Part] = entry
	}
	return out, len(ports) > 0
}

func (v *views) annotate(ctx context.Context, o *object, record team.Allocated) error {
	record.Kind = o.kind.name
	record.Namespace = o.Namespace
	record.Name = o.Name
	text, err := json.Marshal(record)
	if err != nil || sha256.Sum256(text) == o.allocatedSum {
		return err
	}
	if v.isForbidden(o.Namespace) {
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
	_, err = v.client.Resource(o.kind.resource).Namespace(o.Namespace).Patch(request, o.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: "kvnet"})
	if err == nil && o.allocated.IsZero() && o.allocatedSum != [sha256.Size]byte{} {
		v.events.Add(o.event(reasonValueChanged, "the annotation "+team.AllocatedAnnotation+" had no effect and is replaced: it was invalid, or named another object"))
	}
	warn := func() {
		v.log.Warn("cannot write the annotation "+team.AllocatedAnnotation+", so a restore from a backup of Kubernetes would change addresses; "+
			"further failures may not be logged", "object", o.String(), "error", sentence(err))
	}
	switch {
	case err == nil || apierrors.IsConflict(err) || apierrors.IsNotFound(err):
		return nil // the informer brings what has changed
	case apierrors.IsForbidden(err) && strings.Contains(err.Error(), "cannot patch resource"): // by RBAC, and not by admission
		v.forbiddenWarning.Do(warn)
		v.mu.Lock()
		defer v.mu.Unlock()
		maps.DeleteFunc(v.forbidden, func(_ string, at time.Time) bool { return time.Since(at) > forbiddenPause })
		v.forbidden[o.Namespace] = time.Now()
	case errors.As(err, new(*apierrors.StatusError)):
		return &refusal{o, transient{notRecorded(err)}}
	case ctx.Err() == nil:
		v.warning.Do(warn)
	}
	return errViewPending
}

// codeNotRecorded is the reason of the event about an annotation that the API server refuses.
const codeNotRecorded model.ProblemCode = "AllocationNotRecorded"

func notRecorded(err error) *model.Problem {
	return model.Problemf(codeNotRecorded, model.Ref{}, "kvnet cannot write the annotation %s, so a restore of Kubernetes would change its addresses. "+
		"If a webhook changes or refuses the write, update the object once yourself, or exempt kvnet's service account from that webhook: %v", team.AllocatedAnnotation, err)
}

func (v *views) isForbidden(namespace string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return time.Since(v.forbidden[namespace]) < forbiddenPause
}
