package kubevirt

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"time"
)

func now() string { return time.Now().UTC().Format(time.RFC3339) }

// migrationState returns an action that patches status.migrationState.
func (v *VM) migrationState(state Object) action { return v.set(Object{"migrationState": state}) }

// stamp returns an action that sets a field of status.migrationState to the time.
func (v *VM) stamp(field string) action {
	return func(ctx context.Context) error { return v.migrationState(Object{field: now()})(ctx) }
}

func (v *VM) removeTargetLabel(ctx context.Context) error {
	return v.write(ctx, Object{targetLabel: nil}, nil)
}

// Migrate moves the running VM to a node: PodCreated, PodScheduled, PodUnscheduled, PodListed, Plugged, TargetNamed,
// MigrationStarted, GuestMoved, TargetReady, NodeChanged, Completed, NotReady, Ready, TargetLabelRemoved, SourceEnded.
func (v *VM) Migrate(node string) *Sequence { return v.sequence(v.migration(node)) }

func (v *VM) migration(node string) []step {
	return slices.Concat(v.move(node, true), []step{
		{NotReady, v.set(Object{"conditions": notReady("ReadinessGatesNotReady")})},
		{Ready, v.set(Object{"conditions": ready})},
		{TargetLabelRemoved, v.removeTargetLabel},
		{SourceEnded, v.sim.end(v.pod)},
	})
}

// MigrateEndingSourceFirst is Migrate in the order that KubeVirt 1.9 often has on busy nodes. After TargetReady come
// SourceNotReady, SourceEnded, NodeChanged, Completed, NotReady, Ready, TargetLabelRemoved.
func (v *VM) MigrateEndingSourceFirst(node string) *Sequence {
	steps := slices.DeleteFunc(v.migration(node), func(s step) bool { return s.name == SourceEnded })
	i := slices.IndexFunc(steps, func(s step) bool { return s.name == NodeChanged })
	return v.sequence(steps[:i], []step{
		{SourceNotReady, v.set(Object{"conditions": notReady("ContainersNotReady")})},
		{SourceEnded, v.sim.end(v.pod)},
	}, steps[i:])
}

// MigrateLosingDomain is Migrate as KubeVirt 1.9 sometimes reports it: the interfaces seem to be only in the pod from
// DomainUnreported, which follows TargetReady, until DomainReported at the end.
func (v *VM) MigrateLosingDomain(node string) *Sequence {
	steps := v.migration(node)
	i := slices.IndexFunc(steps, func(s step) bool { return s.name == NodeChanged })
	unreported := func(ctx context.Context) error {
		return v.write(ctx, nil, Object{"interfaces": interfaces(v.pod, nil)})
	}
	return v.sequence(steps[:i], []step{{DomainUnreported, unreported}}, steps[i:], []step{{DomainReported, v.running}})
}

// move returns the steps of a migration through Completed. Without reportsReady it has no step TargetReady, and that
// timestamp comes with NodeChanged.
func (v *VM) move(node string, reportsReady bool) []step {
	source, target := v.pod, &Pod{Node: node, migration: rand.Text()}
	v.target = target
	steps := slices.Concat(v.launch(target), []step{
		{PodUnscheduled, v.list(target, "", nil)},
		{PodListed, v.list(target, node, nil)},
		{Plugged, v.sim.plug(target)},
		{TargetNamed, func(ctx context.Context) error {
			state := Object{"migrationUid": target.migration, "sourceNode": source.Node, "sourcePod": source.Name, "targetNode": node, "targetPod": target.Name}
			return v.write(ctx, Object{targetLabel: node}, Object{"migrationState": replacing(state)})
		}},
		{MigrationStarted, v.stamp("startTimestamp")},
		{GuestMoved, func(ctx context.Context) error { return v.runGuest(ctx, target) }},
	})
	if reportsReady {
		steps = append(steps, step{TargetReady, v.stamp("targetNodeDomainReadyTimestamp")})
	}
	return append(steps,
		step{NodeChanged, all(func(ctx context.Context) error {
			state := Object{"endTimestamp": now()}
			if !reportsReady {
				state["targetNodeDomainReadyTimestamp"] = now()
			}
			return v.write(ctx, Object{nodeLabel: node}, Object{"nodeName": node, "migrationState": state})
		}, func(ctx context.Context) error {
			return v.sim.API.Patch(ctx, target.ref(), Object{"metadata": Object{"annotations": Object{"kubevirt.io/migration-target-ready-timestamp": now()}}})
		}, v.sim.activate(target))},
		step{Completed, v.migrationState(Object{"completed": true})})
}

// Cancel replaces the rest of a migration within a namespace, after TargetNamed and before GuestMoved: AbortRequested,
// Aborting, Failed, TargetLabelRemoved, TargetEnded.
func (v *VM) Cancel() *Sequence {
	return v.sequence([]step{
		{AbortRequested, v.migrationState(Object{"abortRequested": true})},
		{Aborting, v.migrationState(Object{"abortStatus": "Aborting"})},
		{Failed, v.migrationState(Object{"endTimestamp": now(), "failed": true, "abortStatus": "Succeeded", "failureReason": "Live migration aborted "})},
		{TargetLabelRemoved, v.removeTargetLabel},
		{TargetEnded, v.sim.end(v.target)},
	})
}

// MigrateTo moves the running VM to a stopped one, usually in another namespace: InstanceCreated, WaitingForSync,
// Synchronized, PodCreated, PodScheduled, PodUnscheduled, PodListed, Plugged, Scheduled, TargetNamed, MigrationStarted,
// GuestMoved, TargetReady, MigrationEnded, Completed, TargetLabelRemoved, Running, Ready, and for the source NotReady,
// SourceEnded, Succeeded, InstanceDeleted. A step that both instances show writes them in the recorded order.
func (v *VM) MigrateTo(r *VM, node string) *Sequence {
	source, target := v.pod, &Pod{Node: node, migration: rand.Text()}
	v.target = target
	sourceID := Object{"virtualMachineInstanceUID": v.uid}
	from := Object{"sourceNode": source.Node, "sourcePod": source.Name, "sourceState": Object{"node": source.Node}}
	return v.sequence([]step{
		{InstanceCreated, r.createInstance},
		{WaitingForSync, r.set(Object{"phase": "WaitingForSync", "conditions": notReady("PodNotExists")})},
		{Synchronized, all(
			r.migrationState(Object{"targetState": Object{}}),
			v.migrationState(replacing(Object{"sourceState": sourceID, "targetState": Object{}})),
			r.migrationState(Object{"sourceState": sourceID}),
			v.migrationState(with(from, "migrationUid", rand.Text())),
			r.migrationState(from))},
	}, r.launch(target), []step{
		{PodUnscheduled, r.list(target, "", Object{"phase": "Scheduling", "conditions": notReady("GuestNotRunning")})},
		{PodListed, r.list(target, node, nil)},
		{Plugged, r.sim.plug(target)},
		{Scheduled, r.scheduled(target)},
		{TargetNamed, func(ctx context.Context) error {
			to := Object{"targetNode": node, "targetPod": target.Name, "targetState": Object{
				"node": node, "virtualMachineInstanceUID": r.uid, "domainNamespace": r.Namespace, "domainName": r.Name,
			}}
			if err := r.write(ctx, Object{targetLabel: node}, Object{"migrationState": with(to, "migrationUid", target.migration)}); err != nil {
				return err
			}
			return v.migrationState(to)(ctx)
		}},
		{MigrationStarted, all(v.stamp("startTimestamp"), r.stamp("startTimestamp"))},
		{GuestMoved, func(ctx context.Context) error {
			r.Guest, r.nics, v.Guest = v.Guest, v.nics, nil
			return r.runGuest(ctx, target)
		}},
		{TargetReady, func(ctx context.Context) error {
			state := Object{"targetNodeDomainReadyTimestamp": now(), "targetState": Object{"domainReadyTimestamp": now()}}
			return all(r.migrationState(state), v.migrationState(state))(ctx)
		}},
		{MigrationEnded, all(r.stamp("endTimestamp"), v.stamp("endTimestamp"))},
		{Completed, all(r.migrationState(Object{"completed": true}), v.migrationState(Object{"completed": true}))},
		{TargetLabelRemoved, r.removeTargetLabel},
		{Running, r.running},
		{Ready, r.set(Object{"conditions": ready})},
		{NotReady, v.set(Object{"conditions": notReady("ContainersNotReady")})},
		{SourceEnded, all(v.set(Object{"conditions": notReady("PodTerminating")}), v.deletePods)},
		{Succeeded, v.set(Object{"phase": "Succeeded"})},
		{InstanceDeleted, all(v.deleteInstance, v.releaseInstance)},
	})
}

// with returns a copy of an object that has one more field.
func with(o Object, key string, value any) Object {
	o = maps.Clone(o)
	o[key] = value
	return o
}

// replacing makes a patch of migrationState remove what an earlier migration has left.
func replacing(state Object) Object {
	patch := Object{}
	for _, field := range []string{
		"migrationUid", "sourceNode", "sourcePod", "sourceState", "targetNode", "targetPod", "targetState", "startTimestamp",
		"targetNodeDomainReadyTimestamp", "endTimestamp", "completed", "failed", "failureReason", "abortRequested", "abortStatus",
	} {
		patch[field] = state[field]
	}
	return patch
}
