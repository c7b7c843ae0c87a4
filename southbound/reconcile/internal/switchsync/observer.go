package switchsync

import (
	"context"
	"iter"
	"time"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// Observer follows what a syncer does, in the goroutine of Follow or Run. It must not keep a flow. An error ends the session.
type Observer interface {
	// Wanted says that the switch should have a flow, or no longer. It must not block.
	Wanted(f *ruleset.Flow, wanted bool)
	// Installed says that the switch has confirmed a flow in its slot, or that the slot is empty.
	// It may repeat itself, and must not block. Of the flows of an empty switch, it may get only the stateful ones, as may Sending.
	Installed(f *ruleset.Flow, installed bool)
	// Read says what the switch has at the start of a session.
	Read(ctx context.Context, c *Conn, r Reading) error
	// Sending precedes the bundles that add some flows, and returns the packets to send at their end.
	Sending(ctx context.Context, c *Conn, additions []*ruleset.Flow) ([]Packet, error)
	// Idle says that nothing more can be sent now, and returns when to call it again; zero: no need.
	Idle(ctx context.Context, c *Conn) (time.Time, error)
	// Disconnected says that there is no session. It may repeat itself.
	Disconnected()
}

// Packet is a packet-out. Its owner backs off if the switch refuses it.
type Packet struct {
	Owner   flow.Owner
	Message openflow.Message
}

// Reading is what a switch has of kvnet's, besides Conn.Unwanted.
type Reading struct {
	// Wanted yields the wanted, stateful flows that the switch has, without their bytes, and their ages.
	Wanted iter.Seq2[*ruleset.Flow, time.Duration]
	// Markers are the rules in flow.TableGwEmptyZones, which the syncer leaves to the observer.
	Markers []flow.Rule
}
