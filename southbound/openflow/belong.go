package openflow

import (
	"errors"
	"math"
	"time"

	"kvnet/southbound/openflow/wire"
)

// Signs are what a switch shows of the server that controlled it last.
type Signs struct {
	// Generation is the newest generation id that the switch knows. It is 0 if it
	// knows none: it forgets it when its Open vSwitch is restarted.
	Generation uint64
	// Rules is the number of rules with kvnet's mark on the switch. They are counted
	// only if Generation is not one of kvnet's, which all have an epoch in their upper
	// 32 bits.
	Rules uint64
}

// ofKvnet reports whether a kvnet has made the generation.
func (s Signs) ofKvnet() bool { return s.Generation>>32 != 0 }

// noGeneration is what Open vSwitch answers if it knows no generation.
const noGeneration = math.MaxUint64

func signsOf(generation uint64) Signs {
	if generation == noGeneration {
		generation = 0
	}
	return Signs{Generation: generation}
}

// Examine asks the switches of other clusters again what they know. Whoever has
// become this cluster's meanwhile is asked for the server's role.
func (s *Server) Examine() {
	for _, ses := range s.all() {
		ses.roles.mu.Lock()
		if ses.roles.foreign != "" {
			ses.examine()
		}
		ses.roles.mu.Unlock()
	}
}

// Foreign says why the switch is another cluster's; empty: it isn't, as far as is
// known.
func (s *Session) Foreign() string {
	s.roles.mu.Lock()
	defer s.roles.mu.Unlock()
	return s.roles.foreign
}

// examine asks the switch for its generation, which changes nothing there. It is
// called with the roles locked.
func (s *Session) examine() {
	r := &s.roles
	if r.question != 0 || r.count != 0 {
		return // it is being asked
	}
	r.question, r.asked = s.calls.newXID(), time.Now()
	s.sendRole(roleRequest(r.question, wire.RoleNoChange, 0))
}

// examined takes in the answer to examine, or to the same question after a refusal.
func (s *Session) examined(reply wire.RoleReply) {
	r := &s.roles
	signs := signsOf(reply.Generation)
	r.mu.Lock()
	r.question, r.asked = 0, time.Time{}
	r.role, r.generation = reply.ModelRole(), signs.Generation
	if s.cfg.Foreign == nil || signs.ofKvnet() {
		r.mu.Unlock()
		s.judge(signs)
		return
	}
	r.count, r.asked = s.calls.newXID(), time.Now()
	question := multipartRequest(r.count, wire.MultipartAggregate, flowStatsBody(ownRules))
	r.mu.Unlock()
	s.sendUrgent(question)
}

// counted takes in the number of kvnet's rules on the switch. It is false if xid is
// not that of the question for it.
func (s *Session) counted(xid uint32, body []byte) (mine bool, err error) {
	r := &s.roles
	r.mu.Lock()
	if xid == 0 || xid != r.count {
		r.mu.Unlock()
		return false, nil
	}
	r.count, r.asked = 0, time.Time{}
	signs := Signs{Generation: r.generation}
	r.mu.Unlock()
	if signs.Rules, err = wire.DecodeAggregate(body); err != nil {
		return true, err
	}
	s.judge(signs)
	return true, nil
}

// judge decides by its signs whether the switch is this cluster's. One that is gets
// a request for the server's role, unless it has just refused one.
func (s *Session) judge(signs Signs) {
	var foreign string
	if s.cfg.Foreign != nil {
		foreign = s.cfg.Foreign(s.dpid, signs)
	}
	r := &s.roles
	r.mu.Lock()
	stale, before := r.stale, r.foreign
	r.foreign, r.belongs, r.stale = foreign, foreign == "", false
	r.mu.Unlock()
	switch {
	case foreign != "":
		if foreign != before {
			s.log.Warn("the switch is not programmed", "reason", foreign)
		}
		s.announce(foreign)
	case stale:
		s.staleMaster(signs.Generation)
	default:
		s.requestRole()
	}
}

// taken takes in that a server of another cluster became the switch's master. It is
// false if that server is of this cluster.
func (s *Session) taken(generation uint64) bool {
	if s.cfg.Foreign == nil {
		return false
	}
	foreign := s.cfg.Foreign(s.dpid, signsOf(generation))
	if foreign == "" {
		return false
	}
	r := &s.roles
	r.mu.Lock()
	r.foreign, r.belongs = foreign, false
	r.mu.Unlock()
	s.log.Error("another kvnet has taken the switch", "reason", foreign)
	s.announce(foreign)
	s.cfg.Events.SessionDown(s, errors.New(foreign))
	return true
}
