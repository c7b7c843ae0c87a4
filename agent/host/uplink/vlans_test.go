package uplink

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testsample"
	"kvnet/model/uplinks"
)

// vlanFunctions change the VLANs of the NIC and of kvnet's port, and build their bridge.
const vlanFunctions = `nic() { bridge vlan $1 dev eth0 vid $2 $3; }
	port() { bridge vlan $1 dev kvv1-br0 vid $2 $3; }
	build() { ip link add br0 index $1 type bridge vlan_filtering 1; ip link set eth0 master br0; }
`

// newFilteringHost has the bridge br0, with kvnet's port and no tagged VLAN.
func newFilteringHost(t *testing.T) {
	testenv.NeedPrograms(t, "bridge")
	newHost(t)
	run(t, vlanFunctions+"build 50")
	prepare(t, Switch{}, "br0")
}

// expectVLANs runs a script, and then what a newly started agent does.
func expectVLANs(t *testing.T, script, want string) {
	t.Helper()
	run(t, vlanFunctions+script)
	for range 2 {
		reported := prepare(t, Switch{}, "br0")["br0"].VLANs
		h, err := ReadHost(Switch{})
		if err != nil {
			t.Fatal(err)
		}
		v, err := h.readVLANs(h.link("br0"), h.link("kvv1-br0"))
		if got := fmt.Sprint(uplinks.VLANsOf(v.tagged)); err != nil || got != want || fmt.Sprint(reported) != want {
			t.Fatalf("after %q the port has %s and the report %v, want %s (error: %v)", script, got, reported, want, err)
		}
	}
}

func TestKvnetsPortFollowsTheVLANsOfItsNIC(t *testing.T) {
	type step struct{ script, want string }
	copied := step{"nic add 100-101", "[{100 101}]"}
	for name, steps := range map[string][]step{
		"only tagged ones": {{"nic add 7 untagged", "[]"}, {"nic add 1; nic add 5; nic add 10-4094", "[{5 5} {10 4094}]"}},
		"gained and lost": {
			{"nic add 100", "[{100 100}]"}, {"nic add 101-105", "[{100 105}]"}, {"nic del 100; nic del 103-104; nic add 7", "[{7 7} {101 102} {105 105}]"},
			{"ip link set eth0 nomaster", "[]"}, {"ip link set eth0 master br0; nic add 9", "[{9 9}]"},
		},
		"a new bridge":                   {copied, {"ip link del br0; build 51; nic add 100", "[{100 100}]"}, {"nic add 101", "[{100 101}]"}},
		"a new bridge that has the port": {copied, {"ip link del br0; build 51; ip link set kvv1-br0 master br0; nic add 100", "[{100 100}]"}},
		"a port that was detached":       {copied, {"ip link set kvv1-br0 nomaster", "[{100 101}]"}},
		"one that the administrator removed": {
			copied, {"port del 101", "[{100 100}]"}, {"nic del 101", "[{100 100}]"}, {"nic add 101-102", "[{100 100}]"},
			{"ip link set kvv1-br0 down", "[{100 100}]"}, {"port add 101", "[{100 102}]"},
		},
		"all that the administrator removed": {copied, {"port del 100-101", "[]"}, {"ip link set kvv1-br0 alias ''", "[{100 101}]"}},
		"one that the administrator added":   {copied, {"port add 7; nic del 100", "[{7 7} {100 101}]"}},
		"the untagged one that was removed":  {{"nic add 1; nic add 100", "[{100 100}]"}, {"port del 1", "[{100 100}]"}},
		"a copy of an earlier release":       {{"nic add 100; port add 100", "[{100 100}]"}, {"nic add 101", "[{100 101}]"}},
		"a choice under an earlier release":  {{"nic add 100-101; port add 100", "[{100 100}]"}, {"nic del 101", "[{100 100}]"}, {"nic add 101", "[{100 100}]"}},
	} {
		t.Run(name, func(t *testing.T) {
			newFilteringHost(t)
			for _, s := range steps {
				expectVLANs(t, s.script, s.want)
				if got := findings(t, "br0", Switch{}); (got != "") != (s.want == "[]") {
					t.Errorf("after %q the findings are %q", s.script, got)
				}
			}
		})
	}
}

func TestTheAgentReadsVLANAliasesOfFormat1(t *testing.T) {
	aliases := strings.Fields(string(testsample.Read(t, "testdata/format-1-vlan-aliases.txt")))
	for i, want := range []string{"[{100 102}]", "[{100 102}]", "[{100 101}]"} {
		t.Run(aliases[i], func(t *testing.T) {
			newFilteringHost(t)
			expectVLANs(t, "nic add 100-102; port add 100-101; ip link set kvv1-br0 alias "+aliases[i], want)
		})
	}
}
