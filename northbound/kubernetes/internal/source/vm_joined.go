package source

import (
	"cmp"
	"slices"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

// joinedVMs has each VM as kvnet sees it. The cache derives them from VirtualMachines, instances and pods.
var joinedVMs = &Kind{Name: "VM"}

// join returns a VirtualMachine with what its instance says, or whichever of the two exists.
func join(machine, instance *Object) *Object {
	if machine == nil || instance == nil || machine.Err != nil {
		return cmp.Or(machine, instance)
	}
	whole := *machine
	if instance.Err != nil {
		whole.Err = instance.Err
		return &whole
	}
	vm := *instance.VM
	vm.Annotations = machine.VM.Annotations // which are the later ones
	vm.followTemplate(machine.VM)
	vm.Running = true
	vm.Started = instance.VM.Addresses
	whole.VM = &vm
	return &whole
}

// VM returns the VirtualMachine with a namespace/name and what its instance says, or else the instance, or nil.
// For a PodPath it returns the pod.
func (s Snapshot) VM(path string) *Object { return s.At(joinedVMs, path) }

// VMOf returns the VM that a port came from, or nil.
func (s Snapshot) VMOf(p *model.Port) *Object {
	if p.IsPod() {
		return s.ByUID(Pods, p.Origin.UID)
	}
	if o := s.ByUID(Machines, p.Origin.UID); o != nil {
		return s.VM(o.Path())
	}
	return s.ByUID(Instances, p.Origin.UID)
}

// HasVM reports whether the VM of an origin exists.
func (s Snapshot) HasVM(o model.Origin) bool {
	if o.Kind == model.OriginPod {
		return s.ByUID(Pods, o.UID) != nil
	}
	return s.ByUID(Machines, o.UID) != nil || s.ByUID(Instances, o.UID) != nil
}

// VMsBy returns the VMs that an index has under a value, the oldest first. A VirtualMachine is found by its template.
func (s Snapshot) VMsBy(i Index, value string) (out []*Object) {
	for _, o := range slices.Concat(s.By(Machines, i, value), s.By(Instances, i, value)) {
		if vm := s.VM(o.Path()); vm.Kind == o.Kind {
			out = append(out, vm)
		}
	}
	slices.SortFunc(out, CompareAge)
	return out
}

// SelectVMs returns the VMs and pods of a namespace that a selector selects, the oldest first.
func (s Snapshot) SelectVMs(namespace string, selects func(team.Labels) bool) []*Object {
	return s.selectVMs(namespace, selects, nil)
}

func (s Snapshot) selectVMs(namespace string, selects func(team.Labels) bool, ignores func(old, next *Object) bool) []*Object {
	out := s.where(joinedVMs, namespace, func(o *Object) bool { return o.VM != nil && selects(o.VM.Labels) }, ignores)
	slices.SortStableFunc(out, func(a, b *Object) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
	return out
}

// IsStarted reports whether a result of Snapshot.VM has an instance.
func (o *Object) IsStarted() bool {
	return o.Kind == Instances || o.IsPod() || o.VM != nil && o.VM.Running
}

// IsStopped is also true if that instance has ended.
func (o *Object) IsStopped() bool {
	return !o.IsStarted() || o.VM != nil && (o.VM.Phase == PhaseSucceeded || o.VM.Phase == PhaseFailed)
}

// InterfacesOutside names a VM's interfaces in the pod network, and those with a definition that is not inside.
func (s Snapshot) InterfacesOutside(v *VM, inside func(definition *Object) bool) (names []string) {
	if v.Pod != nil {
		return nil // every pod has such an interface, so none is worth a warning
	}
	names = slices.Clone(v.PodInterfaces)
	for _, i := range v.Interfaces {
		if definition := s.At(NetworkDefinitions, i.Definition()); definition != nil && !inside(definition) {
			names = append(names, i.Name)
		}
	}
	names = names[:min(len(names), model.MaxForeignInterfaces)]
	for i, name := range names {
		names[i] = model.Shown(name)
	}
	return names
}

// ReceiverOf returns the instance that a VM, which may be nil, migrates or has migrated to, or nil. Only the
// source's own status counts: a receiver must not be able to claim a port.
func (s Snapshot) ReceiverOf(sender *Object) *Object {
	if sender == nil || sender.VM == nil || sender.VM.Handover.Target == "" {
		return nil
	}
	receiver := s.ByUID(Instances, sender.VM.Handover.Target)
	if receiver == nil || receiver.VM == nil || receiver.Path() == sender.Path() {
		return nil
	}
	return receiver
}
