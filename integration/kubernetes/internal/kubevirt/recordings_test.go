package kubevirt

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// fixture is a simulator without nodes.
type fixture struct {
	*testing.T
	api *memory
}

func newFixture(t *testing.T) fixture {
	f := fixture{t, &memory{objects: map[Ref]Object{}}}
	for _, r := range []Ref{{Definitions, "blue", "app"}, {Definitions, "blue", "db"}, {Definitions, "blue", "lan"}, {Definitions, "green", "lan"}} {
		f.api.objects[r] = Object{"spec": Object{"config": `{"type":"kvnet","mtu":1450}`}}
	}
	return f
}

func (f fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f fixture) run(s *Sequence) {
	f.Helper()
	f.must(s.Finish(f.Context()))
}

// vm creates a VirtualMachine. interfaces and networks are YAML.
func (f fixture) vm(namespace, name, interfaces, networks string) *VM {
	var o Object
	f.must(yaml.Unmarshal(fmt.Appendf(nil, `{kind: VirtualMachine, spec: {runStrategy: Always, template: {metadata: {labels: {app: web}},
  spec: {domain: {devices: {interfaces: [%s]}}, networks: [%s]}}}}`, interfaces, networks), &o))
	_, err := f.api.Create(f.Context(), Ref{Machines, namespace, name}, o)
	f.must(err)
	v, err := (&Simulator{API: f.api}).VM(f.Context(), namespace, name)
	f.must(err)
	return v
}

func (f fixture) vmIn(namespace, name, network string) *VM {
	return f.vm(namespace, name, "{name: "+network+", bridge: {}}", fmt.Sprintf("{name: %s, multus: {networkName: %[1]s}}", network))
}

// matches compares the events of an operation with a recording.
func (f fixture) matches(file string, operation func()) {
	f.Helper()
	text, err := os.ReadFile("testdata/" + file + ".yaml")
	f.must(err)
	var recorded []event
	f.must(yaml.Unmarshal(text, &recorded))
	f.api.events = nil
	operation()
	for _, kind := range []string{"VirtualMachine", "VirtualMachineInstance", "Pod"} {
		got, want := history(f.api.events, kind), history(recorded, kind)
		if kind == "Pod" && len(want) == 0 {
			continue
		}
		for i := range max(len(got), len(want)) {
			if g, w := at(got, i), at(want, i); g != w {
				f.Errorf("%s, event %d of kind %s:\n got %s\nwant %s", file, i, kind, g, w)
				break
			}
		}
	}
}

func at(list []string, i int) string {
	if i >= len(list) {
		return "nothing"
	}
	return list[i]
}

var (
	macs = regexp.MustCompile(`([0-9a-f]{2}:){5}[0-9a-f]{2}`)
	// random matches pod names, UIDs, times and pod addresses.
	random = regexp.MustCompile(`virt-launcher-[^"]+|[0-9a-f-]{36}|[A-Z2-7]{26}|\d{4}-\d\d-\d\d[T ][^"]+|10\.244\.[\d.]+`)
)

// history returns the distinct states of a kind's objects, with random values masked and MACs numbered.
func history(events []event, kind string) (out []string) {
	var seen []string
	for _, e := range events {
		if e.Object["kind"] != kind {
			continue
		}
		state := random.ReplaceAllString(encode(recordedPart(e)), "*")
		out = append(out, macs.ReplaceAllStringFunc(state, func(mac string) string {
			if !slices.Contains(seen, mac) {
				seen = append(seen, mac)
			}
			return fmt.Sprint("MAC ", slices.Index(seen, mac))
		}))
	}
	return slices.Compact(out)
}

// recordedPart returns what the recordings keep of an event.
func recordedPart(e event) Object {
	o := clone(e.Object)
	metadata, status := child(o, "metadata"), child(o, "status")
	delete(o, "apiVersion")
	delete(metadata, "finalizers")
	delete(child(metadata, "labels"), "solo") // set by hand between two recordings
	if pods := child(status, "activePods"); pods != nil {
		nodes := slices.Collect(maps.Values(pods))
		slices.SortFunc(nodes, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		status["activePods"] = nodes
	}
	if o["kind"] == "Pod" {
		o["spec"] = child(o, "spec")["nodeName"]
		delete(metadata, "ownerReferences")
		delete(metadata, "deletionTimestamp") // the simulator gives pods no grace period
		for key, value := range child(metadata, "annotations") {
			var parsed any
			if json.Unmarshal(fmt.Append(nil, value), &parsed) == nil {
				child(metadata, "annotations")[key] = parsed
			}
		}
	}
	o["deleted"] = e.Type == "DELETED"
	return o
}

func TestSequencesMatchTheRecordings(t *testing.T) {
	f := newFixture(t)
	var v *VM
	f.matches("1-start", func() {
		v = f.vmIn("blue", "web-1", "app")
		f.run(v.Start("w2"))
	})
	f.matches("2-restart", func() {
		f.run(v.Stop())
		f.run(v.Start("w2"))
	})
	f.matches("3-migration", func() { f.run(v.Migrate("w1")) })
	f.run(v.Migrate("w2"))
	f.run(v.Migrate("w1"))
	f.matches("4-hotplug", func() { f.run(v.Hotplug("db", "db", "", "w2")) })
	f.matches("5-link-down-and-unplug", func() {
		f.run(v.SetLink("app", "down"))
		f.run(v.SetLink("app", "up"))
		f.run(v.Unplug("db", "w1"))
	})
	f.run(v.Migrate("w2"))
	f.matches("6-cancelled", func() {
		f.must(v.Migrate("w1").Through(t.Context(), MigrationStarted))
		f.run(v.Cancel())
	})

	source, receiver := f.vmIn("blue", "s2", "lan"), f.vmIn("green", "s2", "lan")
	start := source.Start("w1")
	f.must(start.Through(t.Context(), Scheduled))
	f.matches("7-other-namespace", func() {
		f.run(start)
		f.run(source.MigrateTo(receiver, "w2"))
	})
}

func TestATargetPodHasTheVMsMACOnlyIfTheSpecNamesIt(t *testing.T) {
	const named = "02:00:00:00:00:01"
	f := newFixture(t)
	v := f.vm("blue", "a", "{name: default, masquerade: {}}, {name: app, bridge: {}}, {name: db, bridge: {}, macAddress: '"+named+"'}",
		"{name: default, pod: {}}, {name: app, multus: {networkName: app}}, {name: db, multus: {networkName: blue/db}}")
	f.run(v.Start("w1"))
	before := v.MAC("app")
	f.run(v.Migrate("w2"))
	if v.MAC("app") != before || v.Pod().attachment("app").mac == before || v.MAC("db") != named || v.Pod().attachment("db").mac != named {
		t.Errorf("the guest has %v, and its pod %v", v.NICs(), v.Pod().attachments)
	}
}

func TestAPodWithoutAnAddressIsRetried(t *testing.T) {
	f := newFixture(t)
	start := f.vm("blue", "a", "{name: app, bridge: {}}", "{name: app, multus: {networkName: app, default: true}}").Start("w1")
	f.must(start.Through(t.Context(), PodListed))
	for range 2 {
		if step, err := start.Next(t.Context()); step != Plugged || !errors.Is(err, ErrRetry) {
			t.Errorf("step %q: %v", step, err)
		}
	}
}

func TestANetworkWithoutAnInterfaceIsRefused(t *testing.T) {
	err := newFixture(t).vm("blue", "a", "", "{name: app, multus: {networkName: app}}").Start("w1").Finish(t.Context())
	if err == nil || !strings.Contains(err.Error(), `network "app" has no interface`) {
		t.Errorf("got %v", err)
	}
}
