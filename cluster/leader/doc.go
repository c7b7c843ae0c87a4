// Package leader acquires and holds the term under which a server leads, and stores
// the leader's decisions.
//
// A term belongs to one life of one process. It is taken in the store by
// compare-and-swap, guards the leader's own writes there, and goes to every
// switch as OpenFlow generation id, so that the switch refuses an earlier
// leader by itself.
//
// # Decisions
//
// table.go has a row for each kind of status, and statuses.go its function. What a function reads
// is recorded, so no list says which change concerns which status.
//
// # The lease
//
// A leader asks the store again and again whether its term is in force, and
// stops a fixed time (Patience) after the last question that was answered with
// yes, measured on the monotonic clock. So one that is cut off from the quorum
// stops by itself. One that is only slow goes on (LeadershipConfig.Keep).
// The lease is not a condition for the next leader, which takes a later
// term as soon as the quorum gives it one: two may act at the same time for as
// long as the lease lasts. That does no harm where terms are checked, which is
// on every switch and on every write to the store; what a leader does elsewhere,
// as in a database of bridges, has to be what any leader would do.
package leader
