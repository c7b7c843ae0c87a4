// Package ruleset has the immutable values that pass from the planner to the syncers.
//
// A Block holds the encoded rules that one owner wants in one Set. A Set belongs to one switch, or is shared by many.
// A Version lists the sets of a switch. Versions share what they have in common, so comparing two costs
// only as much as they differ. A Target adds the switch's port numbers, and resolves a version into Flows,
// which are the rules as they are sent.
package ruleset
