package flowsave

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/southbound/openflow/ovstest"
	"kvnet/southbound/openflow/wire"
)

func dial(t *testing.T, ovs *ovstest.Switch, bridge string) *Conn {
	t.Helper()
	conn, err := net.Dial("unix", ovs.Management(bridge))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	c, err := Open(conn)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestAnyRuleComesBackAsItWas(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	ovs.AddBridge("br0", 1, "a", "b")
	ovs.Ofctl("add-group", "br0", "group_id=7,type=select,bucket=weight:3,actions=output:1,bucket=weight:1,actions=output:2")
	for _, rule := range []string{
		"table=0,priority=0,actions=NORMAL",
		"cookie=0xb5000012345678,table=3,priority=9,idle_timeout=600,hard_timeout=700,send_flow_rem,tcp,nw_dst=192.0.2.0/24,tp_dst=80,actions=group:7",
		"cookie=0x6b00000000000001,table=4,ip,ct_state=+trk+new,actions=ct(commit,zone=3,nat(src=192.0.2.1)),resubmit(,5)",
		"table=5,actions=learn(table=6,priority=1,NXM_OF_ETH_DST[]=NXM_OF_ETH_SRC[],output:NXM_OF_IN_PORT[]),goto_table:7",
	} {
		ovs.Ofctl("add-flow", "br0", rule)
	}
	// Enough for several messages each way.
	for i := range 40 {
		ovs.Ofctl("add-flow", "br0", fmt.Sprintf("table=9,priority=%d,ipv6,ipv6_dst=2001:db8::%x,actions=set_field:2001:db8::1->ipv6_dst,output:1", i, i))
	}
	all := func() string {
		flows := ovs.Flows("br0")
		slices.Sort(flows)
		return strings.Join(append(flows, ovs.Groups("br0")...), "\n")
	}
	before := all()

	c := dial(t, ovs, "br0")
	rules, err := c.Save()
	if err != nil || rules.Len() != 45 {
		t.Fatalf("%d rules and groups, error %v", rules.Len(), err)
	}
	ovs.Ofctl("del-flows", "br0")
	ovs.Ofctl("del-groups", "br0")
	if err := c.Restore(rules); err != nil {
		t.Fatal(err)
	}
	if after := all(); after != before {
		t.Errorf("the bridge had\n%s\nand has\n%s", before, after)
	}

	ovs.Ofctl("del-flows", "br0")
	ovs.Ofctl("del-groups", "br0")
	if err := c.Restore(rules.Without(0x6b<<56, 0xff<<56)); err != nil {
		t.Fatal(err)
	}
	if after := all(); strings.Contains(after, "cookie=0x6b") || strings.Count(after, "\n") != strings.Count(before, "\n")-1 {
		t.Errorf("the bridge has\n%s", after)
	}
	rules.groups = nil
	ovs.Ofctl("del-groups", "br0")
	if err := c.Restore(rules); err == nil || !strings.Contains(err.Error(), "1 of 44 failed") {
		t.Errorf("a rule without its group: %v", err)
	}
}

func TestOnlyKvnetsRulesForTheLogAreLeftOut(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	ovs.AddBridge("br0", 1)
	ovs.Ofctl("add-flow", "br0", "cookie=0x6b00000000000001,table=247,priority=1,actions=controller(id=8,meter_id=1)")
	ovs.Ofctl("add-flow", "br0", "cookie=0x6b00000000000002,table=248,actions=drop")
	ovs.Ofctl("add-flow", "br0", "table=247,priority=2,actions=drop")
	c := dial(t, ovs, "br0")
	rules, err := c.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Replace(rules.WithoutLog()); err != nil {
		t.Fatal(err)
	}
	if left := ovs.Flows("br0"); len(left) != rules.Len()-1 || strings.Contains(strings.Join(left, ""), "controller") {
		t.Errorf("the bridge has %q", left)
	}
}

// FuzzSave gives any answers of a bridge.
func FuzzSave(f *testing.F) {
	flow := make([]byte, 56)
	flow[1] = 56
	f.Add(flow, []byte{0, 8, 1, 0, 0, 0, 0, 7})
	f.Add([]byte{0, 0}, []byte{0, 1, 2})
	f.Fuzz(func(t *testing.T, flows, groups []byte) {
		if len(flows)+len(groups) > 10_000 {
			return
		}
		here, there := net.Pipe()
		defer here.Close()
		go func() {
			defer there.Close()
			reply := func(xid uint32, typ uint8, body []byte) {
				b := be.AppendUint16([]byte{wire.Version, typ}, uint16(wire.HeaderLen+len(body)))
				_, _ = there.Write(append(be.AppendUint32(b, xid), body...))
			}
			go func() { _, _ = io.Copy(io.Discard, there) }()
			reply(1, wire.TypeHello, nil)
			reply(2, wire.TypeMultipartReply, append([]byte{0, 1, 0, 0, 0, 0, 0, 0}, flows...))
			reply(3, wire.TypeMultipartReply, append([]byte{0, 7, 0, 0, 0, 0, 0, 0}, groups...))
		}()
		c, err := Open(here)
		if err != nil {
			t.Fatal(err)
		}
		rules, err := c.Save()
		if err != nil {
			return
		}
		for _, m := range append(rules.groups, rules.flows...) {
			if h, err := wire.ParseHeader(m); err != nil || int(h.Length) != len(m) {
				t.Fatalf("a message of %d bytes with the header %+v: %v", len(m), h, err)
			}
		}
		rules.Without(1, 1)
	})
}
