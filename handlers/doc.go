// Package handlers holds what handlers share. Their contract is in southbound/desired.
//
// A handler is a set of pure functions from the state to the rules and groups that
// must exist on the switches. It knows nothing of changes: what its functions read is
// recorded, and who has read something that changes is computed again. Installing,
// removing, repairing and taking over are the work of southbound/reconcile.
//
// Handlers write rules with package internal/rule, not with desired.For and desired.Give.
// [SiteOf] says where a router's rules go, [BridgesOf] a port's, [SwitchesOf] a network's, and [SwitchesOn] a worker's.
package handlers
