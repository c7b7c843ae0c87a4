package kubernetes

import (
	"fmt"
	"slices"

	"kvnet/model"
	"kvnet/model/istio"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/warning"
)

// vmAdvice returns the events for a VM, which may be nil. Each is written once, because kvnet cannot see whether the
// guest or the mesh is configured for it.
func vmAdvice(in source.Input, o *source.Object) (events []kubeevent.Event) {
	if o == nil || o.VM == nil {
		return nil
	}
	add := func(check *lint.Check, text string) {
		if text != "" && !o.Ignores(check) {
			events = append(events, eventAbout(o, check.Name, text))
		}
	}
	db := in.DB.View
	ports := in.PortsOf(o)
	if len(o.VM.PodInterfaces) > 0 && slices.ContainsFunc(ports, func(p *model.Port) bool { return remoteClients.Of(db, p.MAC) }) {
		add(diagnosis.AsymmetricRouting, podNetworkAdvice)
	}
	add(diagnosis.SeveralDefaultRoutes, defaultRouteAdvice(db, ports))
	add(diagnosis.CardIgnoresMTU, cardAdvice(db, o.VM, ports))
	add(diagnosis.ClusterIngressConflict, ingressConflict(in, o, ports))
	return events
}

func howToIgnore(check *lint.Check) string {
	return "give the VM's template the annotation " + warning.IgnoreAnnotation + ": " + check.Name
}

// cardAdvice names the interfaces whose cards cannot tell the guest that the MTU is below Ethernet's.
func cardAdvice(db state.View, vm *source.VM, ports []*model.Port) string {
	const ethernetMTU = 1500
	var cards []string
	for _, i := range vm.Interfaces {
		at := slices.IndexFunc(ports, func(p *model.Port) bool { return p.Origin.Part == i.Name })
		if at < 0 || i.Model == "" || i.Model == "virtio" {
			continue
		}
		if n := db.Network(ports[at].NetworkID); n != nil && n.MTU > 0 && n.MTU < ethernetMTU {
			cards = append(cards, fmt.Sprintf("interface %q has the model %s, which cannot learn the MTU of %d", model.Shown(i.Name), model.Shown(i.Model), n.MTU))
		}
	}
	if len(cards) == 0 {
		return ""
	}
	return source.JoinFirst(cards) + ". A guest that also ignores DHCP's MTU, as Windows does, loses its larger packets. " +
		"Set model: virtio, or set the MTU in the guest and " + howToIgnore(diagnosis.CardIgnoresMTU)
}

// ingressConflict says what competes with clusterIngress for the connections to a VM's pod, or returns "".
func ingressConflict(in source.Input, o *source.Object, ports []*model.Port) string {
	forwards := slices.ContainsFunc(ports, func(p *model.Port) bool {
		n := in.DB.Network(p.NetworkID)
		return n != nil && n.ClusterIngress
	})
	switch {
	case !forwards:
		return ""
	case o.VM.SocketBinding != "":
		return "clusterIngress takes the inbound IPv4 connections of the binding " + o.VM.SocketBinding +
			". Use masquerade for the pod network, or a network without clusterIngress"
	case len(o.VM.PodInterfaces) > 0: // a mesh reaches the guest there
		return ""
	}
	var namespace map[string]string
	if n := in.At(source.Namespaces, o.Namespace); n != nil {
		namespace = n.Labels
	}
	var proxy, optOut string
	switch pod := o.VM.Labels.OfPod(); {
	case istio.HasSidecar(pod, namespace):
		proxy = "Istio's sidecar"
		optOut = "label " + istio.InjectLabel + `: "false"`
	case istio.IsAmbient(pod, namespace):
		proxy = "Istio's ambient mode"
		optOut = "label " + istio.ModeLabel + ": none"
	case o.VM.Linkerd:
		proxy = "Linkerd's proxy"
		optOut = "annotation " + source.LinkerdAnnotation + ": disabled"
	default:
		return ""
	}
	return fmt.Sprintf("%s intercepts TCP connections to the VM's pod, and clusterIngress does not forward those. Give the VM's template the %s, "+
		"and restart it. If the mesh exempts the VM's ports, %s", proxy, optOut, howToIgnore(diagnosis.ClusterIngressConflict))
}
