package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/team"
)

// vmLabel has the name of a Port's VM, if that is short enough for a label.
const vmLabel = "kvnet.io/vm"

// portViewName returns VM.INTERFACE, or "" if the VM's name leaves no room. The Port of a Service has the Service's
// name, which has no dot.
func portViewName(vm, iface string) string {
	if len(validation.IsDNS1123Label(iface)) > 0 {
		iface = hashedInterfaceName(iface)
	}
	if name := vm + "." + iface; len(name) <= validation.DNS1123SubdomainMaxLength {
		return name
	}
	return ""
}

// portViewSource returns namespace/name of the VM or Service that a Port is named after. It reads nothing that can be edited.
func portViewSource(o *object) string {
	if dot := strings.LastIndexByte(o.Name, '.'); dot >= 0 {
		return o.Namespace + "/" + o.Name[:dot]
	}
	return o.path()
}

// reconcilePorts writes the Ports of the VM and the Service with a namespace/name.
func (v *views) reconcilePorts(ctx context.Context, key string) error {
	services := teamKinds[team.KindService]
	if !v.teams.known(machines, instances, services) {
		return nil // kindListed queues it again
	}
	namespace, name, _ := strings.Cut(key, "/")
	db := v.db.Snapshot().View
	owner := v.vmAt(key)
	var ports []*model.Port
	if owner != nil {
		ports = v.portsOf(owner)
	}
	errs := []error{v.adviseOfRoutes(db, key, owner, ports)}
	if !v.objects[portViews].synced() {
		return errs[0]
	}
	wanted := map[string]*view{}
	for _, o := range v.objects[portViews].by(bySource, key) {
		wanted[o.Name] = nil
	}
	for _, p := range ports {
		if name := portViewName(owner.Name, p.Origin.Part); name != "" {
			wanted[name] = vmPortView(db, owner, p)
		}
	}
	if o := v.objects[services].at(key); teamObject(o) != nil {
		if status, ok := team.ServicePortStatus(db, o.spec); ok {
			wanted[name] = &view{owner: o, status: status}
		}
	}
	for name, want := range wanted {
		errs = append(errs, v.publish(ctx, portViews, namespace, name, want))
	}
	return errors.Join(errs...)
}

func vmPortView(db state.View, owner *object, p *model.Port) *view {
	machine, port := cmp.Or(owner.vm, &vm{}), *p
	port.Origin.Namespace = owner.Namespace // an earlier release stored none
	status := team.VMPort(db, &port)
	var iface vmInterface
	if i := slices.IndexFunc(machine.interfaces, func(i vmInterface) bool { return i.name == p.Origin.Part }); i >= 0 {
		iface = machine.interfaces[i]
	}
	if p.Addressless() {
		status.GuestAddresses = iface.reported
	}
	switch {
	case owner.isStopped():
		status.State = team.PortStopped
	case machine.phase != phaseRunning:
		status.State = team.PortStarting
	case !iface.mac.IsZero() && iface.mac != p.MAC:
		status.State = team.PortUnbound
	case machine.migrating:
		status.State = team.PortMigrating
	case iface.down:
		status.State = team.PortLinkDown
	default:
		status.State = team.PortRunning
	}
	if status.State != team.PortStopped {
		status.Node = machine.node
	}
	w := &view{owner: owner, status: status}
	if len(validation.IsValidLabelValue(owner.Name)) == 0 {
		w.labels = map[string]string{vmLabel: owner.Name}
	}
	return w
}

// addPortViews queues the VMs and Services whose Ports, or whose advice, a change in the store may alter.
func (v *views) addPortViews(c model.Change) {
	db := v.db.Snapshot().View
	switch c.Kind {
	case model.KindPort:
		for _, p := range model.Versions[*model.Port](c) {
			v.addViewOf(p)
		}
	case model.KindNetwork:
		old, next := model.OldNew[*model.Network](c)
		if old == nil || next == nil || old.Addressing6() != next.Addressing6() || old.DNSDomain != next.DNSDomain || old.DefaultRoute != next.DefaultRoute {
			v.addViewsIn(db, c.Key)
		}
	case model.KindLoadBalancer:
		v.addServiceView(c.Key)
		old, next := model.OldNew[*model.LoadBalancer](c)
		if next == nil {
			return
		}
		joined := next.Members
		if old != nil && old.NetworkID == next.NetworkID && old.VIP == next.VIP {
			_, joined = state.Changed(old.Members, next.Members)
		}
		v.addViewsAt(db, next.NetworkID, joined...)
	case model.KindFloatingIP:
		for _, f := range model.Versions[*model.FloatingIP](c) {
			v.addTargetViews(db, db.Router(f.RouterName), f.FixedIP)
		}
	case model.KindRouter:
		old, next := model.OldNew[*model.Router](c)
		if old != nil && next != nil && slices.Equal(old.Internal, next.Internal) && len(old.Routes) == len(next.Routes) {
			return
		}
		// The snapshot may no longer have the floating IPs that the router had, so all of its networks are queued.
		for _, r := range model.Versions[*model.Router](c) {
			for _, network := range r.Internal {
				v.addViewsIn(db, network)
			}
		}
	}
}

func (v *views) addViewsIn(db state.View, network string) {
	for p := range db.PortsByNetwork(network) {
		v.addViewOf(p)
	}
	for lb := range db.LoadBalancersByNetwork(network) {
		v.addServiceView(lb.Name)
	}
}

// addTargetViews queues what has an address behind a router, which may be nil.
func (v *views) addTargetViews(db state.View, r *model.Router, ip netip.Addr) {
	if r == nil || !ip.IsValid() {
		return
	}
	for _, network := range r.Internal {
		v.addViewsAt(db, network, ip)
	}
	for name := range db.LoadBalancersByVIP(ip) {
		if lb := db.LoadBalancer(name); slices.Contains(r.Internal, lb.NetworkID) {
			v.addServiceView(name)
			v.addViewsAt(db, lb.NetworkID, lb.Members...)
		}
	}
}

func (v *views) addViewsAt(db state.View, network string, addresses ...netip.Addr) {
	for _, ip := range addresses {
		if p := db.HolderOfAddress(network, ip); p != nil {
			v.addViewOf(p)
		}
	}
}

func (v *views) addViewOf(p *model.Port) {
	if p.Origin.Namespace != "" { // a port of an earlier release is about to get one
		v.add(subject{portViewKind, p.QualifiedVMName()}, subject{allocatedKind, p.QualifiedVMName()})
	}
}

func (v *views) addServiceView(loadBalancer string) {
	if ref, ok := team.RefOf(team.Key{Kind: model.KindLoadBalancer, ID: loadBalancer}); ok {
		v.add(subject{portViewKind, ref.ID()})
	}
}
