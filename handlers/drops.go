package handlers

import (
	"kvnet/model"
	"kvnet/southbound/flow"
)

// A rule whose drops are counted goes to flow.TableDrops. There the first packet of a port and reason makes the switch
// learn a rule, which counts the later ones. So a port that drops nothing costs no rule, and a stream of drops changes none.

// dropCounterTimeout is how many seconds a counter outlasts its last packet.
const dropCounterTimeout = 3600

func learnCounter(m flow.Match, key flow.CounterKey) flow.Rule {
	learn := flow.LearnCounter{Table: flow.TableDrops, IdleTimeout: dropCounterTimeout, Cookie: 1 + uint64(key), Key: key}
	return flow.Rule{Table: flow.TableDrops, Match: m, Actions: []flow.Action{learn}}
}

// CountPortDrops is the rule of a bridge with VMs that counts by Subject and RegDirection. It leaves out the receivers of a
// flood, because one broadcast would add a rule for each.
func CountPortDrops() flow.Rule {
	return learnCounter(flow.Match{Registers: flow.Register(RegMulticast, 0)}, flow.CountByRegisters)
}

const admitted Subject = 1 << 49

// AdmittedBy is the subject of a packet that a router has accepted from one of its internal networks.
func AdmittedBy(router model.MAC) Subject { return admitted | SubjectOf(router) }

// CountUnrouted is the rule that counts packets without a route, by AdmittedBy and source address. External hosts get no counter.
func CountUnrouted(f model.Family) flow.Rule {
	m := flow.Match{EthType: flow.EthTypeIPv4, Metadata: flow.Masked64{Value: uint64(admitted), Mask: uint64(admitted)}}
	if f == model.IPv6 {
		return learnCounter(m, flow.CountByIPv6Source)
	}
	return learnCounter(m, flow.CountByIPv4Source)
}
