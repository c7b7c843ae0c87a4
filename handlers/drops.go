package handlers

import (
	"kvnet/handlers/counted"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// Counter says what some rules of an object count for its traffic.
type Counter struct {
	Kind  model.Kind
	Table uint8
	As    counted.As
	// If selects among the object's rules in the table.
	If func(flow.Rule) bool
}

// A rule whose drops are counted goes to flow.TableDrops. There the first packet of a port and reason makes the switch
// learn a rule, which counts the later ones. So a port that drops nothing costs no rule, and a stream of drops changes none.

// dropCounterTimeout is how many seconds a counter outlasts its last packet.
const dropCounterTimeout = 3600

func learnCounter(m flow.Match, key flow.CounterKey, cookie uint64) flow.Rule {
	learn := flow.LearnCounter{Table: flow.TableDrops, IdleTimeout: dropCounterTimeout, Cookie: cookie, Key: key}
	return flow.Rule{Table: flow.TableDrops, Match: m, Actions: []flow.Action{learn}}
}

// CountPortDrops is the rule of a bridge with VMs that counts by Subject and RegDirection. It leaves out the receivers of a
// flood, because one broadcast would add a rule for each.
func CountPortDrops() flow.Rule {
	return learnCounter(flow.Match{Registers: reg.Unicast.Match()}, flow.CountByRegisters, 1)
}

const admitted Subject = 1 << 49

// AdmittedBy is the subject of a packet that a router has accepted from one of its internal networks.
func AdmittedBy(router model.MAC) Subject { return admitted | SubjectOf(router) }

// CountUnrouted is the rule that counts a router's packets without a route, by source address. External hosts get no
// counter. The cookie gives each router its own limit, so that no tenant uses up another's counters.
func CountUnrouted(f model.Family, router model.MAC) flow.Rule {
	key := flow.CountByIPv4Source
	if f == model.IPv6 {
		key = flow.CountByIPv6Source
	}
	return learnCounter(AdmittedBy(router).Match(flow.Match{EthType: rule.EtherType(f)}), key, uint64(SubjectOf(router)))
}
