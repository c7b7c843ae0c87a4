package decide

import (
	"cmp"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// MaxTunnelPeers is how many workers a gateway checks its tunnels against.
const MaxTunnelPeers = 3

// TunnelPeers are the nodes that check the tunnels between them: each gateway with each worker. All gateways
// have the same workers, so a worker's own fault looks alike from all of them.
type TunnelPeers struct{ Gateways, Workers []*model.Node }

// TunnelPeersOf chooses the peers, COMPLETE workers first. There are none unless a router could move for
// the sake of its tunnels: that takes two gateways and a tunnel network.
func TunnelPeersOf(db state.View) TunnelPeers {
	gateways := withTunnels(db, model.NodeGateway)
	if len(gateways) < 2 || !hasTunnelNetwork(db) {
		return TunnelPeers{}
	}
	workers := withTunnels(db, model.NodeWorker)
	if len(workers) == 0 {
		return TunnelPeers{}
	}
	scores := map[*model.Node]uint64{} // a hash spreads the peers over the racks
	for _, n := range workers {
		scores[n] = score("", n.Hostname)
	}
	slices.SortStableFunc(workers, func(a, b *model.Node) int { return cmp.Compare(scores[a], scores[b]) })
	var complete, others []*model.Node
	for _, n := range workers {
		if db.NodeState(n.Hostname) != model.NodeComplete {
			others = append(others, n)
		} else if complete = append(complete, n); len(complete) == MaxTunnelPeers {
			break
		}
	}
	workers = slices.Concat(complete, others)[:min(len(workers), MaxTunnelPeers)]
	slices.SortFunc(workers, func(a, b *model.Node) int { return cmp.Compare(a.Hostname, b.Hostname) })
	return TunnelPeers{gateways, workers}
}

// Of returns the peers of a node.
func (p TunnelPeers) Of(hostname string) []*model.Node {
	named := func(n *model.Node) bool { return n.Hostname == hostname }
	switch {
	case slices.ContainsFunc(p.Gateways, named):
		return p.Workers
	case slices.ContainsFunc(p.Workers, named):
		return p.Gateways
	}
	return nil
}

// ChangesTunnelPeers reports whether a change may alter the result of TunnelPeersOf.
func ChangesTunnelPeers(c model.Change) bool {
	switch c.Kind {
	case model.KindNode:
		return true
	case model.KindNodeStatus:
		old, now := model.OldNew[*model.NodeStatus](c)
		return old == nil || now == nil || old.State != now.State || old.Life != now.Life
	case model.KindNetwork:
		old, now := model.OldNew[*model.Network](c)
		return (old != nil && old.Type.IsTunnel()) != (now != nil && now.Type.IsTunnel())
	}
	return false
}

func withTunnels(db state.View, t model.NodeType) (out []*model.Node) {
	for n := range db.NodesByType(t) {
		if n.DataIP.Is4() && n.TunnelDPID() != 0 {
			out = append(out, n)
		}
	}
	return out
}

func hasTunnelNetwork(db state.View) bool {
	for n := range db.Networks() {
		if n.Type.IsTunnel() {
			return true
		}
	}
	return false
}
