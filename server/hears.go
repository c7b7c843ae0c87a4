package server

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"kvnet/cluster/gossip"
	"kvnet/model"
)

// hearsKind asks another server whether it hears a switch.
const hearsKind = "cluster/hears"

// hearsTimeout bounds the wait for a switch that another server asks about.
const hearsTimeout = 500 * time.Millisecond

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
