// Package rule is how handlers write OpenFlow rules. A rule is one statement that says where it is, which packets it
// takes, and what happens to them:
//
//	set := out.Owner(db, "snat", router)
//	toRouter := set.On(bridge).ToMAC(mac)
//	toRouter.In(flow.TableGwEntry, flow.PriorityInternalDrop).To(prefix).Drop()
//
// # Owners
//
// [For] calls a handler's function for each object of a kind, and again when anything changes that it has read. The
// function gets an [Output], and starts a [Set] there for each owner of rules. A set replaces all that its owner had
// before, so no handler removes a rule. [Set.WaitFor] says why rules are missing.
//
// # Drafts
//
// A [Draft] is an unfinished rule. Its methods return a changed copy, so what several rules have in common is a variable.
//
//	switches  Set.On
//	table     In
//	packets   About (a port), InPort, ToIP, TCP, ToPorts, Tracked, If (a register), ...
//	actions   After, with those of the packages act, reg and flow
//	the end   Do, Goto or Drop
//
// Only the end adds the rule to its set. The order of the other steps matters only among actions, and where two match
// the same field: then the later one counts.
//
// A test fails for a draft that is never finished. A rule without In is invalid, and is not sent to a switch.
//
// # Address families
//
// [ForFamilies] calls the function a second time, with a view of the state that has the IPv6 addresses, if the object
// is dual-stack. The owner's name stays the same in the code. A draft has the family of its set's view, and a method that
// matches a field of IP also matches that family's EtherType. Package act has the actions that depend on the family.
package rule
