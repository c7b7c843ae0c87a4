package vswitch

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvnet/southbound/openflow/ovstest"
	"kvnet/southbound/ovsdb"
)

// overTCP makes a Keeper reach the host as a server on another machine does.
func overTCP(t *testing.T, ovs *ovstest.Switch) func(*Config) {
	return func(c *Config) {
		remote, err := ovsdb.ParseRemote(ovs.Manage("tcp"))
		if err != nil {
			t.Fatal(err)
		}
		c.Remote, c.BridgePort = remote, ovs.Forward()
	}
}

func TestRulesOfAnAdoptedBridgeStay(t *testing.T) {
	t.Parallel()
	for _, over := range []string{"unix", "tcp"} {
		t.Run(over, func(t *testing.T) {
			ovs := ovstest.Start(t)
			ovs.AddBridge("br-int", 0xa1, "p1")
			for i := range 20 {
				ovs.Ofctl("add-flow", "br-int", fmt.Sprintf("cookie=0x%x,table=3,priority=%d,ip,actions=output:1", i, i))
			}
			rules := func() string {
				flows := ovs.Flows("br-int")
				slices.Sort(flows)
				return strings.Join(flows, "\n")
			}
			before, had := rules(), contents(t, ovs)
			var settings []func(*Config)
			if over == "tcp" {
				settings = append(settings, overTCP(t, ovs))
			}
			k := keep(t, ovs, 7, settings...)
			if h := k.settle(want(t, worker())); len(h.Problems) > 0 {
				t.Fatalf("problems %q", h.Problems)
			}
			if after := rules(); after != before {
				t.Errorf("the bridge had the rules\n%s\nand has\n%s", before, after)
			}
			if got := contents(t, ovs); strings.Count(got, "  controller ") != 2*len(servers) {
				t.Errorf("the host has\n%s", got)
			}

			// kvnet's own rules go with its controllers, the others stay.
			ovs.Ofctl("add-flow", "br-int", "cookie=0x6b00000000000001,table=4,actions=drop")
			k.settle(nil)
			if after := rules(); after != before {
				t.Errorf("the bridge had the rules\n%s\nand has\n%s", before, after)
			}
			if got := contents(t, ovs); got != had {
				t.Errorf("the host had\n%s\nand has\n%s", had, got)
			}
		})
	}
}

func TestBridgeWhoseRulesCantBeReadGetsNoController(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	ovs.AddBridge("br-int", 0xa1, "p1")
	ovs.Ofctl("add-flow", "br-int", "table=3,actions=drop")
	before := ovs.Flows("br-int")
	k := keep(t, ovs, 7, overTCP(t, ovs), func(c *Config) { c.BridgePort = 1 }) // nobody forwards it
	k.Want(want(t, worker()))
	h := k.await("problem", func(h Host) bool { return len(h.Problems) > 0 && strings.Contains(h.Problems[0].Text, "rules") })
	if text := "bridge br-int: it gets no controller, because its rules would be lost: read its rules: the bridge at 127.0.0.1:1 refused the connection"; h.Problems[0].String() != text {
		t.Errorf("problems %q", h.Problems)
	}
	k.await("the rest", func(h Host) bool { return strings.Contains(contents(t, ovs), "\nbr-tun ") })
	if after := ovs.Flows("br-int"); !slices.Equal(after, before) {
		t.Errorf("the rules are %q", after)
	}
	if got := contents(t, ovs); strings.Contains(got, "ptcp:1:") {
		t.Errorf("the bridge goes on listening:\n%s", got)
	}
}
