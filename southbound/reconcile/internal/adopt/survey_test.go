package adopt

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

func rule(t testing.TB, text string) flow.Rule {
	t.Helper()
	r, err := flow.ParseRule(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return r
}

func TestKeyOfAnUnreadableRuleIsThatOfItsMatch(t *testing.T) {
	t.Parallel()
	r := rule(t, "table=31,priority=100,ip,nw_dst=10.0.0.1,actions=drop")
	e, err := openflow.EncodeRule(r)
	if err != nil {
		t.Fatal(err)
	}
	f := openflow.FlowEntry{Table: e.Table, Priority: e.Priority, MatchBytes: e.Match, DecodeErr: errors.New("unknown")}
	if k := keyOf(&f); k != r.Key() {
		t.Errorf("key %+v, want %+v", k, r.Key())
	}
}

func TestGroupsOfUnreadableRulesStay(t *testing.T) {
	t.Parallel()
	f := openflow.FlowEntry{DecodeErr: errors.New("unknown"), InstructionBytes: []byte{
		0, 4, 0, 24, 0, 0, 0, 0, 0xff, 0xff, 0, 8, 0, 0, 0, 1, 0, 22, 0, 8, 0, 0, 0, 5,
	}}
	if ids := groupsOf(&f); !slices.Equal(ids, []uint32{5}) {
		t.Errorf("groups %v", ids)
	}
}

// One rule of each kind that ONOS has, and what is said of it if it goes.
func TestRulesThatNoHandlerReplacesAreNamed(t *testing.T) {
	t.Parallel()
	for purpose, rules := range map[string]string{
		"": `
table=0,priority=0,actions=goto_table:31
table=80,priority=10000,actions=NORMAL
table=0,priority=10000,actions=NORMAL
table=32,priority=41500,tcp,nw_dst=10.10.0.200,tp_dst=80,actions=group:439041101
table=31,priority=41500,ip,nw_dst=172.16.0.150,actions=goto_table:32
table=31,priority=41000,arp,in_port=11,arp_op=1,arp_tpa=172.16.0.100,actions=output:1
table=31,priority=40500,ip,dl_dst=fa:00:00:00:00:0a,actions=output:11
table=32,priority=40500,ip,dl_src=fa:00:00:00:00:0a,nw_dst=10.10.0.11,actions=goto_table:80
table=31,priority=43000,icmp,icmp_type=8,icmp_code=0,nw_dst=192.168.10.1,actions=output:1
table=0,priority=30000,ip,dl_dst=fa:16:3e:00:00:12,nw_dst=10.10.0.12,actions=output:1
table=0,priority=33000,ip,dl_dst=fa:16:3e:00:00:11,nw_dst=10.10.0.11,actions=output:1
table=35,priority=40000,arp,actions=goto_table:80
table=35,priority=30000,in_port=12,actions=goto_table:44
table=44,priority=0,actions=drop
table=31,priority=41000,ip,dl_dst=fa:00:00:00:00:0a,nw_src=192.168.10.0/24,nw_dst=10.10.0.11,actions=goto_table:80
table=0,priority=41000,ip,dl_dst=fa:00:00:00:00:0a,nw_src=10.10.0.0/24,nw_dst=10.20.0.21,actions=output:1
table=0,priority=31000,ip,in_port=5,nw_dst=10.10.0.12,actions=output:1
table=0,priority=30000,ip,in_port=5,dl_dst=fa:00:00:00:00:0a,actions=output:1
table=30,priority=41000,arp,arp_tpa=10.10.0.1,arp_op=1,actions=output:1
table=30,priority=40000,arp,actions=goto_table:80
table=35,priority=43000,icmp,icmp_type=8,icmp_code=0,nw_dst=10.10.0.1,actions=output:1
table=35,priority=19000,ip,in_port=1,actions=goto_table:44
table=35,priority=18000,ip,actions=goto_table:40
table=80,priority=30000,actions=NORMAL
table=31,priority=40800,ip,dl_src=fa:16:3e:00:00:11,nw_src=10.10.0.11,actions=output:11
table=31,priority=40700,ip,dl_dst=fa:16:3e:00:00:11,nw_dst=172.16.0.151,actions=goto_table:80
table=0,priority=32000,ip,dl_dst=fa:16:3e:00:00:11,nw_dst=10.10.0.11,actions=output:1
table=5,priority=42000,udp,tp_src=68,tp_dst=67,actions=CONTROLLER:65535
table=44,priority=30500,ip,actions=goto_table:45
table=45,priority=32500,ip,actions=drop
table=43,priority=30000,ip,actions=NORMAL
table=40,priority=31000,ip,dl_src=fa:16:3e:00:00:11,nw_src=10.10.0.11,actions=goto_table:43`,
		"an unknown purpose": `
table=99,priority=1,actions=drop`,
	} {
		for text := range strings.Lines(strings.TrimSpace(rules)) {
			r := rule(t, strings.TrimSpace(text))
			if got := unsupported(r.Table, r.Priority); got != purpose {
				t.Errorf("%s is said to be for %q, want %q", strings.TrimSpace(text), got, purpose)
			}
		}
	}
}
