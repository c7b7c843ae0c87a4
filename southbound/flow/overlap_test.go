package flow

import "testing"

func TestAmbiguousFindsRulesThatMeet(t *testing.T) {
	rule := func(s string) Rule {
		r, err := ParseRule(s)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	const first = "table=31,priority=41500,reg2=7,tcp,nw_frag=not_later,dl_src=fa:16:3e:00:00:11,nw_src=10.10.0.11,tp_src=0x50/0xfffc,tcp_flags=-syn actions=goto_table:32"
	for second, want := range map[string]bool{
		"table=31,priority=41500,ip,nw_dst=172.16.0.150 actions=drop":            true,
		"table=31,priority=41500,tcp,nw_src=10.10.0.0/16,tp_src=82 actions=drop": true,
		"table=31,priority=41500,tcp,dl_vlan=7,tp_dst=9 actions=drop":            true,
		"table=31,priority=41500,metadata=0x1/0x1 actions=drop":                  true,
		"table=31,priority=41500,ip,nw_dst=172.16.0.150 actions=goto_table:32":   false, // the same
		"table=31,priority=41501,ip,nw_dst=172.16.0.150 actions=drop":            false,
		"table=32,priority=41500,ip,nw_dst=172.16.0.150 actions=drop":            false,
		"table=31,priority=41500,tcp,tcp_flags=+syn actions=drop":                false,
		"table=31,priority=41500,tcp,tcp_flags=-syn+ack actions=drop":            true,
		"table=31,priority=41500,reg4=5 actions=drop":                            true,
		"table=31,priority=41500,reg2=6/0xfe actions=drop":                       true,
		"table=31,priority=41500,reg4=5,reg2=8 actions=drop":                     false,
		"table=31,priority=41500,udp actions=drop":                               false,
		"table=31,priority=41500,arp actions=drop":                               false,
		"table=31,priority=41500,tcp,tp_src=84 actions=drop":                     false,
		"table=31,priority=41500,ip,nw_src=10.11.0.0/16 actions=drop":            false,
		"table=31,priority=41500,ip,dl_src=fa:16:3e:00:00:12 actions=drop":       false,
		"table=31,priority=41500,ip,nw_frag=yes actions=drop":                    true,
		"table=31,priority=41500,ip,nw_frag=later actions=drop":                  false,
		"table=31,priority=41500,reg2=7,tcp,nw_frag=not_later,dl_src=fa:16:3e:00:00:11,nw_src=10.10.0.11,tp_src=0x50/0xfffc,tcp_flags=-syn actions=drop": false, // one key
	} {
		if got := len(Ambiguous([]Rule{rule(first), rule(second)})) == 1; got != want {
			t.Errorf("%s: %t", second, got)
		}
	}
}

func TestPartsOfConjunctionsMayMeet(t *testing.T) {
	var rules []Rule
	for _, s := range []string{
		"table=41,priority=31000,ct_state=-inv+trk,ct_nw_src=10.0.0.0/8,ip actions=conjunction(5,1/2)",
		"table=41,priority=31000,ct_state=-inv+trk,ct_nw_proto=6,ip actions=conjunction(5,2/2)",
		"table=41,priority=31000,conj_id=5,actions=goto_table:43",
	} {
		r, err := ParseRule(s)
		if err != nil {
			t.Fatal(err)
		}
		rules = append(rules, r)
	}
	if got := Ambiguous(rules); got != nil {
		t.Errorf("%v", got)
	}
	other, err := ParseRule("table=41,priority=31000,ip actions=drop")
	if err != nil {
		t.Fatal(err)
	}
	if got := Ambiguous(append(rules, other)); len(got) != 3 {
		t.Errorf("a rule that is no part of them meets %d, want 3: %v", len(got), got)
	}
}
