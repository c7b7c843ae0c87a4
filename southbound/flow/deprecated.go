package flow

// Priorities of load balancer rules in an earlier release.
//
// Deprecated: no handler emits these rules.
const (
	PriorityLBShared uint16 = 41501
	PriorityLBLeave  uint16 = 40400
)
