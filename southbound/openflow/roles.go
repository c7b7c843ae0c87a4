package openflow

import (
	"fmt"
	"sync"
	"time"

	"kvnet/model"
	"kvnet/southbound/openflow/wire"
)

// roles is the state of a session's role. A connection is EQUAL until the switch
// has answered the first role request; that may write, so nothing is written
// before (see master).
type roles struct {
	mu         sync.Mutex
	portsKnown bool
	role       model.Role
	generation uint64

	belongs bool   // the switch is known to be this cluster's
	foreign string // why it is another cluster's; empty: it isn't, as far as is known

	wanted    Role      // of the newest request
	xid       uint32    // of the newest request; 0: none
	asked     time.Time // when the switch was asked last; zero: it has answered
	question  uint32    // transaction id of a question for the generation; 0: none
	count     uint32    // transaction id of a question for the number of kvnet's rules; 0: none
	stale     bool      // the question follows a refused request for the role MASTER
	announced bool      // Observer knows the switch
}

// Role is the role that the switch has confirmed last, with the generation.
func (s *Session) Role() (model.Role, uint64) {
	s.roles.mu.Lock()
	defer s.roles.mu.Unlock()
	return s.roles.role, s.roles.generation
}

func (s *Session) ready() bool {
	s.roles.mu.Lock()
	defer s.roles.mu.Unlock()
	return s.roles.portsKnown && !s.ended()
}

// master reports whether this server may write: it still wants to be master, and
// the switch has confirmed that with the present generation.
func (s *Session) master() bool {
	s.roles.mu.Lock()
	defer s.roles.mu.Unlock()
	return s.roles.master()
}

func (r *roles) master() bool {
	return r.wanted.Master && r.role == model.RoleMaster && r.generation == r.wanted.Generation
}

func (r *roles) waitingSince() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.asked
}

// requestRole asks the switch for the server's present role, once its ports are
// known and it is known to be this cluster's.
func (s *Session) requestRole() {
	r := &s.roles
	r.mu.Lock()
	defer r.mu.Unlock()
	// Read under the lock, so that the newest request is for the newest role.
	want := s.srv.role.Load()
	if !r.portsKnown || want == nil {
		return
	}
	if s.cfg.Foreign != nil && !r.belongs {
		s.examine()
		return
	}
	r.wanted, r.xid, r.asked, r.question = *want, s.calls.newXID(), time.Now(), 0
	s.sendRole(want.request(r.xid))
}

// roleReply takes in an answer to a role request. The answer to a request that a
// newer one has replaced tells the role, but settles nothing.
func (s *Session) roleReply(xid uint32, reply wire.RoleReply) error {
	r := &s.roles
	r.mu.Lock()
	if xid == r.question && xid != 0 {
		r.mu.Unlock()
		s.examined(reply)
		return nil
	}
	r.take(reply)
	newest, wanted, role, master := xid == r.xid, r.wanted, r.role, r.master()
	if newest {
		r.asked = time.Time{}
	}
	r.mu.Unlock()
	switch {
	case !newest:
		return nil
	case wanted.Master && !master, !wanted.Master && role != model.RoleSlave:
		return fmt.Errorf("the switch answered a role request (%+v) with role %d, generation %d", wanted, reply.Role, reply.Generation)
	}
	s.announce("")
	if master {
		s.cfg.Events.MasterUp(s)
	}
	return nil
}

// staleMaster tells that the switch has refused the role MASTER, because it knows a
// newer generation of this cluster.
func (s *Session) staleMaster(generation uint64) {
	s.roles.mu.Lock()
	wanted := s.roles.wanted
	s.roles.mu.Unlock()
	s.announce(fmt.Sprintf("the switch refused the role MASTER with generation %d: it knows generation %d", wanted.Generation, generation))
	s.cfg.Events.Stale(s, generation)
}

// roleRefused takes in an error about a role request. A connection whose SLAVE
// request was refused stays EQUAL and could write, so it is ended. If a MASTER
// request was refused as stale, the switch's generation is read.
func (s *Session) roleRefused(e wire.Error) (mine bool, err error) {
	r := &s.roles
	r.mu.Lock()
	wanted, newest, question := r.wanted, e.XID == r.xid, e.XID == r.question || e.XID == r.count
	stale := newest && wanted.Master && e.Type == wire.ErrorRoleRequestFailed && e.Code == wire.CodeStale
	if stale {
		r.question, r.asked, r.stale = s.calls.newXID(), time.Now(), true
	}
	ask := roleRequest(r.question, wire.RoleNoChange, 0)
	r.mu.Unlock()
	switch {
	case e.XID == 0 || !newest && !question:
		return false, nil
	case !stale:
		return true, fmt.Errorf("the switch refused a role request (%+v): %s", wanted, e.Text())
	}
	s.sendUrgent(ask)
	return true, nil
}

// deposed takes in that the switch gave this connection another role by itself,
// because another server became its master.
func (s *Session) deposed(st wire.RoleReply) {
	r := &s.roles
	r.mu.Lock()
	// A request of ours with a newer generation may be on its way.
	stale := r.wanted.Master && int64(st.Generation-r.wanted.Generation) >= 0
	r.role, r.generation = st.ModelRole(), st.Generation
	r.mu.Unlock()
	if s.taken(st.Generation) {
		return
	}
	s.announce(fmt.Sprintf("the switch made another server its master, with generation %d", st.Generation))
	if stale {
		s.cfg.Events.Stale(s, st.Generation)
	}
}

// announce tells Observer of the switch, or of what changed. It waits for that, because
// the event that follows relies on the state.
func (s *Session) announce(problem string) {
	role, generation := s.Role()
	foreign := s.Foreign() != ""
	if s.roles.announced {
		s.reportAndWait(func() {
			s.cfg.Observer.SwitchChanged(s.dpid, func(sw *model.Switch) {
				sw.Role, sw.Generation, sw.LastError, sw.Foreign = role, generation, problem, foreign
			})
		})
		return
	}
	s.roles.announced = true
	sw := model.Switch{
		DPID: s.dpid, Address: s.RemoteAddr(), Version: s.version, TLS: s.overTLS(), Connected: true, Role: role, Generation: generation,
		Since: time.Now(), LastError: problem, Foreign: foreign,
	}
	s.reportAndWait(func() { s.cfg.Observer.SwitchConnected(sw, s.portList()) })
}
