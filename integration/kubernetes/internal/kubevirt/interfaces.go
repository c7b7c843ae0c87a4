package kubevirt

import (
	"context"
	"fmt"
	"slices"
)

// edit changes the lists of interfaces and networks of a spec.
type edit func(interfaces, networks []Object) (newInterfaces, newNetworks []Object)

// editSpec applies an edit to the spec at a path of an object.
func (v *VM) editSpec(r Ref, change edit, path ...string) action {
	return func(ctx context.Context) error {
		o, err := v.sim.API.Get(ctx, r)
		if err != nil {
			return err
		}
		var s struct {
			Domain struct {
				Devices struct{ Interfaces []Object }
			}
			Networks []Object
		}
		if err := decode(child(o, path...), &s); err != nil {
			return fmt.Errorf("read the spec: %w", err)
		}
		interfaces, networks := change(s.Domain.Devices.Interfaces, s.Networks)
		patch := Object{"domain": Object{"devices": Object{"interfaces": interfaces}}, "networks": networks}
		for _, key := range slices.Backward(path) {
			patch = Object{key: patch}
		}
		return v.sim.API.Patch(ctx, r, patch)
	}
}

func (v *VM) editTemplate(change edit) action {
	return v.editSpec(v.ref(Machines), change, "spec", "template", "spec")
}

func (v *VM) editInstance(change edit) action { return v.editSpec(v.ref(Instances), change, "spec") }

// change returns the steps in which a user edits the template, and KubeVirt copies that to the instance.
func (v *VM) change(e edit) []step {
	return []step{{TemplateChanged, v.editTemplate(e)}, {SpecChanged, v.editInstance(e)}}
}

func named(name string) func(Object) bool { return func(o Object) bool { return o["name"] == name } }

func setField(list []Object, name, key string, value any) []Object {
	if i := slices.IndexFunc(list, named(name)); i >= 0 {
		list[i][key] = value
	}
	return list
}

func setState(name, state string) edit {
	return func(interfaces, networks []Object) ([]Object, []Object) {
		return setField(interfaces, name, "state", state), networks
	}
}

// changeNIC returns an action that changes the guest's NICs and reports them. It fails unless the pod has the interface.
func (v *VM) changeNIC(name string, change func()) action {
	return func(ctx context.Context) error {
		if v.pod.attachment(name).name == "" {
			return fmt.Errorf("there is no interface %q", name)
		}
		change()
		if err := v.runGuest(ctx, v.pod); err != nil {
			return err
		}
		return v.running(ctx)
	}
}

// SetLink sets the state of an interface to "up" or "down": TemplateChanged, SpecChanged, InterfaceChanged.
func (v *VM) SetLink(name, state string) *Sequence {
	return v.sequence(v.change(setState(name, state)), []step{
		{InterfaceChanged, v.changeNIC(name, func() { v.nics[indexOf(v.nics, name)].Down = state == "down" })},
	})
}

// ChangeNetwork changes the networkName of an interface, as KubeVirt 1.8 allows: TemplateChanged, SpecChanged, and the
// steps of Migrate.
func (v *VM) ChangeNetwork(name, networkName, node string) *Sequence {
	return v.sequence(v.change(func(interfaces, networks []Object) ([]Object, []Object) {
		return interfaces, setField(networks, name, "multus", Object{"networkName": networkName})
	}), v.migration(node))
}

// Hotplug adds an interface, for which KubeVirt migrates the VM. mac may be empty. The steps are TemplateChanged,
// SpecChanged, those of Migrate through Completed, TargetLabelRemoved, NotReady (the status has the interface without a
// MAC), Ready, InterfaceChanged, SourceEnded.
func (v *VM) Hotplug(name, networkName, mac, node string) *Sequence {
	added := Object{"name": name, "bridge": Object{}}
	if mac != "" {
		added["macAddress"] = mac
	}
	return v.sequence(v.change(func(interfaces, networks []Object) ([]Object, []Object) {
		return append(interfaces, added), append(networks, Object{"name": name, "multus": Object{"networkName": networkName}})
	}), v.move(node, true), v.settle(), []step{
		{InterfaceChanged, v.changeNIC(name, func() { v.addNIC(v.pod.attachment(name)) })},
		{SourceEnded, v.sim.end(v.pod)},
	})
}

// Unplug removes an interface, after which KubeVirt migrates the VM. The steps are TemplateChanged, SpecChanged,
// InterfaceChanged (the MAC goes), those of Migrate through Completed without TargetReady, TargetLabelRemoved, NotReady,
// Ready, StatusRemoved, SpecRemoved, TemplateRemoved, SourceEnded.
func (v *VM) Unplug(name, node string) *Sequence {
	remove := func(interfaces, networks []Object) ([]Object, []Object) {
		return slices.DeleteFunc(interfaces, named(name)), slices.DeleteFunc(networks, named(name))
	}
	return v.sequence(v.change(setState(name, "absent")), []step{
		{InterfaceChanged, v.changeNIC(name, func() { v.nics = slices.DeleteFunc(v.nics, func(n NIC) bool { return n.Name == name }) })},
	}, v.move(node, false), v.settle(Object{"name": name, "podInterfaceName": v.pod.attachment(name).Interface}), []step{
		{StatusRemoved, v.running},
		{SpecRemoved, v.editInstance(remove)},
		{TemplateRemoved, v.editTemplate(remove)},
		{SourceEnded, v.sim.end(v.pod)},
	})
}

// settle returns the steps after a migration to a pod with other interfaces. stale are entries that the status keeps.
func (v *VM) settle(stale ...Object) []step {
	return []step{
		{TargetLabelRemoved, v.removeTargetLabel},
		{NotReady, func(ctx context.Context) error {
			return v.write(ctx, nil, Object{"conditions": notReady("ReadinessGatesNotReady"), "interfaces": append(interfaces(v.pod, v.nics), stale...)})
		}},
		{Ready, v.set(Object{"conditions": ready})},
	}
}
