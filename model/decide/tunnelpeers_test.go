package decide_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// Nodes are named c for combined, g for dedicated gateway and w for worker.
func TestNoNodeIsItsOwnTunnelPeer(t *testing.T) {
	for nodes, want := range map[string]string{
		"c1":       "map[]",
		"c1 w1":    "map[]",
		"c1 c2":    "map[c1:[c2] c2:[c1]]",
		"c1 g1":    "map[c1:[g1] g1:[c1]]",
		"c1 c2 c3": "map[c1:[c2 c3] c2:[c1 c3] c3:[c1 c2]]",
		"c1 g1 w1": "map[c1:[g1 w1] g1:[c1 w1] w1:[c1 g1]]",
		"g1 g2 w1": "map[g1:[w1] g2:[w1] w1:[g1 g2]]",
	} {
		db := state.New()
		apply(t, db, &model.Network{ID: "overlay", Type: model.NetworkVXLAN, SegmentID: "1"})
		for i, name := range strings.Fields(nodes) {
			n := &model.Node{Hostname: name, Type: model.NodeWorker, EnableGateway: name[0] == 'c',
				DataIP: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), TunnelBridge: model.DeviceID(model.DPID(i + 1).String())}
			if name[0] == 'g' {
				n.Type = model.NodeGateway
			}
			apply(t, db, n)
		}
		got := map[string][]string{}
		for name, peers := range decide.TunnelPeersOf(db.Snapshot().View).ByNode() {
			for _, peer := range peers {
				got[name] = append(got[name], peer.Hostname)
			}
			slices.Sort(got[name])
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: %v, want %s", nodes, got, want)
		}
	}
}

func TestASingleGatewayHasPeersOnlyForHealthChecksInTunnelNetworks(t *testing.T) {
	db := state.New()
	apply(t, db, &model.Network{ID: "overlay", Type: model.NetworkVXLAN, SegmentID: "1"})
	apply(t, db, &model.Network{ID: "flat", Type: model.NetworkFLAT})
	for i, kind := range []model.NodeType{model.NodeGateway, model.NodeWorker} {
		apply(t, db, &model.Node{Hostname: fmt.Sprint("n", i), Type: kind,
			DataIP: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), TunnelBridge: model.DeviceID(model.DPID(i + 1).String())})
	}
	ping := &model.HealthCheck{Type: model.CheckPing}
	for _, c := range []struct {
		network string
		check   *model.HealthCheck
		nodes   int
	}{{"overlay", nil, 0}, {"overlay", ping, 2}, {"flat", ping, 0}} {
		apply(t, db, &model.LoadBalancer{Name: "lb", NetworkID: c.network, HealthCheck: c.check})
		if got := decide.TunnelPeersOf(db.Snapshot().View).ByNode(); len(got) != c.nodes {
			t.Errorf("in %s with check %v: %d nodes have peers, want %d", c.network, c.check, len(got), c.nodes)
		}
	}
}

func TestBFDSessionsAreSpreadAndStayWhenNodesComeAndGo(t *testing.T) {
	for _, combined := range []bool{false, true} {
		db := state.New()
		apply(t, db, &model.Network{ID: "overlay", Type: model.NetworkVXLAN, SegmentID: "1"})
		var before map[string][]*model.Node
		for i := range 200 {
			n := &model.Node{Hostname: fmt.Sprint("n", i), Type: model.NodeWorker, EnableGateway: combined,
				DataIP: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), TunnelBridge: model.DeviceID(model.DPID(i + 1).String())}
			if !combined && i%4 == 0 {
				n.Type = model.NodeGateway
			}
			apply(t, db, n)
			apply(t, db, &model.NodeStatus{Hostname: n.Hostname, Life: n.Created, State: model.NodeComplete})
			peers := decide.TunnelPeersOf(db.Snapshot().View)
			after := peers.ByNode()
			for _, g := range peers.Gateways {
				added := slices.DeleteFunc(slices.Clone(after[g.Hostname]), func(w *model.Node) bool { return w == n || slices.Contains(before[g.Hostname], w) })
				if i > 8 && (g != n && len(added) > 0 || len(after[g.Hostname]) < decide.MaxTunnelPeers) {
					t.Fatalf("with %s, %s has %d sessions, and %d new ones with other nodes", n.Hostname, g.Hostname, len(after[g.Hostname]), len(added))
				}
			}
			before = after
		}
		for name, sessions := range before {
			if len(sessions) > 3*decide.MaxTunnelPeers {
				t.Errorf("combined %t: %s has %d sessions", combined, name, len(sessions))
			}
		}
	}
}
