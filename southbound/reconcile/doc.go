// Package reconcile makes switches equal to what the handlers want.
//
//	handlers → planner → immutable versions → a syncer for each switch → confirmations
//
// The Engine only connects its internal packages:
//
//   - plan runs the handlers for what has changed, and publishes the versions of package ruleset.
//   - switchsync brings one switch to its latest version.
//   - waves delays deletions until the other switches have their additions.
//   - zones, announce and adopt act on what a switch has confirmed.
package reconcile
