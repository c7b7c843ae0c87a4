package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kvnet/cluster/gossip"
)

// passedKind hands a call of REST to the leader. The gossip carries it, because the leader's REST may
// listen on loopback only.
const passedKind = "rest/passed"

// maxPassedCalls bounds how many of them the leader works on. They share the gossip's workers with
// the requests that keep the cluster together.
const maxPassedCalls = 4

// toLeader implements rest.Leader.
type toLeader struct{ s *server }

// name returns the name of the leader if that is another server and alive.
func (l toLeader) name() string {
	st, g := l.s.node.Store(), l.s.node.Gossip()
	if st == nil || g == nil || l.s.leading.Load() != nil {
		return ""
	}
	t, _ := st.Leader()
	if t.Name == l.s.c.Name || !slices.ContainsFunc(g.Members(), func(m gossip.Member) bool { return m.Name == t.Name && m.State == gossip.Alive }) {
		return ""
	}
	return t.Name
}

func (l toLeader) Elsewhere() bool { return l.name() != "" }

func (l toLeader) Ask(ctx context.Context, request []byte) ([]byte, error) {
	g, name := l.s.node.Gossip(), l.name()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { // a leader that has failed will never answer
		defer cancel(errors.New("it is no longer the leader"))
		for changed := g.Changes(); ctx.Err() == nil && l.name() == name; changed = g.Changes() {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}()
	answer, err := g.Call(ctx, name, passedKind, request)
	if err != nil {
		return nil, fmt.Errorf("%w; %w", err, l.s.node.NotLeading())
	}
	return answer, nil
}

func (s *server) servePassed(ctx context.Context, _ gossip.Member, request []byte) ([]byte, error) {
	defer s.passedCalls.Add(-1)
	if s.passedCalls.Add(1) > maxPassedCalls {
		return nil, gossip.ErrBusy
	}
	return s.rest.AnswerPassed(ctx, request)
}
