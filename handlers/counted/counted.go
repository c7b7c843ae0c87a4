// Package counted has the names by which handlers say what their rules count.
package counted

// As is a set of counters of an object.
type As uint16

// The counters.
const (
	Sent As = 1 << iota
	Received
	Routed // between a router's networks
	FromMember
	ToMember
	Interface // the switch port that the rule matches has the counters
	Unrouted  // the rules that it learns have the counters
	Blocked
	OtherProtocol
)
