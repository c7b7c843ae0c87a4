package bgp

import (
	"log/slog"
	"sync"

	"kvnet/model"
)

// failure says why a session is not established. Both fields are for people.
type failure struct{ cause, remedy string }

var (
	connecting      = failure{"it is connecting", "try again"}
	tooManyRoutes   = failure{"the peer sends too many routes", "on the peer, export to kvnet only the EVPN routes of its VNIs, or no routes"}
	nobodyConnected = failure{"it has not connected", "check that the other side lists this server with its port, and has the same password"}
	// connectionLost is the end of a session without a notification or a timeout.
	connectionLost = failure{"the connection was lost", checkPeer}
)

// sessionState is what is known of a session.
type sessionState struct {
	// failure is zero while the session is established.
	failure
	// The peer's capabilities, while it is established.
	gracefulRestart bool
	families        []model.Family
	// hasEVPN says that the peer takes that family, and evpnRestart that it keeps its routes in a graceful restart.
	hasEVPN, evpnRestart bool
	// supplied says that the peer has been sent the routes, and that this server is not about to close the session.
	supplied bool
}

func (s sessionState) established() bool { return s.failure == failure{} }

// session holds the state of the session with a peer, which the speaker's goroutines write, and logs its changes.
type session struct {
	log *slog.Logger
	// onEstablished is called for each new connection.
	onEstablished func()

	mu    sync.Mutex
	state sessionState
	// lastEnd is why the last established session ended.
	lastEnd failure
	// logged keeps failures that alternate from filling the log.
	logged map[failure]bool
}

func newSession(log *slog.Logger, onEstablished func()) *session {
	return &session{log: log, onEstablished: onEstablished, state: sessionState{failure: connecting}, logged: map[failure]bool{}}
}

func (s *session) get() sessionState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// peerMayBeRestarting reports whether the last session ended as it does in the peer's graceful restart.
func (s *session) peerMayBeRestarting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastEnd == connectionLost
}

func (s *session) establish(state sessionState) {
	s.mu.Lock()
	s.state = state
	clear(s.logged)
	s.mu.Unlock()
	s.onEstablished()
	s.log.Info("the BGP session is established", "graceful_restart", state.gracefulRestart)
}

// resume is establish for a connection that has never ended.
func (s *session) resume(state sessionState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.state.established() && s.state.failure != tooManyRoutes {
		s.state = state
	}
}

func (s *session) setSupplied(supplied bool) {
	s.mu.Lock()
	supplied = supplied && s.state.established()
	before := s.state.supplied
	s.state.supplied = supplied
	s.mu.Unlock()
	if supplied && !before {
		s.log.Info("the BGP peer has been sent all routes")
	}
}

func (s *session) fail(f failure) {
	s.mu.Lock()
	if s.state.failure == tooManyRoutes { // it is final, and the notification that follows says less
		s.mu.Unlock()
		return
	}
	if s.state.established() {
		s.lastEnd = f
	}
	s.state = sessionState{failure: f}
	again := s.logged[f]
	s.logged[f] = true
	s.mu.Unlock()
	if !again {
		s.log.Warn("the BGP session is down", "cause", f.cause)
	}
}
