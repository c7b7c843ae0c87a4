package meet

import (
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// handler has a rule for each owner.
func handler(claims map[flow.Owner]string) desired.Handler {
	return desired.Handler{Each: []desired.Each{desired.For(func(_ state.View, _ *model.Node, give desired.Give) {
		for o, text := range claims {
			r, err := flow.ParseRule(text)
			if err != nil {
				panic(err)
			}
			give(o, flow.Set{Rules: []flow.Rule{r}})
		}
	})}}
}

func TestFindAcceptsOnlyWhatMeetsInTheOriginal(t *testing.T) {
	const (
		up      = "table=31,priority=41500,tcp,nw_src=10.0.0.1,tp_src=80,actions=set_field:10.0.0.9->ip_src,goto_table:32"
		down    = "table=32,priority=41500,tcp,nw_dst=10.0.0.9,tp_dst=80,actions=group:1795162113"
		leave   = "table=32,priority=41500,ip,nw_src=10.0.0.9,actions=output:3"
		inside  = "table=31,priority=41500,ip,dl_dst=fa:00:00:00:00:0a,nw_dst=10.0.0.9,actions=goto_table:32"
		outside = "table=31,priority=41500,ip,nw_dst=172.16.0.9,actions=set_field:10.0.0.9->ip_dst,goto_table:32"
		any     = "table=31,priority=41000,arp,arp_tpa=10.0.0.9,arp_op=1,actions=IN_PORT"
		port    = "table=31,priority=41000,arp,in_port=1,arp_tpa=10.0.0.9,arp_op=1,actions=output:3"
		snatU   = "table=31,priority=40500,ip,dl_dst=fa:00:00:00:00:0a,actions=output:3"
		snatD   = "table=31,priority=40500,ip,nw_dst=172.16.0.1,actions=goto_table:32"
	)
	db := state.New()
	if err := db.Replace(1, []model.Object{&model.Node{}}); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		rules             map[flow.Owner]string
		unknown, accepted int
	}{
		"L-2, L-2":               {map[flow.Owner]string{"lb/a": any, "lb/b": port}, 0, 1},
		"Snat-U, Snat-D":         {map[flow.Owner]string{"snat/a": snatU, "snat/b": snatD}, 0, 1},
		"Lb-U, Lb-U":             {map[flow.Owner]string{"lb/a/member/1": up, "lb/b/member/1": "table=31,priority=41500,tcp,actions=drop"}, 1, 0},
		"Lb-FD, L-1":             {map[flow.Owner]string{"lb/a/fip/1": "table=31,priority=41500,ip,nw_dst=10.0.0.9,actions=drop", "lb/b": inside}, 1, 0},
		"L-2, Lb-FA":             {map[flow.Owner]string{"lb/a": any, "lb/b/fip/1": port}, 1, 0},
		"L-2, of a network":      {map[flow.Owner]string{"lb/a": any, "network/b": port}, 1, 0},
		"of the network handler": {map[flow.Owner]string{"network/a": any, "network/b": port}, 1, 0},
		"the first of one place": {map[flow.Owner]string{"lb/a": any, "network/a": any, "lb/b": port}, 0, 1},
		"not the second":         {map[flow.Owner]string{"a/a": any, "lb/a": any, "lb/b": port}, 1, 0},
		"apart":                  {map[flow.Owner]string{"lb/a": down, "lb/b": inside, "snat/a": snatU}, 0, 0},
	} {
		unknown, accepted := Find(db.Snapshot().View, handler(c.rules))
		if len(unknown) != c.unknown || len(accepted) != c.accepted {
			t.Errorf("%s: unknown %v, accepted %v", name, unknown, accepted)
		}
	}
}
