package kubernetes

import (
	"errors"
	"slices"
	"strings"
	"unicode"

	"k8s.io/apimachinery/pkg/types"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/team"
)

// This file warns of what goes wrong between pods, their network and kvnet's networks.

const (
	reasonAsymmetricRouting    = "AsymmetricRouting"
	reasonSeveralDefaultRoutes = "SeveralDefaultRoutes"
)

// podNetworkAdvice names no other object, so that a VM gets one event however many forward to it.
const podNetworkAdvice = `the VM is on the pod network too, so its guest may send the responses of a floating IP or Service through that ` +
	`interface, and their connections time out. Configure its routes as in "VMs on the pod network too" of kvnet's docs/reference/teams.md, ` +
	`and then give the VM's template the annotation ` + team.IgnoreAnnotation + `: ` + reasonAsymmetricRouting

// ignorableWarnings are those about what kvnet cannot see.
var ignorableWarnings = []string{reasonAsymmetricRouting, team.UncoveredInterface, reasonSeveralDefaultRoutes}

func (v *vm) readIgnoredWarnings(text string) {
	for _, name := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		if !slices.Contains(ignorableWarnings, name) {
			v.ignore("annotation %s: %q is not one of %s", team.IgnoreAnnotation, model.Shown(name), strings.Join(ignorableWarnings, ", "))
		} else if !v.ignores(name) {
			v.ignoredWarnings = append(v.ignoredWarnings, name)
		}
	}
}

func (a *vmAnnotations) ignores(warning string) bool {
	return slices.Contains(a.ignoredWarnings, warning)
}

// interfacesOutside names a VM's interfaces in the pod network, and those with a definition that is not inside.
func (m *mirror) interfacesOutside(v *vm, inside func(definition *object) bool) (names []string) {
	names = slices.Clone(v.podInterfaces)
	for _, i := range v.interfaces {
		if definition := m.objects[networkDefinitions].at(i.definition()); definition != nil && !inside(definition) {
			names = append(names, i.name)
		}
	}
	names = names[:min(len(names), model.MaxForeignInterfaces)]
	for i, name := range names {
		names[i] = model.Shown(name)
	}
	return names
}

// isKvnets reports whether a definition attaches to a network of kvnet, of either style.
func isKvnets(definition *object) bool {
	return definition.wanted != nil || definition.err != nil || definition.plugin.usesKvnetBridge()
}

var errMultusDefault = errors.New("multus.default is not supported, and the VM's pod cannot start: the plugin kvnet gives a pod no address. " +
	"Remove the field; a VM needs no pod network")

// checkMultusDefault refuses an interface that is to replace the pod network, if kvnet's plugin attaches it.
func (m *mirror) checkMultusDefault(i vmInterface) error {
	if !i.multusDefault {
		return nil
	}
	if definition := m.objects[networkDefinitions].at(i.definition()); definition == nil || definition.plugin.Type != pluginKvnet {
		return nil
	}
	return errMultusDefault
}

// warnPlainPod writes an event for a pod whose new interface has no port. A VM's pod gets none: its port may come later.
func (s *session) warnPlainPod(i *model.Interface) {
	path := strings.Split(i.Pod, "/")
	if len(path) != 3 || strings.HasPrefix(path[1], "virt-launcher-") || len(slices.Collect(s.db.Snapshot().PortsByInterface(i.ID))) > 0 {
		return
	}
	uid, name, _ := strings.Cut(i.ID, "/")
	s.events.Add(kubeevent.Event{Tenant: path[0], APIVersion: "v1", Kind: "Pod", Namespace: path[0], Name: path[1], UID: types.UID(uid),
		Reason: reasonNoEffect, Text: "interface " + name + " passes no traffic: only VMs can attach to a kvnet network"})
}

// adviseOfRoutes writes the events for a VM that may send by the wrong interface. They are no refusals, because kvnet cannot
// see whether the guest's routes are right. o is the VM with a path, or nil.
func (v *views) adviseOfRoutes(db state.View, path string, o *object, ports []*model.Port) error {
	return errors.Join(
		v.advise(advice{path, reasonAsymmetricRouting}, o, func() string {
			if len(o.vm.podInterfaces) == 0 || !slices.ContainsFunc(ports, func(p *model.Port) bool { return hasRemoteClients(db, p) }) {
				return ""
			}
			return podNetworkAdvice
		}),
		v.advise(advice{path, reasonSeveralDefaultRoutes}, o, func() string { return defaultRouteAdvice(db, ports) }))
}

// advice names an event that a VM gets once.
type advice struct{ vmPath, reason string }

// advise writes an event, unless the VM has got it or ignores it, or text returns "".
func (v *views) advise(a advice, o *object, text func() string) error {
	v.mu.Lock()
	advised := o != nil && v.advised[a] == o.UID
	if !advised {
		delete(v.advised, a)
	}
	v.mu.Unlock()
	if advised || o == nil || o.vm == nil || o.vm.ignores(a.reason) {
		return nil
	}
	message := text()
	if message == "" {
		return nil
	}
	if !v.events.Add(o.event(a.reason, message)) {
		return errViewPending
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.advised[a] = o.UID
	return nil
}

// defaultRouteAdvice names the interfaces of a VM that get a default route, if there are several. The pod network is
// left to podNetworkAdvice, because its route does no harm until a client from outside connects.
func defaultRouteAdvice(db state.View, ports []*model.Port) string {
	var names []string
	for _, p := range ports {
		if n := db.Network(p.NetworkID); n != nil && n.DefaultRoute && n.ServesDHCP() && !p.Addressless() {
			names = append(names, model.Shown(p.Origin.Part))
		}
	}
	if len(names) < 2 {
		return ""
	}
	slices.Sort(names)
	return "the interfaces " + strings.Join(names, " and ") + " each get a default route, and the guest may use one that leads nowhere. " +
		"Set defaultRoute: false in all of their networks but one. If the guest chooses its routes itself, " +
		"give the VM's template the annotation " + team.IgnoreAnnotation + ": " + reasonSeveralDefaultRoutes
}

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
