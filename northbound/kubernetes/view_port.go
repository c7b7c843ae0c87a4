package kubernetes

import (
	"cmp"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/validate/content"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// These have the name of a Port's VM or pod, if that is short enough for a label.
const (
	vmLabel  = "kvnet.io/vm"
	podLabel = "kvnet.io/pod"
)

// portViews returns the writes for the Ports of the VM, the pod and the Service with a namespace/name.
func portViews(in source.Input, key string, connections *connectionViews) (writes []viewWrite, exists bool) {
	wanted := map[string]*view{} // by path
	for _, o := range in.By(source.PortViews, source.BySource, key) {
		exists = true
		if !source.ShowsPod(o) || in.Listed(source.Pods) {
			wanted[o.Path()] = nil
		}
	}
	for _, vm := range []*source.Object{in.PodNamed(key), in.VM(key)} { // the VM gets a name that both need
		if vm == nil {
			continue
		}
		exists = true
		for _, p := range in.PortsOf(vm) {
			if name := source.PortViewName(vm.Name, p.Origin.Part); name != "" {
				wanted[vm.Namespace+"/"+name] = vmPortView(in, vm, p, connections.shown(in, vm, p))
			}
		}
	}
	if service := in.At(source.TeamKinds[team.KindService], key); source.TeamObject(service) != nil {
		exists = true
		if status, ok := team.ServicePortStatus(in.DB.View, service.Spec); ok {
			wanted[key] = &view{owner: service, status: status}
		}
	}
	if !in.Listed(source.PortViews) {
		return nil, exists
	}
	for _, path := range slices.Sorted(maps.Keys(wanted)) {
		writes = append(writes, updateView(in, source.PortViews, path, wanted[path])...)
	}
	return writes, exists
}

func vmPortView(in source.Input, owner *source.Object, p *model.Port, connections []team.Connection) *view {
	db := in.DB.View
	machine, port := cmp.Or(owner.VM, &source.VM{}), *p
	port.Origin.Namespace = owner.Namespace // an earlier release stored none
	status := team.VMPort(db, &port)
	status.Connections = connections
	if _, hasStatus := team.RefOf(team.Key{Kind: model.KindNetwork, ID: p.NetworkID}); !hasStatus {
		status.ConntrackZone = handlers.ZoneOf(db, p.NetworkID)
	}
	var iface source.Interface
	if i := slices.IndexFunc(machine.Interfaces, func(i source.Interface) bool { return i.Name == p.Origin.Part }); i >= 0 {
		iface = machine.Interfaces[i]
	}
	if p.Addressless() {
		status.GuestAddresses = iface.Reported
	}
	switch {
	case owner.IsStopped():
		status.State = team.PortStopped
	case machine.Phase != source.PhaseRunning:
		status.State = team.PortStarting
	case owner.IsPod() && in.LacksInterface(owner, p.Origin.Part):
		// This precedes SwitchDown, because only the Port remembers it while the switch is down.
		status.State = team.PortUnbound
	case diagnosis.SwitchDown(db, machine.Node):
		status.State = team.PortSwitchDown
	case !iface.MAC.IsZero() && iface.MAC != p.MAC:
		status.State = team.PortUnbound
	case machine.Migrating:
		status.State = team.PortMigrating
	case iface.Down:
		status.State = team.PortLinkDown
	default:
		status.State = team.PortRunning
	}
	if status.State != team.PortStopped {
		status.Node = machine.Node
	}
	w := &view{owner: owner, status: status}
	label := vmLabel
	if owner.IsPod() {
		label = podLabel
	}
	if len(content.IsLabelValue(owner.Name)) == 0 {
		w.labels = map[string]string{label: owner.Name}
	}
	return w
}
