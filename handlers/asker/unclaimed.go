package asker

import (
	"net/netip"
	"time"

	"kvnet/model"
	"kvnet/model/state"
)

// The gateway copies a client's segment of an unknown connection to all members. If its member has stopped, nobody
// responds, and the client retransmits. It is refused when it has done that so often, and for so long.
const (
	unclaimedRetransmissions = 3
	unclaimedTimeout         = 10 * time.Second
)

// balancedConnection names a client's connection to a frontend during one stay of its router on a gateway.
type balancedConnection struct {
	clientEnd
	frontend netip.AddrPort
	moves    uint64
}

// stall is the time since a client has last sent or acknowledged anything new.
type stall struct {
	seq, ack        uint32
	since           time.Time
	retransmissions int
}

// isUnclaimed takes a client's segment of an unknown connection, and reports whether to give the connection up.
func (w *work) isUnclaimed(db state.View, r *model.Router, s segment, now time.Time) bool {
	status := db.RouterStatus(r.Name)
	if status == nil || s.length == 0 && !s.ends { // the client waits for no acknowledgement
		return false
	}
	k := balancedConnection{clientEnd{r.Name, s.far}, s.to, status.Moves}
	x, known := w.stalls.get(k)
	if known && s.ack == x.ack && int32(s.seq-x.seq) <= 0 {
		x.retransmissions++
	} else {
		x = stall{seq: s.seq, ack: s.ack, since: now}
	}
	w.stalls.add(k, x, now)
	return x.retransmissions >= unclaimedRetransmissions && now.Sub(x.since) >= unclaimedTimeout
}
