package source

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"kvnet/model/defaults"
	"kvnet/northbound/kubernetes/internal/team"
)

// PortViewName returns VM.INTERFACE, or "" if the VM's name leaves no room. The Port of a Service has the Service's
// name, which has no dot.
func PortViewName(vm, iface string) string {
	if len(validation.IsDNS1123Label(iface)) > 0 {
		iface = defaults.HashedInterfaceName(iface)
	}
	if name := vm + "." + iface; len(name) <= validation.DNS1123SubdomainMaxLength {
		return name
	}
	return ""
}

// PortViewSource returns namespace/name of the VM or Service that a Port is named after. It reads nothing that can be edited.
func PortViewSource(o *Object) string {
	if dot := strings.LastIndexByte(o.Name, '.'); dot >= 0 {
		return o.Namespace + "/" + o.Name[:dot]
	}
	return o.Path()
}

// ShownPort returns the Port with a name if kvnet has written it for this very object, and not for one that it was restored from.
func (s Snapshot) ShownPort(owner *Object, name string) team.PortStatus {
	view := s.At(PortViews, owner.Namespace+"/"+name)
	if view == nil || !slices.ContainsFunc(view.OwnerReferences, func(r metav1.OwnerReference) bool { return r.UID == owner.UID }) {
		return team.PortStatus{}
	}
	return team.ReadPort(view.RawStatus)
}

// ShowsPod reports whether a Port is that of a pod.
func ShowsPod(view *Object) bool {
	return slices.ContainsFunc(view.OwnerReferences, func(r metav1.OwnerReference) bool { return r.Kind == Pods.Name })
}

// PodNamed returns the pod with a namespace/name, or nil.
func (s Snapshot) PodNamed(key string) *Object {
	namespace, name, _ := strings.Cut(key, "/")
	return s.At(Pods, PodPath(namespace, name))
}

// VMShownBy returns the VM or pod that a Port is named after, or nil.
func (s Snapshot) VMShownBy(view *Object) *Object {
	if ShowsPod(view) {
		return s.PodNamed(PortViewSource(view))
	}
	return s.VM(PortViewSource(view))
}
