package kubernetes

import (
	"cmp"
	"errors"
	"net/netip"

	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/record"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/vmport"
)

// This file answers what the rest of the leader asks about Kubernetes.

// MACOf returns the MAC for an interface of a launcher pod, or zero if any will do. id is as in model.Interface.
// known is false while Kubernetes has not said whose the pod is.
func (w *Watcher) MACOf(namespace, id string) (mac model.MAC, known bool) {
	for p := range w.c.DB.Snapshot().PortsByInterface(id) {
		return p.MAC, true
	}
	switch a := w.now.Load(); {
	case a == nil:
		return mac, false
	case a.session == nil:
		return mac, errors.Is(a.problem, errNoServer)
	case !a.session.gate.isOpen():
		return mac, false
	case a.session.isOrdinaryPod(id):
		return mac, true // RefusalOf says so
	default:
		in := a.session.inputs.Latest()
		return vmport.MACOf(in, a.session.ledger.At(in), namespace, id)
	}
}

// AwaitsVM reports whether the VM of a port is stopped or starting, so that the port is on no worker for a good reason.
// It is false for a port that is not from Kubernetes.
func (w *Watcher) AwaitsVM(p *model.Port) bool {
	a := w.now.Load()
	return a != nil && a.session != nil && awaitsVM(a.session.inputs.Latest(), p)
}

func awaitsVM(in source.Input, p *model.Port) bool {
	o := in.VMOf(p)
	return o != nil && o.Err == nil && o.VM != nil && in.Listed(source.Instances) && o.VM.Phase != source.PhaseRunning
}

// StoppedVM is that of readiness.Site.
func (w *Watcher) StoppedVM(p *model.Port) *model.Problem {
	if a := w.now.Load(); a != nil && a.session != nil {
		return stoppedVM(a.session.inputs.Latest(), p)
	}
	return nil
}

// Ignores reports whether the origin of a stored object names an advisory check in kvnet.io/ignore-warnings.
func (w *Watcher) Ignores(origin model.Origin, check string) bool {
	a := w.now.Load()
	return a != nil && a.session != nil && ignores(a.session.inputs.Cache.Snapshot(), origin, check)
}

func ignores(objects source.Snapshot, origin model.Origin, check string) bool {
	o := objectOf(objects, origin)
	return o != nil && o.Ignores(diagnosis.Checks.Named(check))
}

// FieldName returns the path at which the origin of a stored object has one of its fields.
func (w *Watcher) FieldName(stored model.Object, path string) string {
	if a := w.now.Load(); a != nil && a.session != nil {
		return a.session.fieldName(stored, path)
	}
	return path
}

func (s *session) fieldName(stored model.Object, path string) string {
	o := objectOf(s.inputs.Cache.Snapshot(), model.OriginOf(stored))
	if o == nil {
		return path
	}
	if p, ok := stored.(*model.Port); ok && o.VM != nil {
		return vmFieldName(o.VM, p, path)
	}
	if o.Spec != nil {
		return o.Spec.FieldName(cmp.Or(s.teams.outcomeOf(o.Spec), &outcome{}).paths, path)
	}
	return path
}

// objectOf returns the object that an origin names, or nil.
func objectOf(objects source.Snapshot, origin model.Origin) *source.Object {
	for _, k := range source.Kinds {
		if o := objects.ByUID(k, origin.UID); o != nil {
			return o
		}
	}
	return nil
}

// RouteReserved reports whether a router must not begin to route a prefix, because it may be another's.
func (w *Watcher) RouteReserved(r *model.Router, p netip.Prefix) bool {
	switch a := w.now.Load(); {
	case !r.IsTeams():
		return false
	case a == nil:
		return true
	case a.session == nil:
		return false
	case !a.session.gate.isOpen(), a.session.ledger.Reservations.BlocksRoute(r, p):
		return true
	}
	// The caller's snapshot may be from before the gate opened.
	return len(record.OtherRouters(w.c.DB.Snapshot().View, r.Name, p)) > 0
}

// RoutesReleased receives when RouteReserved may have become false.
func (w *Watcher) RoutesReleased() <-chan struct{} { return w.routesReleased }
