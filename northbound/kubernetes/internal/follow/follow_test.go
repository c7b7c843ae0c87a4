package follow

import (
	"fmt"
	"slices"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/sourcetest"
	"kvnet/northbound/kubernetes/internal/team"
)

type name string

func (n name) Tenant() string { return string(n) }

func instance(name, app, node string) string {
	return fmt.Sprintf("{kind: VirtualMachineInstance, metadata: {namespace: blue, name: %s, labels: {app: %s}}, status: {nodeName: %s}}", name, app, node)
}

func TestAChangeQueuesExactlyItsReaders(t *testing.T) {
	c := sourcetest.New(t, instance("a", "web", "w1"))
	var queued []name
	tracker := New(&c.Inputs, Config[name]{
		OfObject: func(source.Snapshot, *source.Object) []name { return nil },
		Queue:    func(n name) { queued = append(queued, n) },
	})
	defer tracker.Close()
	isWeb := func(l team.Labels) bool { return l.Pod["app"] == "web" }
	readers := map[name]func(source.Input){
		"index":    func(in source.Input) { in.By(source.Instances, source.ByNode, "w2") },
		"input":    func(in source.Input) { in.DB.ReadInput(model.Ref{Key: "x"}) },
		"listing":  func(in source.Input) { in.Listed(source.Nodes) },
		"missing":  func(in source.Input) { in.VM("blue/b") },
		"object":   func(in source.Input) { in.VM("blue/a") },
		"selector": func(in source.Input) { in.Translator().Cluster.VMs("blue", isWeb) },
		"store":    func(in source.Input) { in.DB.Network("n") },
		"version":  func(in source.Input) { in.ReadVersion(in.VM("blue/a")) },
	}
	for i, step := range []struct {
		change func()
		want   string
	}{
		{func() { c.Apply(instance("a", "web", "w1")) }, "[version]"},
		{func() { c.Apply(instance("a", "web", "w2")) }, "[index object version]"},
		{func() { c.Apply(instance("b", "db", "w1")) }, "[missing]"},
		{func() { c.Apply(instance("c", "web", "w1")) }, "[selector]"},
		{func() { c.Apply(instance("c", "db", "w1")) }, "[selector]"},
		{func() { c.Cache.SetListed(source.Nodes, false) }, "[listing]"},
		{func() { c.Store(&model.Network{ID: "n"}) }, "[store]"},
		{func() { c.Store(&model.Network{ID: "n", ExternalIPv4: true}) }, "[store]"}, // which no rule reads
		{func() { tracker.Touch(model.Ref{Key: "x"}) }, "[input]"},
	} {
		for n, read := range readers {
			tracker.RunLatest(n, func(in source.Input) bool {
				read(in)
				return true
			})
		}
		queued = nil
		step.change()
		tracker.Advance()
		slices.Sort(queued)
		if fmt.Sprint(queued) != step.want {
			t.Errorf("step %d queues %v, want %s", i, queued, step.want)
		}
	}
}

func TestASubjectIsFollowedWhileItExists(t *testing.T) {
	c := sourcetest.New(t)
	c.Store(&model.Network{ID: "orphan"})
	var queued []name
	tracker := New(&c.Inputs, Config[name]{
		OfObject: func(_ source.Snapshot, o *source.Object) []name { return []name{name(o.Path())} },
		OfStored: func(o model.Object) []name { return []name{name(o.Key())} },
		Queue:    func(n name) { queued = append(queued, n) },
	})
	defer tracker.Close()
	expect := func(want string, followed int) {
		t.Helper()
		queued = nil
		tracker.Advance()
		for _, n := range queued {
			tracker.Run(n, func(in source.Input) bool { return in.VM(string(n)) != nil })
		}
		if fmt.Sprint(queued) != want || tracker.Len() != followed {
			t.Errorf("%v are queued and %d followed, want %s and %d", queued, tracker.Len(), want, followed)
		}
	}
	expect("[orphan]", 0)
	for range 2 {
		o := c.Apply(instance("a", "web", "w1"))
		expect("[blue/a]", 1)
		c.Cache.Delete(o)
		expect("[blue/a]", 0)
	}
}
