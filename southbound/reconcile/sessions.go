package reconcile

import (
	"context"
	"iter"

	"kvnet/model"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// Session is a connection to a switch on which this server is MASTER.
// *openflow.Session implements it.
type Session interface {
	DPID() model.DPID
	Bundle(ctx context.Context, msgs []openflow.Message) error
	Send(ctx context.Context, m openflow.Message) error
	SendAhead(ctx context.Context, msgs []openflow.Message, next func() (replied bool)) error
	Flows(ctx context.Context, q openflow.FlowQuery) ([]openflow.FlowEntry, error)
	// EachFlow hands rules on as they come, while others are still to come.
	EachFlow(ctx context.Context, q openflow.FlowQuery, f func(rules iter.Seq[*openflow.FlowStats])) error
	Groups(ctx context.Context) ([]openflow.GroupEntry, error)
	Meters(ctx context.Context) ([]openflow.MeterConfig, error)
	Close(reason string)
}

// MasterUp says that this server is MASTER of the session's switch, whose ports
// are in the state.
func (e *Engine) MasterUp(s Session) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.targetLocked(s.DPID()).Connect(s)
}

// SessionDown says that a session has ended.
func (e *Engine) SessionDown(s Session, reason error) {
	t := e.existing(s.DPID())
	if t == nil || !t.Connected() {
		return
	}
	t.lostAt.Store(e.cfg.DB.Snapshot().Revision())
	if t.Disconnect(s, reason) {
		t.responders.Disconnected() // the syncer may still wait for the switch
	}
}

// FlowRemoved says that a switch has removed a rule with this cookie; groupGone
// tells that it went with its group.
func (e *Engine) FlowRemoved(s Session, cookie uint64, groupGone bool) {
	if t := e.existing(s.DPID()); t != nil && ruleset.OwnCookie(cookie) {
		t.FlowRemoved(s, cookie, groupGone)
	}
}

// ReasonGroupDelete is OFPRR_GROUP_DELETE (OpenFlow 1.3.5, section 7.4.2).
const ReasonGroupDelete = 3

// Events forwards the events of an OpenFlow server to an Engine. Stale is left to the
// type that embeds it.
type Events struct{ Engine *Engine }

// MasterUp passes the session on.
func (v Events) MasterUp(s *openflow.Session) { v.Engine.MasterUp(s) }

// SessionDown passes the end of the session on.
func (v Events) SessionDown(s *openflow.Session, err error) { v.Engine.SessionDown(s, err) }

// FlowRemoved passes the removal on.
func (v Events) FlowRemoved(s *openflow.Session, f openflow.FlowRemoved) {
	v.Engine.FlowRemoved(s, f.Cookie, f.Reason == ReasonGroupDelete)
}

// PacketIn passes the packet on.
func (v Events) PacketIn(s *openflow.Session, p openflow.PacketIn) { v.Engine.PacketIn(s, p) }
