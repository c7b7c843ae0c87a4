package localswitch

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvnet/southbound/openflow/ovstest"
	"kvnet/southbound/ovsdb"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// daemonsOf treats a test's switch as one that this package has started.
func daemonsOf(t *testing.T, ovs *ovstest.Switch) *daemons {
	d := &daemons{RunDir: filepath.Dir(ovs.Management("br0")), log: slog.New(slog.DiscardHandler)}
	session, err := ovsdb.Dial(t.Context(), ovsdb.Remote{Method: "unix", Address: d.path(socketFile)}, ovsdb.Config{})
	check(t, err)
	t.Cleanup(func() { session.Close() })
	d.replica, err = session.Monitor(t.Context(), map[string][]string{"Bridge": {"name"}, "Interface": {"name", "ofport"}})
	check(t, err)
	return d
}

func addRulesOfFormat1(ovs *ovstest.Switch) {
	ovs.Ofctl("add-meter", "br0", "meter=5,kbps,band=type=drop,rate=1000")
	ovs.Ofctl("add-group", "br0", "group_id=7,type=select,bucket=weight:3,actions=output:1,bucket=weight:1,actions=output:2")
	ovs.Ofctl("add-flow", "br0", "cookie=0x6b00000000000001,send_flow_rem,in_port=1,ipv6,actions=meter:5,group:7")
	ovs.Ofctl("add-flow", "br0", "cookie=0x6b00000000000002,table=4,priority=9,ip,actions=ct(commit,zone=3,nat(src=192.0.2.1)),goto_table:5")
}

func dump(ovs *ovstest.Switch) string {
	flows := slices.Sorted(slices.Values(ovs.Flows("br0")))
	return strings.Join(append(flows, ovs.Groups("br0")...), "\n") + "\n" + ovs.Ofctl("dump-meters", "br0")
}

// addLearnedMACs adds the rule of a plain network that learns, and the two rules that it has learned for one MAC.
func addLearnedMACs(ovs *ovstest.Switch) {
	const learn = "priority=1,delete_learned,cookie=0xffff5d91b,limit=4096,NXM_NX_REG4[],NXM_NX_REG1[],NXM_NX_REG2[],load:NXM_NX_REG6[]->NXM_NX_REG3[]"
	const learned = "cookie=0xffff5d91b,priority=1,reg1=0x901,reg2=0x640200,reg4=0x40000fff,actions=load:0x7->NXM_NX_REG3[]"
	ovs.Ofctl("add-flow", "br0", "cookie=0x6b00000000000003,table=103,priority=200,reg3=0,reg4=0x40000fff,"+
		"actions=learn(table=101,hard_timeout=1,"+learn+"),learn(table=100,hard_timeout=300,"+learn+")")
	ovs.Ofctl("add-flow", "br0", "table=100,hard_timeout=300,"+learned)
	// A real hold lasts one second, which the test could not observe.
	ovs.Ofctl("add-flow", "br0", "table=101,hard_timeout=300,"+learned)
}

func TestSavedRulesOfFormat1AreRestored(t *testing.T) {
	t.Run("groups and meters", func(t *testing.T) { restoreSample(t, "testdata/format-1", addRulesOfFormat1) })
	t.Run("learned MACs", func(t *testing.T) { restoreSample(t, "testdata/format-1-v0.9.0", addLearnedMACs) })
}

// restoreSample requires that the saved rules in a directory give a bridge what add gives it.
func restoreSample(t *testing.T, dir string, add func(*ovstest.Switch)) {
	ovs := ovstest.Start(t)
	ovs.AddBridge("br0", 1, "a", "b")
	add(ovs)
	want := dump(ovs)
	for _, command := range []string{"del-flows", "del-groups", "del-meters"} {
		ovs.Ofctl(command, "br0")
	}

	d := daemonsOf(t, ovs)
	check(t, os.CopyFS(d.RunDir, os.DirFS(dir)))
	check(t, d.restore(t.Context()))
	if got := dump(ovs); got != want {
		t.Errorf("the bridge has\n%s\nwant\n%s", got, want)
	}
}

func TestRulesAreRestoredUnlessANumberHasChangedItsPort(t *testing.T) {
	s := saved{Ports: map[string]int64{"a": 1, "b": 2}}
	for name, c := range map[string]struct {
		now      map[string]int64
		restored bool
	}{
		"a new port":                   {map[string]int64{"a": 1, "b": 2, "c": 3}, true},
		"a new port on another bridge": {map[string]int64{"a": 1, "b": 2, "c": 2}, true},
		"a deleted port":               {map[string]int64{"a": 1}, true},
		"a reused number":              {map[string]int64{"a": 1, "c": 2}, false},
		"swapped numbers":              {map[string]int64{"a": 2, "b": 1}, false},
	} {
		if err := s.checkPorts(c.now); (err == nil) != c.restored {
			t.Errorf("%s: %v", name, err)
		}
	}
}
