package securitygroup_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvnet/handlers/guard"
	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/pipeline"
	"kvnet/handlers/securitygroup"
	"kvnet/handlers/switching"
	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// worker is the worker w1 of a handlertest.Lab in a real Open vSwitch, with the rules that
// the handlers want.
type worker struct {
	*handlertest.Lab
	lab  *lab.Lab
	node *lab.Node
	// bound says that ports are bound to their interfaces. Else kvnet knows no interface, and the bridges learn.
	bound bool
	taps  map[string]tap // by MAC
}

// tap is the interface of a VM.
type tap struct {
	name, bridge string
	number       uint32
}

// onBothKindsOfBridge runs a test with bound ports and explicit output, and with unbound ports on learning bridges.
func onBothKindsOfBridge(t *testing.T, test func(*testing.T, *worker)) {
	for name, bound := range map[string]bool{"bound": true, "learning": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, startWorker(t, bound))
		})
	}
}

// bridges are those where VMs of a network plug in. Behind their port patch is the bridge
// outside, for all who are not on the worker.
var bridges = []struct {
	network, name  string
	id             model.DPID
	patch, outside string
}{
	{"flat1", "br-int", 0xc1, "int-to-flt", "br-flt"},
	{"net1", "br-int-0003e8", 0x2b0e3cf6, "i-to-t-0003e8", "br-tun"},
}

// patchNumber is the number of each bridge's patch port.
const patchNumber = 1

func startWorker(t *testing.T, bound bool) *worker {
	testenv.NeedSwitch(t)
	ctx, l := t.Context(), harness.Lab(t)
	var err error
	w := &worker{Lab: cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true}), lab: l, bound: bound, taps: map[string]tap{}}
	if bound {
		w.KnowInterfaces("w1")
	}
	if w.node, err = l.AddNode(ctx, "w1"); err != nil {
		t.Fatal(err)
	}
	for _, b := range bridges {
		back := b.outside + "-back"
		for _, b := range []ovs.Bridge{
			{Name: b.name, Controlled: true, Ports: []ovs.Port{{Name: b.patch, Kind: ovs.Patch, Peer: back, Number: patchNumber}}},
			{Name: b.outside, Ports: []ovs.Port{{Name: back, Kind: ovs.Patch, Peer: b.patch}}},
		} {
			if err := w.node.AddBridge(ctx, b); err != nil {
				t.Fatal(err)
			}
		}
	}
	// Like the rules for br-tun, this learns nothing. A tenant bridge gives what comes for a VM
	// whose port it doesn't know yet to all ports, also back to br-tun.
	if _, err := w.node.Ofctl(ctx, nil, "add-flow", "br-tun", "actions=FLOOD"); err != nil {
		t.Fatal(err)
	}
	return w
}

// plug makes a VM, or another machine, at a bridge.
func (w *worker) plug(bridge string, c lab.HostConfig) *lab.Host {
	w.T.Helper()
	h, err := w.lab.AddHost(w.T.Context(), w.node, bridge, c)
	if err != nil {
		w.T.Fatal(err)
	}
	number, err := w.node.PortNumber(w.T.Context(), h.Tap)
	if err != nil {
		w.T.Fatal(err)
	}
	w.taps[c.MAC] = tap{h.Tap, bridge, number}
	return h
}

// bind binds the worker's ports to their interfaces, if the test wants that.
func (w *worker) bind() {
	w.T.Helper()
	for mac, x := range w.taps {
		if p := w.DB.Snapshot().PortByKey(mac); w.bound && p != nil && strings.HasPrefix(x.bridge, model.BridgeIntegration) {
			w.Bind(mac, x.name, x.bridge)
		}
	}
}

// numbered replaces the names of ports with their numbers. With names, ovs-ofctl asks for those of all
// tables, too, which takes longer than the rest.
func (w *worker) numbered() *strings.Replacer {
	var pairs []string
	for _, b := range bridges {
		pairs = append(pairs, strconv.Quote(b.patch), strconv.Itoa(patchNumber))
	}
	for _, x := range w.taps {
		pairs = append(pairs, strconv.Quote(x.name), fmt.Sprint(x.number))
	}
	return strings.NewReplacer(pairs...)
}

// install makes the rules of each bridge those that the handlers want, in one bundle.
func (w *worker) install() {
	w.T.Helper()
	w.bind()
	if err := w.replaceRules(); err != nil {
		w.T.Fatal(err)
	}
}

func (w *worker) replaceRules() error {
	want := map[model.DPID]map[flow.Key]*flow.Rule{}
	for _, b := range bridges {
		want[b.id] = map[flow.Key]*flow.Rule{}
	}
	desired.Compute(w.DB.Snapshot().View, func(owner flow.Owner, set flow.Set) {
		emitted := map[string]bool{}
		for _, r := range set.Rules {
			rules, here := want[r.Switch]
			if !here {
				continue
			}
			// Only the rules of different owners are merged here, or a handler's duplicates would go unnoticed.
			match := fmt.Sprint(r.Switch, r.Key())
			if emitted[match] {
				w.T.Errorf("%s emits the match of %s twice", owner, r)
			}
			emitted[match] = true
			r.Switch = 0
			if old := rules[r.Key()]; old != nil {
				r.Actions = joined(old.Actions, r.Actions)
			}
			rules[r.Key()] = &r
		}
	}, pipeline.New(), switching.New(), guard.New(), securitygroup.New())
	numbered := w.numbered()
	for _, b := range bridges {
		var text strings.Builder
		for _, r := range want[b.id] {
			text.WriteString(numbered.Replace(r.String()) + "\n")
		}
		file := filepath.Join(w.node.Dir, b.name+".rules")
		if err := os.WriteFile(file, []byte(text.String()), 0o600); err != nil {
			return err
		}
		if _, err := w.node.Ofctl(w.T.Context(), []string{"--bundle", "--no-names"}, "replace-flows", b.name, file); err != nil {
			return fmt.Errorf("%w\n%s", err, text.String())
		}
	}
	// Until Open vSwitch has looked through its cache, packets go on by the old rules.
	err := w.node.PurgeMegaflows(w.T.Context())
	return err
}

// joined are the actions of a rule that two owners want: parts of conjunctions add up.
func joined(a, b []flow.Action) []flow.Action {
	out := slices.Clone(a)
	for _, x := range b {
		if _, ok := x.(flow.Conjunction); ok && !slices.Contains(out, x) {
			out = append(out, x)
		}
	}
	return out
}
