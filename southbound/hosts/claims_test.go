package hosts

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/southbound/bridges"
)

// Of two bridges with one datapath id the one that was wanted first has it, in whatever
// order their nodes are looked at, and the other one gets it when the first goes.
func TestADatapathIDBelongsToWhoWantedItFirst(t *testing.T) {
	a, b := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	older, newer := &model.Node{Hostname: "a"}, &model.Node{Hostname: "b"}
	older.Created, newer.Created = 1, 2
	bridge := func(name string) []bridges.Bridge { return []bridges.Bridge{{Name: name, DPID: 7}} }
	created := map[string]int64{"first": 5, "second": 9}
	for _, order := range []string{"ab", "ba"} {
		ids := newDatapathIDs()
		var changed []netip.Addr
		note := func(x netip.Addr) { changed = append(changed, x) }
		claim := func(who string) ([]bridges.Bridge, []string) {
			if who == "a" { // its network came later
				return ids.claim(a, older, bridge("second"), created, note)
			}
			return ids.claim(b, newer, bridge("first"), created, note)
		}
		for _, who := range strings.Split(order, "") {
			claim(who)
		}
		if order == "ab" && !slices.Equal(changed, []netip.Addr{a}) {
			t.Errorf("%s: %v are looked at again", order, changed)
		}
		own, taken := claim("a")
		if want := "bridge second cannot be created: its datapath id of:0000000000000007 is used by bridge first of node b"; len(own) > 0 || !slices.Equal(taken, []string{want}) {
			t.Errorf("%s: a has %v, %q", order, own, taken)
		}
		if own, taken := claim("b"); len(own) != 1 || len(taken) > 0 {
			t.Errorf("%s: b has %v, %q", order, own, taken)
		}
		changed = nil
		ids.release(b, note)
		if own, _ := claim("a"); len(own) != 1 || !slices.Equal(changed, []netip.Addr{a}) {
			t.Errorf("%s: a has %v when b is gone; %v are looked at again", order, own, changed)
		}
	}
}
