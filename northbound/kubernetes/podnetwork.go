package kubernetes

import (
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/warning"
)

// This file warns of what goes wrong between pods, their network and kvnet's networks.

// podNetworkAdvice names no other object, so that a VM gets one event however many forward to it.
var podNetworkAdvice = `the VM is on the pod network too, so its guest may send the responses of a floating IP or Service through that ` +
	`interface, and their connections time out. Configure its routes as in "VMs on the pod network too" of kvnet's docs/tasks/second-interface.md, ` +
	`and then give the VM's template the annotation ` + warning.IgnoreAnnotation + `: ` + diagnosis.AsymmetricRouting.Name

// getsNoAddress reports whether an interface, which may be nil, stays without one from the plugin.
func getsNoAddress(i *model.Interface) bool {
	return i != nil && (i.IPRequest.State == model.IPNotRequested || i.IPRequest.State == model.IPIgnored)
}

// warnPlainPod writes an event for a pod whose new interface has no port. A VM's pod gets none: its port may come later.
func warnPlainPod(db state.View, events *kubeevent.Writer, i *model.Interface) {
	path := strings.Split(i.Pod, "/")
	if len(path) != 3 || strings.HasPrefix(path[1], source.LauncherPrefix) || len(slices.Collect(db.PortsByInterface(i.ID))) > 0 {
		return
	}
	uid, name, _ := strings.Cut(i.ID, "/")
	warnOfDeadInterface(events, model.Origin{Namespace: path[0], Name: path[1], UID: uid, Part: name},
		"a pod needs the chart value attachPods, and a Network or ProviderNetwork. Recreate the pod when it has both")
}

func warnOfDeadInterface(events *kubeevent.Writer, pod model.Origin, why string) {
	events.Add(kubeevent.Event{Tenant: pod.Namespace, APIVersion: "v1", Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name, UID: types.UID(pod.UID),
		Reason: reasonNoEffect, Text: "interface " + pod.Part + " passes no traffic: " + why})
}

// adviser gives each VM an event of one reason only once.
type adviser struct {
	events *kubeevent.Writer

	mu    sync.Mutex
	given map[string][]advice // by the path of the VM
}

type advice struct {
	uid    types.UID
	reason string
}

// advise writes the events that are new. vm is the VM with a path, or nil.
func (a *adviser) advise(path string, vm *source.Object, events []kubeevent.Event) (pending error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	given := slices.DeleteFunc(a.given[path], func(x advice) bool { return vm == nil || x.uid != vm.UID })
	for _, e := range events {
		switch x := (advice{e.UID, e.Reason}); {
		case slices.Contains(given, x):
		case a.events.Add(e):
			given = append(given, x)
		default:
			pending = errViewPending
		}
	}
	delete(a.given, path)
	if len(given) > 0 {
		a.given[path] = given
	}
	return pending
}

// defaultRouteAdvice names the interfaces of a VM that get a default route, if there are several. The pod network is
// left to podNetworkAdvice, because its route does no harm until a client from outside connects.
func defaultRouteAdvice(db state.View, ports []*model.Port) string {
	var names []string
	networks := map[string]bool{}
	for _, p := range ports {
		if n := db.Network(p.NetworkID); n != nil && n.DefaultRoute && n.ServesDHCP() && !p.Addressless() {
			names = append(names, model.Shown(p.Origin.Part))
			networks[n.ID] = true
		}
	}
	if len(names) < 2 {
		return ""
	}
	slices.Sort(names)
	if len(networks) < len(names) {
		return "the interfaces " + strings.Join(names, " and ") + " each get a default route, and some share a network. Port security drops what the guest " +
			"sends with another interface's address. Give each its own network, or let the guest route by source address and " +
			howToIgnore(diagnosis.SeveralDefaultRoutes)
	}
	return "the interfaces " + strings.Join(names, " and ") + " each get a default route, and the guest may use one that leads nowhere. " +
		"Set defaultRoute: false in all of their networks but one. If the guest chooses its routes itself, " +
		howToIgnore(diagnosis.SeveralDefaultRoutes)
}

// remoteClients is a fact, so that a Service's new member queues none of the others.
var remoteClients = state.NewFact(func(db state.View, mac model.MAC) bool {
	p := db.Port(mac)
	return p != nil && hasRemoteClients(db, p)
})

// hasRemoteClients reports whether a floating IP or a load balancer forwards to a port from outside its subnet. The
// guest routes the responses to such clients by its default route.
func hasRemoteClients(db state.View, p *model.Port) bool {
	for _, ip := range p.ReservedAddresses() {
		if len(team.ExternalAddresses(db, p.NetworkID, ip)) > 0 {
			return true
		}
	}
	routed := false
	for r := range db.RoutersByInternal(p.NetworkID) {
		routed = routed || len(r.Internal) > 1 || len(r.Routes) > 0
	}
	for name := range db.LoadBalancersByMember(p.NetworkID, p.IP) {
		if routed || len(team.ExternalAddresses(db, p.NetworkID, db.LoadBalancer(name).VIP)) > 0 {
			return true
		}
	}
	return false
}
