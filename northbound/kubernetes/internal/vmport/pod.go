package vmport

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// The plugin configures the interface of a pod once. So its annotation counts only while an ADD waits, and afterwards
// the port must have what the interface has. This file turns either into the request of a VM.

// podInterface is what is known of one interface of a pod.
type podInterface struct {
	// link is its newest switch port, or nil.
	link *model.Interface
	// stored is its port, or nil.
	stored *model.Port
	// has is what it was configured with. It is zero if that is unknown.
	has model.IPRequest
	// routes are for the ADD that waits, if there is one.
	routes []netip.Prefix
}

// isWaiting reports whether an ADD waits for the interface, which may be nil.
func (i *podInterface) isWaiting() bool {
	return i != nil && i.link != nil && i.link.IPRequest.State == model.IPPending
}

// isConfigured reports whether the interface, which may be nil, can take no other address.
func (i *podInterface) isConfigured() bool { return i != nil && !i.isWaiting() }

// podInterfaces returns them by name. Of the Ports, the store and OVSDB, each overrules the former.
func (p *planner) podInterfaces(pod *source.Object) map[string]podInterface {
	all := map[string]podInterface{}
	if p.task.Restore {
		for _, view := range p.in.By(source.PortViews, source.BySource, pod.Origin().Path()) {
			if shown := p.in.ShownPort(pod, view.Name); shown.Interface != "" {
				network := p.in.Translator().NetworkOf(pod.Namespace, shown)
				all[shown.Interface] = podInterface{has: model.IPRequest{NetworkID: network, MAC: shown.MAC, IP: shown.Address()}}
			}
		}
	}
	for _, port := range p.in.PortsOf(pod) {
		all[port.Origin.Part] = podInterface{stored: port, has: model.IPRequest{NetworkID: port.NetworkID, MAC: port.MAC, IP: port.IP}}
	}
	for link := range p.in.DB.InterfacesByPod(string(pod.UID)) {
		_, name, _ := strings.Cut(link.ID, "/")
		i := all[name]
		// An ADD that asks removes the earlier switch ports. So beside a granted one, any other is newer.
		if link.Hostname != pod.VM.Node || i.link != nil && i.link.IPRequest.State != model.IPGranted {
			continue
		}
		i.link = link
		switch link.IPRequest.State {
		case model.IPGranted:
			i.has = link.IPRequest
		case model.IPNotRequested, model.IPIgnored:
			i.has = model.IPRequest{} // the plugin has not isolated it, so it must not inherit the port
		case model.IPPending, model.IPRefused:
		}
		all[name] = i
	}
	return all
}

// matchPod returns the requests of a pod, and the stored ports that are not left over.
func (p *planner) matchPod(pod *source.Object) (requests []*request, kept []*model.Port) {
	interfaces := p.podInterfaces(pod)
	for _, name := range slices.Sorted(maps.Keys(interfaces)) {
		i := interfaces[name]
		r := &request{in: p.in, claims: p.claims, vm: pod, Name: name, old: i.stored, pod: &i}
		var err error
		switch {
		case i.isWaiting():
			err = r.askForEntry()
		case i.has.NetworkID == "":
			continue
		default:
			err = r.askForConfigured()
		}
		if err == nil || errors.Is(err, source.ErrUnsynced) || r.current() != nil && !errors.Is(err, errDenied) {
			kept = append(kept, r.old)
		}
		if err == nil {
			requests = append(requests, r)
		} else {
			p.conclude(r, err)
		}
	}
	if !p.task.Restore {
		p.warnPod(pod, requests)
	}
	return requests, kept
}

// askForEntry makes the request one for what the pod's annotation says.
func (r *request) askForEntry() error {
	entry, ok := r.vm.VM.Pod.Entries[r.Name]
	if !ok {
		return fmt.Errorf("none of the first %d entries of the annotation is for it, or a value has the wrong type, such as ips that is no list", source.MaxInterfaces)
	}
	if err := r.attachPod(entry.Namespace, entry.Network, entry.MAC, entry.IP); err != nil {
		return err
	}
	if r.old == nil && len(r.in.PortsOf(r.vm)) >= source.MaxPodPorts {
		return fmt.Errorf("a pod can have at most %d interfaces in kvnet's networks", source.MaxPodPorts)
	}
	if r.vm.VM.Pod.StaticRoutes && !r.in.Listed(source.Nodes) {
		return source.ErrUnsynced
	}
	r.pod.routes = r.podRoutes()
	return cmp.Or(entry.Err, r.checkClusterIPs())
}

// askForConfigured makes the request one for what the interface has.
func (r *request) askForConfigured() error {
	has := r.pod.has
	ref, _ := team.RefOf(team.Key{Kind: model.KindNetwork, ID: has.NetworkID})
	namespace := cmp.Or(ref.Namespace, r.vm.Namespace)
	if entry := r.vm.VM.Pod.Entries[r.Name]; r.pod.link == nil && (entry.Namespace != namespace || entry.Network != ref.Name) {
		if host := r.in.DB.Host(r.vm.VM.Node); host != nil && host.Managed {
			return errForeign // the interface is gone, and no ADD will ask for this port again
		}
	}
	err := r.attachPod(namespace, ref.Name, has.MAC, has.IP)
	if errors.Is(err, errForeign) || err == nil && r.attachment.network != has.NetworkID {
		return source.Transient(fmt.Errorf("%w: %s is gone, or its name stands for another network now", errDenied, ref))
	}
	return err
}

// attachPod resolves a definition. Only those that kvnet generates attach pods.
func (r *request) attachPod(namespace, network string, mac model.MAC, ip netip.Addr) error {
	r.Interface = r.vm.PodInterface(r.Name, namespace, network)
	r.MAC = mac
	if ip.IsValid() {
		r.asked.IP = ip.String()
	}
	a, isTeams, err := attachToTeams(r.in, r.vm, r.Interface)
	if !isTeams {
		return errForeign
	}
	a.confined = a.owner != r.vm.Namespace
	r.attachment = a
	return err
}

// checkPodAddresses refuses a port with which a pod cannot work, although a guest could.
func (r *request) checkPodAddresses(next *model.Port) error {
	if r.pod == nil {
		return nil
	}
	n := r.in.DB.Network(next.NetworkID)
	ip6 := n.Addressing6().OfPort(next)
	asked6 := r.vm.VM.Pod.Entries[r.Name].IP6
	switch {
	case next.IP.IsValid() && !decide.Usable(n, next.IP):
		return fmt.Errorf("its address %s is not a host address of network %s (%s), or is its gateway", next.IP, n.ID, n.Prefix())
	case r.pod.isWaiting() && asked6.IsValid() && (asked6 != ip6 || next.AwaitsIP() && n.Addressing6().Mode == model.ModeDHCPv6):
		return fmt.Errorf("ips: %s cannot be requested, because the IPv6 address follows from the IPv4 address or the MAC", asked6)
	case r.pod.isWaiting():
	case next.AwaitsIP():
		return fmt.Errorf("it needs another address in network %s", n.ID)
	case r.pod.has.State == model.IPGranted && r.pod.has.IP6 != ip6:
		r.warn(diagnosis.NeedsRestart, "the IPv6 addresses of network %s have changed since the pod started: recreate the pod", n.ID)
	}
	return nil
}
