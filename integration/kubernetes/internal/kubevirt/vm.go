package kubevirt

import (
	"context"
	"errors"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/runtime/schema"
)

// VM is a VirtualMachine. It runs one Sequence at a time.
type VM struct {
	Namespace, Name string
	// Guest may be set before Start. Otherwise a network namespace acts as the guest.
	Guest Guest

	sim    *Simulator
	uid    string // of the instance
	pods   []*Pod // including the completed ones
	pod    *Pod   // runs the guest
	target *Pod   // of the last migration
	nics   []NIC
}

func (v *VM) ref(resource schema.GroupVersionResource) Ref { return Ref{resource, v.Namespace, v.Name} }

// UID returns the UID of the instance, or "" if there is none.
func (v *VM) UID() string { return v.uid }

// Pod returns the pod in which the guest runs, or nil.
func (v *VM) Pod() *Pod { return v.pod }

// Node returns the node on which the guest runs.
func (v *VM) Node() string { return v.pod.Node }

// write patches the instance. Either part may be nil.
func (v *VM) write(ctx context.Context, labels, status Object) error {
	patch := Object{}
	if labels != nil {
		patch["metadata"] = Object{"labels": labels}
	}
	if status != nil {
		patch["status"] = status
	}
	return v.sim.API.Patch(ctx, v.ref(Instances), patch)
}

// set returns an action that patches the instance's status with what is known now.
func (v *VM) set(status Object) action {
	return func(ctx context.Context) error { return v.write(ctx, nil, status) }
}

// list returns an action that puts a pod into activePods, along with other changes to the status.
func (v *VM) list(p *Pod, node string, others Object) action {
	return func(ctx context.Context) error {
		status := Object{"activePods": Object{p.UID: node}}
		maps.Copy(status, others)
		return v.write(ctx, nil, status)
	}
}

var ready = []Object{{"type": "Ready", "status": "True"}}

func notReady(reason string) []Object {
	return []Object{{"type": "Ready", "status": "False", "reason": reason}}
}

// SetReady sets the instance's Ready condition, as a readiness probe does.
func (v *VM) SetReady(ctx context.Context, is bool) error {
	if is {
		return v.write(ctx, nil, Object{"conditions": ready})
	}
	return v.write(ctx, nil, Object{"conditions": notReady("ContainersNotReady")})
}

// Start runs the VM on a node: InstanceCreated, PodCreated, PodScheduled, Scheduling, PodListed, Plugged, Scheduled,
// Running, Ready. The guest has not booted by then.
func (v *VM) Start(node string) *Sequence {
	p := &Pod{Node: node}
	return v.sequence([]step{{InstanceCreated, v.createInstance}}, v.launch(p), []step{
		{Scheduling, v.set(Object{"phase": "Scheduling", "conditions": notReady("GuestNotRunning")})},
		{PodListed, v.list(p, node, nil)},
		{Plugged, v.sim.plug(p)},
		{Scheduled, v.scheduled(p)},
		{Running, all(func(ctx context.Context) error {
			for _, a := range p.attachments {
				v.addNIC(a)
			}
			return v.runGuest(ctx, p)
		}, v.running)},
		{Ready, v.set(Object{"conditions": ready})},
	})
}

func (v *VM) createInstance(ctx context.Context) error {
	machine, err := v.sim.API.Get(ctx, v.ref(Machines))
	if err != nil {
		return err
	}
	template := child(machine, "spec", "template")
	if _, err := readSpec(child(template, "spec")); err != nil {
		return err
	}
	metadata := Object{"name": v.Name, "ownerReferences": ownedBy("VirtualMachine", v.Name, uidOf(machine))}
	for _, key := range []string{"labels", "annotations"} {
		if value := child(template, "metadata", key); value != nil {
			metadata[key] = value
		}
	}
	instance, err := v.sim.API.Create(ctx, v.ref(Instances), Object{
		"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance",
		"metadata": metadata, "spec": template["spec"], "status": Object{"phase": "Pending"},
	})
	if err == nil {
		v.uid = uidOf(instance)
	}
	return err
}

func (v *VM) scheduled(p *Pod) action {
	return all(func(ctx context.Context) error {
		return v.write(ctx, Object{nodeLabel: p.Node}, Object{"phase": "Scheduled", "nodeName": p.Node, "interfaces": interfaces(p, nil)})
	}, v.sim.activate(p))
}

func (v *VM) running(ctx context.Context) error {
	return v.write(ctx, nil, Object{"phase": "Running", "interfaces": interfaces(v.pod, v.nics)})
}

// interfaces returns status.interfaces for a pod whose guest has these NICs.
func interfaces(p *Pod, nics []NIC) (out []Object) {
	for _, a := range p.attachments {
		status := Object{"name": a.name, "podInterfaceName": a.Interface}
		if a.secondary() {
			status["infoSource"] = "multus-status"
		}
		if i := indexOf(nics, a.name); i >= 0 {
			maps.Copy(status, Object{"infoSource": "domain, multus-status", "mac": nics[i].MAC, "linkState": nics[i].linkState(), "queueCount": 1})
			if !a.secondary() {
				maps.Copy(status, Object{"infoSource": "domain", "ipAddress": p.ip, "ipAddresses": []string{p.ip}})
			}
		}
		out = append(out, status)
	}
	return out
}

// Stop ends the VM at any point of another Sequence: Deleting, NotReady, Succeeded, PodsDeleted, InstanceDeleted. The
// VirtualMachine stays. It is no error if the objects are already gone.
func (v *VM) Stop() *Sequence {
	if v.uid == "" {
		return v.sequence()
	}
	steps := []step{
		{Deleting, v.deleteInstance},
		{NotReady, v.set(Object{"conditions": notReady("PodTerminating")})},
		{Succeeded, all(v.stopGuest, v.set(Object{"phase": "Succeeded"}))},
		{PodsDeleted, v.deletePods},
		{InstanceDeleted, v.releaseInstance},
	}
	for i, s := range steps {
		steps[i].do = func(ctx context.Context) error { return ignoreNotFound(s.do(ctx)) }
	}
	return v.sequence(steps)
}

// deleteInstance adds KubeVirt's finalizer only now, because no controller would remove it when a test deletes a namespace.
func (v *VM) deleteInstance(ctx context.Context) error {
	if err := v.setFinalizers(ctx, "kubevirt.io/foregroundDeleteVirtualMachine"); err != nil {
		return err
	}
	return v.sim.API.Delete(ctx, v.ref(Instances))
}

func (v *VM) releaseInstance(ctx context.Context) error {
	v.uid, v.pod, v.target, v.nics = "", nil, nil, nil
	return v.setFinalizers(ctx)
}

func (v *VM) setFinalizers(ctx context.Context, names ...string) error {
	return v.sim.API.Patch(ctx, v.ref(Instances), Object{"metadata": Object{"finalizers": names}})
}

func (v *VM) deletePods(ctx context.Context) (err error) {
	for _, p := range v.pods {
		err = errors.Join(err, v.sim.end(p)(ctx), ignoreNotFound(v.sim.API.Delete(ctx, p.ref())))
	}
	v.pods = nil
	return err
}

// DeleteCompletedPods deletes the pods that migrations have left, and removes them from activePods.
func (v *VM) DeleteCompletedPods(ctx context.Context) error {
	removed := Object{}
	for _, p := range v.pods {
		if !p.ended {
			continue
		}
		if err := ignoreNotFound(v.sim.API.Delete(ctx, p.ref())); err != nil {
			return err
		}
		removed[p.UID] = nil
	}
	v.pods = slices.DeleteFunc(v.pods, func(p *Pod) bool { return p.ended })
	return v.write(ctx, nil, Object{"activePods": removed})
}
