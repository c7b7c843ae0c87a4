package agents

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"kvnet/agentapi"
	"kvnet/internal/jsonl"
)

// namesDelay combines a burst of changes into one line.
const namesDelay = 50 * time.Millisecond

// errProvisional keeps an empty, outdated or partly rebuilt store from erasing the names of VMs that still run.
var errProvisional = &statusError{http.StatusServiceUnavailable, errors.New("no switch has accepted the server's store yet, or it is being restored")}

// serveNames streams until the agent hangs up, its certificate no longer counts, or the server loses its quorum.
func (s *Service) serveNames(w http.ResponseWriter, r *http.Request) {
	node, refusal := s.verifyNode(r)
	if refusal != nil {
		refusal.write(w)
		return
	}
	if s.sharedSettings().Provisional {
		errProvisional.write(w)
		return
	}
	sub := s.names.Subscribe(node)
	defer sub.Close()
	update, bridges, loaded := sub.Take()
	if !loaded {
		errNotLoaded.write(w)
		return
	}
	w.Header().Set("Content-Type", jsonl.ContentType)
	stream := http.NewResponseController(w)
	verified := time.Now()
	keepalive := time.NewTicker(agentapi.NamesKeepalive)
	defer keepalive.Stop()
	var sent agentapi.Sections
	for {
		line := agentapi.Names{Update: update, Bridges: bridges}
		line.Log = changedSection(&sent.Log, s.names.LogOn(node))
		moves, movesChanged := s.moves.On(node)
		line.Moves = changedSection(&sent.Moves, moves)
		// The server's timeouts are for whole requests.
		deadline := time.Now().Add(3 * agentapi.NamesKeepalive)
		err := errors.Join(stream.SetReadDeadline(deadline), stream.SetWriteDeadline(deadline))
		if err != nil || json.NewEncoder(w).Encode(line) != nil || stream.Flush() != nil {
			return // the agent connects again
		}
		select {
		case <-movesChanged:
		case <-sub.Changed():
		case <-keepalive.C:
			if s.checkCurrent(r.Context()) != nil {
				return
			}
		case <-r.Context().Done():
		}
		select {
		case <-movesChanged: // connections wait for the last snapshot
		case <-time.After(namesDelay):
		case <-r.Context().Done():
			return
		}
		if time.Since(verified) > time.Minute {
			if _, refusal := s.verifyNode(r); refusal != nil {
				return
			}
			verified = time.Now()
		}
		select {
		case <-sub.Changed(): // this line has that change too, so the next one would be empty
		default:
		}
		update, bridges, _ = sub.Take()
	}
}

// changedSection returns a section for the next line, or nil if it is the one that was sent last. One that has gone is sent empty.
func changedSection[T any](sent **T, current *T) *T {
	if current == *sent {
		return nil
	}
	*sent = current
	return cmp.Or(current, new(T))
}

// verifyNode returns the node that a request's certificate stands for in the current state.
func (s *Service) verifyNode(r *http.Request) (string, *statusError) {
	id, refusal := s.verifyClient(r)
	if refusal != nil {
		return "", refusal
	}
	if refusal := s.checkCurrent(r.Context()); refusal != nil {
		return "", refusal
	}
	return id.Node, checkNodeObject(s.c.DB.Snapshot(), id)
}
