package plain

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// unknown is the location of a MAC that is not learned.
var unknown = reg.Location.Is(0)

const (
	ageingSeconds = 300
	// holdSeconds is how long a MAC stays after a move. Otherwise the counters of its old cached flows would move it
	// back, and two guests with one MAC would keep the switch revalidating.
	holdSeconds = 1
	// moveLimit is above the table's size. A move adds no entry, but the switch would refuse it at the limit.
	moveLimit = 2 * model.MaxLearnedMACs
)

// Cached flows follow a learned rule only when the main thread of ovs-vswitchd runs, which may sleep for 500 ms.
// A copy for a controller wakes it, even if no connection has the id.
const (
	unusedControllerID = 99
	wakesPerSecond     = 20
	// waking keeps these copies apart from those of the connection log, which reuses the segment's register.
	waking handlers.Subject = 1 << 51
)

var wake = flow.Clone{waking.Load(), act.Resubmit(flow.TableLog)}

// lookUp loads the location of one of the frame's MACs in its outer VLAN, and continues in a table.
func lookUp(mac flow.Field, next uint8) []flow.Action {
	return []flow.Action{
		flow.Move{From: mac, Bits: 32, To: reg.MACLow.Field()},
		flow.Move{From: mac, FromBit: 32, Bits: 16, To: reg.MACHigh.Field()},
		flow.Move{From: flow.FieldVLANTCI, Bits: 12, To: reg.MACHigh.Field(), ToBit: 16},
		unknown.Load(),
		act.Resubmit(flow.TablePlainMACs),
		act.Resubmit(next),
	}
}

// deliver sends a frame to the location of its destination, or floods it.
var deliver = lookUp(flow.FieldEthDst, flow.TablePlainDeliver)

// learnAt returns the actions that learn a frame's source at a location.
func learnAt(location uint32) []flow.Action {
	return append([]flow.Action{reg.FromLocation.Is(location).Load()}, lookUp(flow.FieldEthSrc, flow.TablePlainSource)...)
}

// learning writes the rules that add and move MACs. No others have the cookie, so a new one changes few rules.
func learning(network rule.Draft, cookie uint64) {
	learn := func(table uint8, seconds uint16, limit uint32) flow.Action {
		return flow.LearnMAC{Table: table, HardTimeout: seconds, Cookie: cookie, Limit: limit}
	}
	const groupBit = 1 << 8
	network.In(flow.TablePlainSource, flow.PriorityException).If(reg.MACHigh.Bits(groupBit, groupBit)).Drop()
	network.In(flow.TablePlainSource, flow.PrioritySpecific).If(unknown).Do(act.Resubmit(flow.TablePlainLearn), wake)
	network.In(flow.TablePlainSource, flow.PriorityGeneral).
		Do(unknown.Load(), act.Resubmit(flow.TablePlainMoved), act.Resubmit(flow.TablePlainMove))
	network.In(flow.TablePlainMove, flow.PrioritySpecific).If(unknown).
		Do(learn(flow.TablePlainMoved, holdSeconds, moveLimit), learn(flow.TablePlainMACs, ageingSeconds, moveLimit), wake)
	network.In(flow.TablePlainLearn, flow.PrioritySpecific).Do(learn(flow.TablePlainMACs, ageingSeconds, model.MaxLearnedMACs))
	network.In(flow.TableLog, priorityNetwork).Subject(uint64(waking)).
		Do(flow.CopyToController{ID: unusedControllerID, Meter: flow.MeterIDWake, Rate: wakesPerSecond})
}

// refresh keeps the MACs that still send from a location. Each location needs this rule, because no match compares two registers.
func refresh(network rule.Draft, location uint32) {
	unmoved := network.If(reg.Location.Is(location)).If(reg.FromLocation.Is(location))
	unmoved.In(flow.TablePlainSource, flow.PrioritySpecific).Do(act.Resubmit(flow.TablePlainLearn))
}

// toLocation starts the rule for the frames whose destination is at a location.
func toLocation(network rule.Draft, location uint32) rule.Draft {
	return network.In(flow.TablePlainDeliver, flow.PrioritySpecific).If(reg.Location.Is(location))
}

// markFlooded selects the flood list on br-tun. On br-int it skips the ingress limits, because a meter that drops
// the frame would drop it for the remaining receivers too.
var markFlooded flow.Action = reg.Multicast.Load()
