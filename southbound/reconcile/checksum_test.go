package reconcile

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"kvnet/internal/test/testseed"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/ovstest"
	"kvnet/southbound/reconcile/internal/switchsync"
)

// control makes the world's server the controller of br0.
func (w *world) control(ovs *ovstest.Switch) {
	ln := ovs.Listen()
	var serving sync.WaitGroup
	serving.Go(func() { _ = w.server.Serve(w.t.Context(), ln) })
	w.t.Cleanup(serving.Wait)
	ovs.SetController("br0", ln.Addr())
}

func (w *world) mismatches() int {
	c := &w.current().syncers
	return int(testutil.ToFloat64(c.ConnectMismatches) + testutil.ToFloat64(c.AuditMismatches))
}

// stepped is a session that stops before each reading. The engine gets no reports of removed rules for it.
type stepped struct {
	*openflow.Session
	arrived, proceed chan struct{}
	reading          bool
}

func (s *stepped) EachFlow(ctx context.Context, q openflow.FlowQuery, each func(iter.Seq[*openflow.FlowStats])) error {
	if !s.reading {
		s.reading = true
		s.arrived <- struct{}{}
		select {
		case <-s.proceed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return s.Session.EachFlow(ctx, q, each)
}

func (s *stepped) Groups(ctx context.Context) ([]openflow.GroupEntry, error) {
	s.reading = false
	return s.Session.Groups(ctx)
}

// auditedSwitch installs a set on Open vSwitch. audit runs exactly one audit, and what follows from it.
func auditedSwitch(t *testing.T, set flow.Set, ports ...string) (w *world, ovs *ovstest.Switch, audit func()) {
	ovs = ovstest.Start(t)
	ovs.AddBridge("br0", 1, ports...)
	w = newWorld(t, func(c *Config) { c.AuditInterval = 10 * time.Millisecond })
	w.control(ovs)
	w.wantSet("all", set)
	until(t, "the rules are installed", func() bool {
		views := w.current().Switches()
		if len(views) > 0 && views[0].LastError != "" {
			t.Fatal(views[0].LastError)
		}
		return len(views) > 0 && views[0].Rules == len(set.Rules)
	})
	s := &stepped{Session: w.server.Session(1), arrived: make(chan struct{}, 1), proceed: make(chan struct{}, 1)}
	w.current().MasterUp(s)
	await := func() {
		select {
		case <-s.arrived:
		case <-time.After(switchsync.Timeout):
			t.Fatal("the switch is not read")
		}
	}
	audit = func() {
		s.proceed <- struct{}{}
		await()
	}
	await()
	audit() // the reading that begins the session
	return w, ovs, audit
}

// dump returns the rules of br0 with their cookies.
func dump(ovs *ovstest.Switch) []string {
	return slices.Sorted(strings.SplitSeq(strings.TrimSpace(ovs.Ofctl("dump-flows", "br0", "--no-stats", "--no-names", "--sort")), "\n "))
}

func TestOneAuditRepairsEachEditOfOpenVSwitch(t *testing.T) {
	const rules = 20
	match := func(i int) string {
		return fmt.Sprintf("table=%d,priority=%d,tcp,tp_dst=%d,tcp_flags=+syn", 10+i%3, 100+i, i+1)
	}
	actions := func(i int) string { return fmt.Sprintf("actions=ct(zone=%d),output:1", i+1) }
	set := mixedSet(t)
	for i := range rules {
		set.Rules = append(set.Rules, rule(t, 1, match(i)+","+actions(i)))
	}
	w, ovs, audit := auditedSwitch(t, set, "p1")
	right := dump(ovs)
	groups := ovs.Groups("br0")
	cookie := func(i int) string {
		at := slices.IndexFunc(right, func(line string) bool { return strings.HasSuffix(line, actions(i)) })
		return strings.Split(right[at], ",")[0]
	}
	add := func(parts ...string) { ovs.Ofctl("add-flow", "br0", "send_flow_rem,"+strings.Join(parts, ",")) }
	del := func(i int) { ovs.Ofctl("del-flows", "br0", "--strict", match(i)) }
	group := func(command string, id uint32, rest string) {
		ovs.Ofctl(command, "br0", fmt.Sprint("group_id=", id, rest))
	}
	const unknown = "cookie=0x6b00000000000001"
	var i, j int
	edits := []struct {
		name       string
		mismatches int
		do         func()
	}{
		{"delete", 1, func() { del(i) }},
		{"delete all", 1, func() { ovs.Ofctl("del-flows", "br0") }},
		{"add", 1, func() { add(unknown, match(rules+i), actions(i)) }},
		{"copy", 1, func() { add(cookie(i), match(rules+j), actions(i)) }},
		{"move to another table", 1, func() { del(i); add(cookie(i), match(i), "table=9", actions(i)) }},
		{"move to another priority", 1, func() { del(i); add(cookie(i), match(i), "priority=9", actions(i)) }},
		{"narrow the match", 1, func() { del(i); add(cookie(i), match(i), "tp_src=9", actions(i)) }},
		{"relabel", 1, func() { add(unknown, match(i), actions(i)) }},
		{"relabel as foreign", 1, func() { add(match(i), actions(i)) }},
		{"swap cookies", 1, func() { add(cookie(j), match(i), actions(i)); add(cookie(i), match(j), actions(j)) }},
		{"swap actions", 1, func() { add(cookie(i), match(i), actions(j)); add(cookie(j), match(j), actions(i)) }},
		{"change actions", 1, func() { ovs.Ofctl("mod-flows", "br0", "--strict", match(i)+",actions=drop") }},
		{"add a timeout", 1, func() { add(cookie(i), match(i), "idle_timeout=999", actions(i)) }},
		{"delete a group", 1, func() { group("del-groups", flow.GroupIDMin, "") }},
		{"add a group", 0, func() { group("add-group", flow.GroupIDMin+1, ",type=all") }},
		{"change buckets", 0, func() { group("mod-group", flow.GroupIDMin, fmt.Sprint(",type=select,bucket=output:", i+2)) }},
	}
	rnd := rand.New(rand.NewPCG(testseed.Get(t), 0))
	mismatches := 0
	for _, n := range rnd.Perm(2 * len(edits)) {
		edit := edits[n/2]
		i = rnd.IntN(rules)
		j = (i + 1 + rnd.IntN(rules-1)) % rules
		edit.do()
		audit()
		if got := dump(ovs); !slices.Equal(got, right) || !slices.Equal(ovs.Groups("br0"), groups) {
			t.Fatalf("%s (%d, %d) leaves\n%s\n%s", edit.name, i, j, strings.Join(got, "\n"), ovs.Groups("br0"))
		}
		audit()
		if mismatches += edit.mismatches; w.mismatches() != mismatches {
			t.Fatalf("%s (%d, %d): %d mismatches so far, want %d", edit.name, i, j, w.mismatches(), mismatches)
		}
	}
}

// handlersRules returns the rules in the dumps of all handlers, with their groups and ports. Each has a priority of its own.
func handlersRules(t *testing.T) (set flow.Set, ports []string) {
	files, _ := filepath.Glob("../../handlers/testdata/rules/*.txt") // the pattern is valid
	groups := map[uint32]bool{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for word := range strings.FieldsSeq(string(text)) {
			if !strings.HasPrefix(word, "table=") {
				continue
			}
			r := rule(t, 1, word)
			r.Priority = uint16(len(set.Rules))
			set.Rules = append(set.Rules, r)
			ports = append(ports, r.Match.InPort.Name)
			for a := range flow.Deep(r.Actions) {
				ports = append(ports, flow.PortOf(a).Name)
				if g, ok := a.(flow.ToGroup); ok && !groups[g.ID] {
					groups[g.ID] = true
					set.Groups = append(set.Groups, flow.Group{Switch: 1, ID: g.ID, Type: flow.GroupSelect})
				}
			}
		}
	}
	if len(set.Rules) < 500 {
		t.Fatalf("the dumps have only %d rules", len(set.Rules))
	}
	slices.Sort(ports)
	return set, slices.Compact(ports)[1:] // the first is no name
}

func TestOpenVSwitchHasTheChecksumOfAllHandlersRules(t *testing.T) {
	set, ports := handlersRules(t)
	// In its own table this action is not part of the checksum.
	set.Rules = append(set.Rules, flow.Rule{Switch: 1, Priority: 60000, Actions: []flow.Action{flow.CopyToController{ID: 7, Meter: flow.MeterIDLog, Rate: 10}}})
	w, ovs, audit := auditedSwitch(t, set, ports...)
	if audit(); w.mismatches() != 0 {
		t.Fatalf("%d mismatches on an untouched switch", w.mismatches())
	}

	// Rules that are restored from text do the same with other bytes. They must not cost a second dump for ever.
	file := filepath.Join(t.TempDir(), "rules")
	if err := os.WriteFile(file, []byte(strings.Join(dump(ovs), "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	ovs.Ofctl("add-flows", "br0", file)
	for range 3 {
		audit()
	}
	t.Logf("%d rules; %d mismatches after their restoration", len(set.Rules), w.mismatches())
	if w.mismatches() > 1 {
		t.Error("the mismatch stays")
	}
}
