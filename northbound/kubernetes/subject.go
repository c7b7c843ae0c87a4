package kubernetes

import (
	"fmt"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/follow"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// subject is what is reconciled in one go: an object of kvnet's by its kind and key, or the ports
// of a VM, whose key is its namespace/name. A port that does not record its VM's namespace has the name alone.
type subject struct {
	kind model.Kind
	key  string
}

func (s subject) String() string {
	if name, isPod := model.CutPodPrefix(s.key); isPod && s.kind == model.KindPort {
		return fmt.Sprintf("ports of pod %q", name)
	}
	if s.kind == model.KindPort {
		return fmt.Sprintf("ports of VM %q", s.key)
	}
	return fmt.Sprintf("%s %q", s.kind, s.key)
}

func (s subject) Tenant() string {
	if namespace, _, ok := strings.Cut(s.key, "/"); ok {
		return namespace
	}
	return "kind " + string(s.kind)
}

// The kinds of the subjects that write to the API server, and not to the store.
const (
	// definitionKind is a generated NetworkAttachmentDefinition.
	definitionKind model.Kind = "NetworkAttachmentDefinition"
	// portViewKind covers the Ports of the VM, the pod and the Service with a namespace/name.
	portViewKind model.Kind = "Port view"
	// providerViewKind is one AvailableNetwork.
	providerViewKind model.Kind = "AvailableNetwork"
	// allocatedKind covers the annotations of all objects with a namespace/name.
	allocatedKind model.Kind = "annotation " + team.AllocatedAnnotation
)

// poolKind is the kind of the subjects that count the usage of a ProviderNetwork's pool.
const poolKind model.Kind = "pool of ProviderNetwork"

// reservationKind is the kind of the subjects that review the reservations in a network, by its id.
const reservationKind model.Kind = "reservations in network"

type tracker = follow.Tracker[subject]

// ref names the stored object of a subject, and its last result for state.View.ReadInput.
func (s subject) ref() model.Ref { return model.Ref{Kind: s.kind, Key: s.key} }

func teamSubject(ref team.Ref) subject { return subject{model.Kind(ref.Kind), ref.Path()} }

// teamRef is the inverse of teamSubject.
func teamRef(s subject) team.Ref {
	if namespace, name, ok := strings.Cut(s.key, "/"); ok {
		return team.Ref{Kind: team.Kind(s.kind), Namespace: namespace, Name: name}
	}
	return team.Ref{Kind: team.Kind(s.kind), Name: s.key}
}

// storeSubjects returns the subject that stores what an object defines, if there is one.
func storeSubjects(o *source.Object) []subject {
	switch {
	case o.Kind.Makes == model.KindPort:
		return []subject{{model.KindPort, o.Path()}}
	case o.Wanted != nil:
		return []subject{{o.Kind.Makes, o.Wanted.Key()}}
	case o.Spec != nil:
		return []subject{teamSubject(o.Spec.Ref)}
	}
	return nil
}

// subjectsOfObject returns the subjects that exist because of an object of Kubernetes.
func subjectsOfObject(objects source.Snapshot, o *source.Object) []subject {
	out := storeSubjects(o)
	isServed := len(out) > 0 // most Services are not
	offer := func(namespace, provider string) {
		out = append(out, subject{definitionKind, namespace + "/" + provider}, subject{providerViewKind, namespace + "/" + provider})
	}
	if isServed && slices.Contains(source.AnnotatedKinds, o.Kind) {
		out = append(out, subject{allocatedKind, o.Path()})
	}
	switch providers := source.TeamKinds[team.KindProviderNetwork]; o.Kind {
	case source.Machines, source.Instances, source.Pods, source.TeamKinds[team.KindService]:
		if isServed {
			out = append(out, subject{portViewKind, o.Origin().Path()})
		}
	case source.PortViews:
		out = append(out, subject{portViewKind, source.PortViewSource(o)})
	case source.ProviderViews:
		out = append(out, subject{providerViewKind, o.Path()})
	case source.NetworkDefinitions, source.TeamKinds[team.KindNetwork]:
		out = append(out, subject{definitionKind, o.Path()})
	case source.Namespaces:
		for _, provider := range objects.All(providers) {
			offer(o.Name, provider.Name)
		}
	case providers:
		out = append(out, subject{poolKind, o.Name})
		for _, namespace := range objects.All(source.Namespaces) {
			offer(namespace.Name, o.Name)
		}
	}
	return out
}

// subjectsOfStored returns the subject that deletes a stored object when its origin is gone. A security group of REST has
// one too, because SecurityGroupRules may be in it.
func subjectsOfStored(o model.Object) []subject {
	if o.Kind() == model.KindAPIConfig || model.OriginOf(o) == (model.Origin{}) && o.Kind() != model.KindSecurityGroup {
		return nil
	}
	if p, ok := o.(*model.Port); ok {
		return []subject{{model.KindPort, p.QualifiedVMName()}}
	}
	if ref, ok := team.RefOf(team.Key{Kind: o.Kind(), ID: o.Key()}); ok && ref.Owns(o) {
		return []subject{teamSubject(ref)}
	}
	return []subject{{o.Kind(), o.Key()}}
}
