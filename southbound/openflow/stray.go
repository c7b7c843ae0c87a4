package openflow

import (
	"errors"
	"maps"
	"net/netip"
	"sync"
	"time"

	"kvnet/model"
	"kvnet/southbound/openflow/wire"
)

// ErrUnknownNode is the error of an Authorizer for a valid certificate whose node does not exist.
var ErrUnknownNode = errors.New("the node does not exist")

// Stray is a switch that is refused, because another host has its datapath id or its node does not exist.
type Stray struct {
	DPID    model.DPID
	Address netip.Addr
	// Holder is the other host, or else Node is the name in the switch's certificate.
	Holder netip.Addr
	Node   string
}

const (
	maxStrays = 4096
	// strayLifetime is longer than a switch waits between two connections.
	strayLifetime = 20 * time.Second
	// orphanHold is the time in which a leader can still learn of a node, as from Kubernetes after a restore.
	orphanHold = 10 * time.Second
)

type strayKey struct {
	dpid    model.DPID
	address netip.Addr
}

type stray struct {
	Stray
	first, last time.Time
	// confirmed is false while the holder's session may be a former one of the same switch.
	confirmed bool
	// copied says that the holder is the node itself.
	copied bool
	// clearFrom is when the leader may delete its rules; zero: it has not met a leader.
	clearFrom time.Time
}

// strays remembers refused switches for as long as they keep connecting.
type strays struct {
	mu  sync.Mutex
	all map[strayKey]*stray
}

func (s *Session) remoteIP() netip.Addr {
	address, _ := netip.ParseAddr(host(s.conn)) // a Unix socket has none
	return address.Unmap()
}

func (x *stray) expired() bool { return time.Since(x.last) > strayLifetime }

// update calls change with the entry of a session's switch, if it has one or create is set.
func (t *strays) update(s *Session, create bool, change func(*stray)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := strayKey{s.dpid, s.remoteIP()}
	x := t.all[key]
	if x == nil || x.expired() {
		if !create {
			return
		}
		maps.DeleteFunc(t.all, func(_ strayKey, x *stray) bool { return x.expired() })
		if len(t.all) >= maxStrays {
			return
		}
		x = &stray{DPID: key.dpid, Address: key.address, first: time.Now()}
		t.all[key] = x
	}
	x.last = time.Now()
	change(x)
}

func (t *strays) addOrphan(s *Session, node string) {
	t.update(s, true, func(x *stray) {
		x.Node = node
		x.confirmed = true
	})
}

func (t *strays) addDuplicate(s, holder *Session, holderIsNode bool) {
	// One bridge connects twice if two of its controllers are addresses of this server.
	if s.conn.LocalAddr().String() != holder.conn.LocalAddr().String() {
		return
	}
	t.update(s, true, func(x *stray) {
		x.Holder = holder.remoteIP()
		x.Node = ""
		x.confirmed = holder.LastHeard().After(x.first)
		x.copied = x.confirmed && holderIsNode
	})
}

// isCopy reports whether a switch was seen beside its node's own. It must not step in while that restarts.
func (t *strays) isCopy(s *Session) (copied bool) {
	t.update(s, false, func(x *stray) { copied = x.copied })
	return copied
}

func (t *strays) remove(s *Session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.all, strayKey{s.dpid, s.remoteIP()})
}

// mayClear reports whether the leader may delete the rules of a refused switch now.
func (t *strays) mayClear(s *Session) (may bool) {
	t.update(s, false, func(x *stray) {
		if x.clearFrom.IsZero() {
			x.clearFrom = time.Now().Add(orphanHold)
		}
		may = x.copied || x.Node != "" && time.Now().After(x.clearFrom)
	})
	return may
}

// Strays lists the refused switches that keep connecting.
func (s *Server) Strays() (out []Stray) {
	s.strays.mu.Lock()
	defer s.strays.mu.Unlock()
	for _, x := range s.strays.all {
		if x.confirmed && !x.expired() {
			out = append(out, x.Stray)
		}
	}
	return out
}

// refuse ends a session that was not registered. A stray switch may still respond for routers that are
// elsewhere now, so the leader first asks for its generation, and handleRefused deletes its rules.
func (s *Session) refuse(reason error) error {
	s.stage = stageRefused
	s.refusal = reason
	if role := s.srv.role.Load(); role == nil || !role.Master || !s.srv.strays.mayClear(s) {
		return reason
	}
	s.sendUrgent(roleRequest(s.calls.newXID(), wire.RoleNoChange, 0))
	return nil
}

func (s *Session) handleRefused(h wire.Header, msg []byte) error {
	if h.Type == wire.TypeBarrierReply {
		return s.refusal
	}
	if h.Type != wire.TypeRoleReply {
		return nil
	}
	reply, err := wire.DecodeRoleReply(msg)
	if err != nil {
		return err
	}
	signs := signsOf(reply.Generation)
	signs.Rules = 1 // without rules, the deletion has no effect
	role := s.srv.role.Load()
	if !role.Master || signs.Generation > role.Generation || s.cfg.Foreign != nil && s.cfg.Foreign(s.dpid, signs) != "" {
		return s.refusal
	}
	s.sendUrgent(appendMessage(nil, s.calls.newXID(), DeleteFlows(ownRules.Table, ownRules.Cookie, ownRules.Mask)))
	s.sendUrgent(newMessage(wire.TypeBarrierRequest, s.calls.newXID(), nil))
	return nil
}
