package decide

import (
	"kvnet/model"
	"kvnet/model/state"
)

// Answer is what a gateway that the leader doesn't hear says on the wire about one of
// its routers.
type Answer int8

// The answers.
const (
	// NotKnown: it was not asked yet, or nobody can ask it.
	NotKnown Answer = iota
	// Serves: it answers on all networks where it speaks for the router, or another
	// server hears it.
	Serves
	// Fails: it doesn't answer on one of them at least, over a path that is known to work.
	Fails
	// Mute: it speaks for the router on no network on which it can be asked.
	Mute
	// Inconclusive: it does not respond, but the gateways that probe it may be at fault. The router stays.
	Inconclusive
)

// Heard reports whether this server hears the switch of a node that has all that a router needs:
// br-gw of a combined node, else br-int.
func Heard(db state.Snapshot, n *model.Node) bool { return Responds(db, n.GatewayDPID()) }

// Responds reports whether a switch is connected to this server, and is not silent.
func Responds(db state.Snapshot, d model.DPID) bool {
	sw := db.Switch(d)
	return sw != nil && sw.Connected && !sw.Silent
}
