package handlers_test

import (
	"slices"
	"testing"

	"kvnet/handlers"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// twoUplinks has a worker on lan1 and lan2, and a gateway on these and the external network.
func twoUplinks(t *testing.T) *handlertest.Lab {
	l := handlertest.New(t)
	w1, gw1 := handlertest.Node(model.NodeWorker, "w1", 1), handlertest.Node(model.NodeGateway, "gw1", 1)
	gw1.PhysIntfs = []model.PhysicalIntf{{Network: "external"}, {Network: "lan1"}, {Network: "lan2"}}
	w1.PhysIntfs = gw1.PhysIntfs[1:]
	l.Put(w1, gw1)
	return l
}

func vlan(id, segment, physical string, strict bool) *model.Network {
	n := handlertest.Network(model.NetworkVLAN, id, segment, "10.0.0.0/24")
	n.PhysicalNetwork, n.Strict = physical, strict
	return n
}

func TestANetworkUsesTheUplinkThatItNames(t *testing.T) {
	for name, c := range map[string]struct {
		network *model.Network
		want    []string
	}{
		"by physicalNetwork":            {vlan("lan1", "101", "lan2", true), []string{"lan2"}},
		"by its id":                     {vlan("lan2", "101", "", true), []string{"lan2"}},
		"one that the node lacks":       {vlan("lan1", "101", "lan3", true), nil},
		"none":                          {vlan("n", "101", "", true), []string{"lan1"}},
		"none, from an earlier release": {vlan("n", "101", "", false), []string{"lan1", "lan2"}},
	} {
		l := twoUplinks(t)
		l.Put(c.network)
		for _, node := range []string{"w1", "gw1"} {
			if got := handlers.UplinksOf(l.DB.Snapshot().View, node, c.network.ID).Names; !slices.Equal(got, c.want) {
				t.Errorf("%s: %s uses %q, want %q", name, node, got, c.want)
			}
		}
	}
}

func TestAYoungerNetworkDoesNotGetATakenVLANID(t *testing.T) {
	for name, c := range map[string]struct {
		younger *model.Network
		works   bool
	}{
		"on the same physical network": {vlan("a", "101", "lan1", true), false},
		"on another one":               {vlan("a", "101", "lan2", true), true},
		"from an earlier release":      {vlan("a", "101", "lan1", false), true},
	} {
		l := twoUplinks(t)
		l.Put(vlan("older", "101", "lan1", true))
		l.Put(c.younger)
		db := l.DB.Snapshot().View
		if s, missing := handlers.SegmentOn(db, "w1", "older"); s != handlers.UplinkSegment(0, 101) || missing != nil {
			t.Errorf("%s: the older has segment %#x and waits for %v", name, s, missing)
		}
		if _, missing := handlers.SegmentOn(db, "w1", "a"); (missing == nil) != c.works {
			t.Errorf("%s: the younger waits for %v", name, missing)
		}
	}
}

// The matches of a port's segment must take exactly the frames of the segments that overlap it.
func TestSegmentsOverlapOnlyOnACommonUplinkAndVLAN(t *testing.T) {
	l := twoUplinks(t)
	l.Put(vlan("one", "101", "lan1", false), vlan("two", "101", "lan2", false), vlan("both", "101", "", false), vlan("other", "102", "lan1", false),
		vlan("local", "101", "lan3", false), vlan("other local", "101", "lan4", false), handlertest.Network(model.NetworkVXLAN, "tunnel", "4197", "10.0.0.0/24"))
	db := l.DB.Snapshot().View
	joined := [][2]string{{"one", "both"}, {"two", "both"}}
	for a := range db.Networks() {
		for b := range db.Networks() {
			port, _ := handlers.SegmentOn(db, "w1", a.ID)
			frame, _ := handlers.SegmentOn(db, "w1", b.ID)
			matches := slices.ContainsFunc(port.Overlapping(), func(r flow.Registers) bool {
				return flow.Match{Registers: r}.Overlaps(flow.Match{Registers: frame.Exactly()})
			})
			want := a == b || slices.Contains(joined, [2]string{a.ID, b.ID}) || slices.Contains(joined, [2]string{b.ID, a.ID})
			if port.Overlaps(frame) != want || matches != want {
				t.Errorf("%s and %s overlap: %t, by their matches: %t, want %t", a.ID, b.ID, port.Overlaps(frame), matches, want)
			}
		}
	}
}
