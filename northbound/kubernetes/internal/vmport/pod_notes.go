package vmport

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/warning"
)

// This file has the warnings of a pod that is not refused.

// warnPod adds the findings about a pod, and the notes of its requests.
func (p *planner) warnPod(o *source.Object, requests []*request) {
	pod := o.VM.Pod
	// The switch ports of a static pod have another UID, so none would be found.
	if pod.HasSandbox && !pod.IsEnding() && !pod.Static {
		for _, name := range MissingInterfaces(p.in, o) {
			p.Findings = append(p.Findings, o.Finding(source.Transient(warning.New(diagnosis.MissingInterface,
				"the pod has no working interface %q, as when it starts before Multus or its annotation is edited later: recreate the pod", name))))
		}
	}
	if len(requests) == 0 {
		return
	}
	for _, r := range requests {
		r.notePodEntry()
		r.noteHiddenPods()
		r.noteOmittedRoutes(requests)
	}
	warnings := slices.Clone(pod.Warnings)
	isStarting := slices.ContainsFunc(requests, func(r *request) bool { return r.pod.isWaiting() })
	if pod.StaticRoutes && isStarting && !p.hasOwnRouter(o) {
		warnings.Add(diagnosis.IdleField, "annotation %s has no effect: none of the pod's Networks has a Router in namespace %s", source.StaticRoutesAnnotation, o.Namespace)
	}
	for _, w := range warnings.Without(o.Ignored...) {
		p.Findings = append(p.Findings, o.Finding(w))
	}
}

// hasOwnRouter also counts the interfaces for which the plugin has yet to ask.
func (p *planner) hasOwnRouter(pod *source.Object) bool {
	return slices.ContainsFunc(pod.VM.Interfaces, func(i source.Interface) bool {
		_, n := p.in.Translator().Resolve(i.Namespace, i.Network)
		return n != nil && ownRouter(p.in, pod, n.ID) != nil
	})
}

// MissingInterfaces names the interfaces in kvnet's networks that a pod's annotation asks for, and that it does not have.
func MissingInterfaces(in source.Input, pod *source.Object) (names []string) {
	for _, i := range pod.VM.Interfaces {
		definition := in.At(source.NetworkDefinitions, i.Definition())
		if definition != nil && source.IsGenerated(definition) && in.LacksInterface(pod, i.Name) {
			names = append(names, i.Name)
		}
	}
	return names
}

// notePodEntry notes what kvnet does not read of the interface's entry.
func (r *request) notePodEntry() {
	for _, w := range r.vm.VM.Pod.Entries[r.Name].Unread {
		r.notes = append(r.notes, w)
	}
}

// noteHiddenPods notes a network or a route that overlaps the pods of a node. That is no reason for a refusal, because
// many pod networks ignore podCIDRs.
func (r *request) noteHiddenPods() {
	n := r.in.DB.Network(r.attachment.network)
	var overlaps []string
	for _, p := range append([]netip.Prefix{n.Prefix(), n.CIDR6}, r.pod.routes...) {
		if !p.IsValid() {
			continue
		}
		if node := r.in.NodeWithPodsIn(p); node != nil {
			overlaps = append(overlaps, fmt.Sprintf("%s overlaps the podCIDR of node %s", p, node.Name))
		}
	}
	if len(overlaps) > 0 {
		r.warn(diagnosis.PodRangeOverlap, "%s. The pod reaches those addresses through only one of its interfaces: give the Network or the route another prefix",
			source.JoinFirst(overlaps))
	}
}

// noteOmittedRoutes notes the routes that the plugin has left out. The pod needs none to the networks of its other interfaces.
func (r *request) noteOmittedRoutes(all []*request) {
	omitted := strings.Fields(r.pod.has.OmittedRoutes)
	for _, other := range all {
		n := r.in.DB.Network(other.attachment.network)
		omitted = slices.DeleteFunc(omitted, func(route string) bool { return route == n.CIDR || route == n.CIDR6.String() })
	}
	if len(omitted) > 0 {
		r.warn(diagnosis.OmittedRoute, "the pod has no route through its Router to %s, which overlaps another of its interfaces: "+
			"give the Network or the route another prefix, and recreate the pod", source.JoinFirst(omitted))
	}
}
