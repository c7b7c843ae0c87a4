package server

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"kvnet/cluster/gossip"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// hearsKind asks another server whether it hears a switch.
const hearsKind = "cluster/hears"

// hearsTimeout bounds the wait for a switch that another server asks about.
const hearsTimeout = 500 * time.Millisecond

// ofGateway reports whether a switch belongs to a gateway. Its silence has to be noticed
// early, because all traffic of its routers depends on it.
func (s *server) ofGateway(d model.DPID) bool {
	n := s.db.Snapshot().NodeByBridge(d)
	return n != nil && n.IsGateway()
}

// echoInterval is openflow.Config.UrgentInterval. Linux delays an acknowledgement by 40 ms, so less would gain nothing.
func (s *server) echoInterval(d model.DPID) time.Duration {
	db := s.db.Snapshot()
	switch {
	case !s.canFailOver(db, d):
		return 0
	case decide.HasMovableConnections(db, db.NodeByBridge(d).Hostname):
		return 40 * time.Millisecond
	}
	return 100 * time.Millisecond
}

// canFailOver reports whether this server would move routers if the switch were lost.
func (s *server) canFailOver(db state.Snapshot, d model.DPID) bool {
	n := db.NodeByBridge(d)
	if s.leading.Load() == nil || n == nil || n.GatewayDPID() != d {
		return false
	}
	for range db.RoutersByGateway(n.Hostname) {
		for other := range db.Gateways() {
			if other != n {
				return true
			}
		}
		break
	}
	return false
}

// serveHears asks the switch anew: what it said a moment ago may precede its failure.
func (s *server) serveHears(ctx context.Context, _ gossip.Member, payload []byte) ([]byte, error) {
	var d model.DPID
	if err := json.Unmarshal(payload, &d); err != nil {
		return nil, fmt.Errorf("read the datapath id of a switch: %w", err)
	}
	x := s.of.Session(d)
	ctx, cancel := context.WithTimeout(ctx, hearsTimeout)
	defer cancel()
	return json.Marshal(x != nil && x.Barrier(ctx) == nil)
}

// heardElsewhere reports whether another server hears a switch. It returns true at the
// first server that does, and false when all have answered or ctx is done.
func (s *server) heardElsewhere(ctx context.Context, d model.DPID) bool {
	return s.anyOtherServer(ctx, hearsKind, d)
}

// anyOtherServer sends a request to all other servers, and reports whether one responds with true.
func (s *server) anyOtherServer(ctx context.Context, kind string, request any) bool {
	g := s.node.Gossip()
	payload, err := json.Marshal(request)
	if g == nil || err != nil {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers, asked := make(chan bool), 0
	for _, m := range g.Members() {
		if m.Name == s.c.Name || m.State != gossip.Alive {
			continue
		}
		asked++
		go func() {
			heard := false
			b, err := g.Call(ctx, m.Name, kind, payload)
			_ = err == nil && json.Unmarshal(b, &heard) == nil // who can't say hears nothing
			select {
			case answers <- heard:
			case <-ctx.Done():
			}
		}()
	}
	for range asked {
		select {
		case heard := <-answers:
			if heard {
				return true
			}
		case <-ctx.Done():
			return false
		}
	}
	return false
}
