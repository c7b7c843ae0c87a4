package handlers_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

var update = flag.Bool("update", false, "rewrite the rule dumps in testdata/rules")

// bridgeNames returns "node bridge" for each switch of a state.
func bridgeNames(db state.View) map[model.DPID]string {
	names := map[model.DPID]string{}
	for n := range db.Nodes() {
		names[n.IntegrationDPID()], names[n.TunnelDPID()] = n.Hostname+" br-int", n.Hostname+" br-tun"
		if n.IsCombined() {
			names[n.GatewayDPID()] = n.Hostname + " " + model.BridgeGateway
		}
		for _, s := range handlers.SwitchesOn(db, n.Hostname) {
			names[s.DPID] = n.Hostname + " " + s.Name
		}
		for _, p := range n.PhysIntfs {
			if d, ok := p.PhysBridge.DPID(); ok {
				names[d] = n.Hostname + " br-" + p.Network
			}
		}
	}
	return names
}

// dump prints a handler's rules and groups by bridge and owner, in the order in which a packet meets them.
func dump(t *testing.T, db state.View, h desired.Handler) string {
	names, sections := bridgeNames(db), map[string]string{}
	desired.Compute(db, func(o flow.Owner, set flow.Set) {
		if len(set.Problems) != 0 {
			t.Errorf("%s waits for %v: the example is not whole", o, set.Problems)
		}
		line := func(sw model.DPID, x fmt.Stringer) {
			sections[fmt.Sprintf("# %s: %s", names[sw], o)] += x.String() + "\n"
		}
		for _, r := range slices.SortedFunc(slices.Values(set.Rules), func(a, b flow.Rule) int {
			return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(b.Priority, a.Priority), strings.Compare(a.String(), b.String()))
		}) {
			line(r.Switch, r)
		}
		for _, g := range set.Groups {
			line(g.Switch, g)
		}
	}, h)
	var parts []string
	for _, title := range slices.Sorted(maps.Keys(sections)) {
		parts = append(parts, title+"\n"+sections[title])
	}
	return strings.Join(parts, "\n")
}

func TestTheDumpsOfThePipelinePageAreWhatTheHandlersCompute(t *testing.T) {
	example := guardedPageState(t).DB.Snapshot().View
	for _, h := range all.Handlers() {
		db := example
		switch h.Name {
		case "plain":
			db = plainPageState(t).DB.Snapshot().View
		case "evpn":
			db = evpnPageState(t).DB.Snapshot().View
		}
		compareDump(t, h.Name, dump(t, db, h))
	}
}

func compareDump(t *testing.T, name, got string) {
	t.Helper()
	file := "testdata/rules/" + name + ".txt"
	if got == "" {
		t.Errorf("the example has no rules of %s", name)
	}
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got != readFile(t, file) {
		t.Errorf("%s is not what the handlers compute: run go test ./handlers -run Dumps -update, and read the diff", file)
	}
}
