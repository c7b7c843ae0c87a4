// Package reconcile makes switches equal to what the handlers want: it keeps the
// desired tables by owner, sends each switch the difference in atomic bundles, in
// an order that loses no packet, and audits what is there.
//
// The Engine plans: it takes changes of the state, asks the handlers for the
// rules of the owners concerned and turns them into claims on the tables of
// switches. A target stands for one switch: it knows what is claimed and what the
// switch holds, and its own goroutine is the only one that writes to the switch.
//
// A target has a small cell for each rule. Match, actions and encoding are in a ruleSpec, which
// all switches share on which an owner wants the same rule. A rule that a handler gives once for
// many switches is in a ruleSet, and has a cell only while it needs attention (folded.go).
//
// Lock order: Engine.mu or pendingWaves.mu, then target.mu, then one of announcer.mu, ruleSet.mu,
// Engine.targetsMu and target.lookupMu. Packet-ins take only the last two. No lock is held
// over I/O.
package reconcile
