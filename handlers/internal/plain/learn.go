package plain

import (
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// unknown is the location of a MAC that is not learned.
const unknown = 0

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

var wake = flow.Clone{waking.Load(), resubmit(flow.TableLog)}

// lookUp loads the location of one of the frame's MACs in its outer VLAN, and continues in a table.
func lookUp(mac flow.Field, next uint8) []flow.Action {
	return []flow.Action{
		flow.Move{From: mac, Bits: 32, To: handlers.Field(handlers.RegMACLow)},
		flow.Move{From: mac, FromBit: 32, Bits: 16, To: handlers.Field(handlers.RegMACHigh)},
		flow.Move{From: flow.FieldVLANTCI, Bits: 12, To: handlers.Field(handlers.RegMACHigh), ToBit: 16},
		handlers.Load(handlers.RegLocation, unknown),
		resubmit(flow.TablePlainMACs),
		resubmit(next),
	}
}

// deliver sends a frame to the location of its destination, or floods it.
var deliver = lookUp(flow.FieldEthDst, flow.TablePlainDeliver)

// learnAt returns the actions that learn a frame's source at a location, followed by others.
func learnAt(location uint32, then ...flow.Action) []flow.Action {
	return slices.Concat([]flow.Action{handlers.Load(handlers.RegFromLocation, location)}, lookUp(flow.FieldEthSrc, flow.TablePlainSource), then)
}

// learning returns the rules that add and move MACs. No others have the cookie, so a new one changes few rules.
func (s segment) learning(cookie uint64) []flow.Rule {
	learn := func(table uint8, seconds uint16, limit uint32) flow.Action {
		return flow.LearnMAC{Table: table, HardTimeout: seconds, Cookie: cookie, Limit: limit}
	}
	const groupBit = 1 << 8
	multicast := flow.Match{Registers: s.Exactly().And(handlers.RegMACHigh, groupBit, groupBit)}
	notFound := with(s.match(), handlers.RegLocation, unknown)
	return []flow.Rule{
		rule(flow.TablePlainSource, flow.PriorityException, multicast),
		rule(flow.TablePlainSource, flow.PrioritySpecific, notFound, resubmit(flow.TablePlainLearn), wake),
		rule(flow.TablePlainSource, flow.PriorityGeneral, s.match(),
			handlers.Load(handlers.RegLocation, unknown), resubmit(flow.TablePlainMoved), resubmit(flow.TablePlainMove)),
		rule(flow.TablePlainMove, flow.PrioritySpecific, notFound,
			learn(flow.TablePlainMoved, holdSeconds, moveLimit), learn(flow.TablePlainMACs, ageingSeconds, moveLimit), wake),
		rule(flow.TablePlainLearn, flow.PrioritySpecific, s.match(), learn(flow.TablePlainMACs, ageingSeconds, model.MaxLearnedMACs)),
		rule(flow.TableLog, priorityNetwork, waking.Match(s.match()), flow.CopyToController{ID: unusedControllerID, Meter: flow.MeterIDWake, Rate: wakesPerSecond}),
	}
}

// refresh keeps the MACs that still send from a location. Each location needs this rule, because no match compares two registers.
func (s segment) refresh(location uint32) flow.Rule {
	unmoved := with(with(s.match(), handlers.RegLocation, location), handlers.RegFromLocation, location)
	return rule(flow.TablePlainSource, flow.PrioritySpecific, unmoved, resubmit(flow.TablePlainLearn))
}

// deliverTo is the rule for the frames whose destination is at a location.
func (s segment) deliverTo(location uint32, output ...flow.Action) flow.Rule {
	return rule(flow.TablePlainDeliver, flow.PrioritySpecific, with(s.match(), handlers.RegLocation, location), output...)
}

// flood is the rule for all other frames.
func (s segment) flood(output ...flow.Action) flow.Rule {
	return rule(flow.TablePlainDeliver, flow.PriorityGeneral, s.match(), output...)
}

// markFlooded selects the flood list on br-tun. On br-int it skips the ingress limits, because a meter that drops
// the frame would drop it for the remaining receivers too.
var markFlooded = handlers.Load(handlers.RegMulticast, 1)
