package reconcile

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/ovstest"
)

func TestRulesThatOpenVSwitchLearnsAreLeftAlone(t *testing.T) {
	ovs := ovstest.Start(t)
	ovs.AddBridge("br0", 1, "p1", "p2")
	w := newWorld(t, func(c *Config) { c.AuditInterval, c.FullAuditInterval = 20*time.Millisecond, 20*time.Millisecond })
	w.control(ovs)

	has := func(text string) bool {
		return slices.ContainsFunc(ovs.Flows("br0"), func(line string) bool { return strings.Contains(line, text) })
	}
	w.want("learn", flow.Rule{Switch: 1, Priority: 1, Actions: []flow.Action{
		flow.Move{From: flow.FieldVLANTCI, To: flow.FieldReg4, Bits: 12},
		flow.LearnPort{Table: 9, HardTimeout: 300, Cookie: 1<<48 - 1},
		flow.ResubmitFrom{Port: flow.NamedPort("p2"), Table: 1},
	}}, flow.Rule{Switch: 1, Table: 1, Priority: 1, Match: flow.Match{InPort: flow.NamedPort("p2"), EthType: flow.EthTypeARP}, Actions: []flow.Action{
		flow.Load{Field: flow.FieldReg6, Value: 5},
		flow.LearnNeighbour{Table: 10, HardTimeout: 300, Cookie: 2, FromARP: true},
	}})
	until(t, "the learning rule", func() bool { return has("learn(table=9") && has("learn(table=10") })
	ovs.Inject("br0", 1, append([]byte{2, 0, 0, 0, 0, 9, 2, 0, 0, 0, 0, 3, 8, 6, 0, 1, 8, 0, 6, 4, 0, 2, 2, 0, 0, 0, 0, 3, 10, 0, 0, 3}, make([]byte, 28)...))
	ovs.Inject("br0", 1, append([]byte{2, 0, 0, 0, 0, 9, 2, 0, 0, 0, 0, 1, 0x88, 0xb5}, make([]byte, 46)...))
	ovs.Inject("br0", 2, append([]byte{2, 0, 0, 0, 0, 9, 2, 0, 0, 0, 0, 2, 0x81, 0, 0xa0, 100, 0x88, 0xb5}, make([]byte, 46)...))
	learned := func() bool {
		return has("priority=1,reg4=0/0xfff,dl_dst=02:00:00:00:00:01 actions=output:1") &&
			has("priority=1,reg4=0x64/0xfff,dl_dst=02:00:00:00:00:02 actions=output:2") &&
			has("priority=1,reg6=0x5,reg7=0xa000003 actions=load:0x20000000003->NXM_OF_ETH_DST[],load:0x1->NXM_NX_REG3[]")
	}
	until(t, "the learned rules", learned)

	// A new leader reads the switch and still writes to it. Only an audit finds the stray.
	w.takeOver()
	w.want("other", rule(t, 1, drop1))
	until(t, "a rule of the new leader", func() bool { return has("nw_dst=10.0.0.1") })
	ovs.Ofctl("add-flow", "br0", "cookie=0x6b00000000000001,table=9,priority=7,actions=drop")
	until(t, "an audit", func() bool { return !has("priority=7") })
	if repairs := testutil.ToFloat64(w.current().cfg.Metrics.repairs); !learned() || repairs != 1 || w.mismatches() != 1 {
		t.Errorf("after %v repairs and %v mismatches the switch has %q", repairs, w.mismatches(), ovs.Flows("br0"))
	}

	w.want("learn")
	until(t, "the learned rules go with the learning rule", func() bool { return len(ovs.Flows("br0")) == 1 })
}
