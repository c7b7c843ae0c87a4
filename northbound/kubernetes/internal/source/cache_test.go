package source_test

import (
	"fmt"
	"slices"
	"testing"

	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/sourcetest"
)

func instanceOn(namespace, node string) string {
	return fmt.Sprintf("{kind: VirtualMachineInstance, metadata: {namespace: %s, name: vm}, status: {nodeName: %s}}", namespace, node)
}

func TestASnapshotKeepsItsObjectsAndIndexes(t *testing.T) {
	c := sourcetest.New(t, instanceOn("blue", "w1"), instanceOn("blue-2", "w10"))
	before := c.Cache.Snapshot()
	moved := c.Apply(instanceOn("blue", "w2"))
	after := c.Cache.Snapshot()
	c.Cache.Delete(moved)
	for want, s := range map[string]source.Snapshot{"1 1 0": before, "1 0 1": after, "0 0 0": c.Cache.Snapshot()} {
		got := fmt.Sprint(len(s.In(source.Instances, "blue")), len(s.By(source.Instances, source.ByNode, "w1")), len(s.By(source.Instances, source.ByNode, "w2")))
		if got != want {
			t.Errorf("in blue, on w1 and on w2: %s, want %s", got, want)
		}
	}
}

func TestAVMHasItsTemplatesAnnotationsAndItsInstancesPlace(t *testing.T) {
	c := sourcetest.New(t, `{kind: VirtualMachine, metadata: {namespace: blue, name: vm}, spec: {template: {metadata: {annotations: {securityGroups: '["a"]'}}}}}`)
	instance := c.Apply(instanceOn("blue", "w1"))
	if o := c.Latest().VM("blue/vm"); o.Kind != source.Machines || o.VM.Node != "w1" || len(o.VM.Groups) != 1 || !o.IsStarted() {
		t.Errorf("%s: %+v", o, o.VM)
	}
	c.Cache.Delete(instance)
	if c.Latest().VM("blue/vm").IsStarted() {
		t.Error("it runs without an instance")
	}
}

func TestASubscriptionMergesTheChangesOfAnObject(t *testing.T) {
	const namespace = "{kind: Namespace, metadata: {name: %s}}"
	c := sourcetest.New(t, fmt.Sprintf(namespace, "blue"))
	s := c.Cache.Subscribe()
	defer s.Close()
	last := c.Apply(fmt.Sprintf(namespace, "blue"))
	c.Cache.Delete(c.Apply(fmt.Sprintf(namespace, "red")))
	if _, changes := s.Take(); !slices.Equal(changes, []source.Change{{Kind: source.Namespaces, New: last}}) {
		t.Errorf("changes: %v", changes)
	}
}

func TestAListReplacesAllObjectsOfItsKind(t *testing.T) {
	c := sourcetest.New(t, instanceOn("blue", "w1"), instanceOn("red", "w1"))
	before := c.Cache.Snapshot()
	c.Cache.PutList(source.Instances, sourcetest.New(t, instanceOn("blue", "w2"), instanceOn("green", "w2")).Latest().All(source.Instances))
	for want, s := range map[string]source.Snapshot{"2 0 true": before, "0 2 false": c.Cache.Snapshot()} {
		if got := fmt.Sprint(len(s.VMsBy(source.ByNode, "w1")), len(s.VMsBy(source.ByNode, "w2")), s.VM("red/vm") != nil); got != want {
			t.Errorf("on w1, on w2, and whether red has a VM: %s, want %s", got, want)
		}
	}
}
