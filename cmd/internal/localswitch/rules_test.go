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
	d := &daemons{Config: Config{RunDir: filepath.Dir(ovs.Management("br0"))}, log: slog.New(slog.DiscardHandler)}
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

func TestSavedRulesOfFormat1AreRestored(t *testing.T) {
	ovs := ovstest.Start(t)
	ovs.AddBridge("br0", 1, "a", "b")
	addRulesOfFormat1(ovs)
	want := dump(ovs)
	for _, command := range []string{"del-flows", "del-groups", "del-meters"} {
		ovs.Ofctl(command, "br0")
	}

	d := daemonsOf(t, ovs)
	check(t, os.CopyFS(d.RunDir, os.DirFS("testdata/format-1")))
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
