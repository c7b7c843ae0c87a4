package connections

import (
	"github.com/gopacket/gopacket/layers"

	"kvnet/handlers"
	"kvnet/model/connlog"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// A switch copies every packet of a denied or unanswered flow, and its meter comes before the agent merges them. So the
// agent mutes a busy flow in the switch, for as long as its lines would be merged.

const (
	// A flow is busy if it has a tenth of its port's burst in an interval, within these bounds.
	minBusyPackets = 3
	maxBusyPackets = 50
	// Each new rule makes the switch revalidate its cached flows. These bound the rules of an interval.
	maxMutesOfPort      = 8
	maxMutesOfNamespace = 32
	// maxCountedFlows is more than the meters pass in an interval.
	maxCountedFlows = 4 * connlog.NodeRate
)

// flowKey is what a rule must match to mute only packets with equal lines.
type flowKey struct {
	tuple
	port                         handlers.Subject
	zone, list, direction, state uint32
}

const mutedStates = flow.CTTrk | flow.CTNew | flow.CTRpl

// busyFlows counts the packets of one bridge during one interval.
type busyFlows struct {
	packets          map[flowKey]uint32
	mutesOfPort      map[handlers.Subject]int
	mutesOfNamespace map[string]int
}

func newBusyFlows() *busyFlows {
	return &busyFlows{packets: map[flowKey]uint32{}, mutesOfPort: map[handlers.Subject]int{}, mutesOfNamespace: map[string]int{}}
}

// mute counts a packet. It returns a rule if that makes its flow busy.
func (b *busyFlows) mute(p openflow.PacketIn, sources connlog.Sources) (flow.Rule, bool) {
	key, ok := flowKeyOf(p)
	if !ok || len(b.packets) >= maxCountedFlows {
		return flow.Rule{}, false
	}
	for _, port := range portsOf(sources, key.port, key.zone) {
		if b.count(key, port) {
			rule := key.muteRule()
			return rule, rule.Validate() == nil // a sender must not be able to end the connection to the switch
		}
	}
	return flow.Rule{}, false
}

func (b *busyFlows) count(key flowKey, port connlog.Port) (mute bool) {
	b.packets[key]++
	busy := min(max(port.Rate/10, minBusyPackets), maxBusyPackets)
	if b.packets[key] != busy || b.mutesOfPort[key.port] == maxMutesOfPort || b.mutesOfNamespace[port.Namespace] == maxMutesOfNamespace {
		return false
	}
	b.mutesOfPort[key.port]++
	b.mutesOfNamespace[port.Namespace]++
	return true
}

// flowKeyOf reports false if a rule would hide lines: a recovery probe may have none, and protocol 0 would match all.
func flowKeyOf(p openflow.PacketIn) (flowKey, bool) {
	t, transport, ok := tupleOf(p.Data)
	if !ok || isReport(p) || t.protocol == 0 || t.protocol == layers.IPProtocolTCP && isRecoveryProbe(transport) {
		return flowKey{}, false
	}
	return flowKey{
		tuple: t, port: handlers.Subject(p.Metadata), state: p.CTState & mutedStates,
		zone: p.Registers[handlers.RegZone], list: p.Registers[handlers.RegLog], direction: p.Registers[handlers.RegDirection],
	}, true
}

// muteRule matches the packet's own headers, whose prefixes the switch tracks. So other peers still share their cached flows.
func (k flowKey) muteRule() flow.Rule {
	m := k.port.Match(flow.Match{
		Registers: flow.Register(handlers.RegZone, k.zone).And(handlers.RegLog, k.list, allBits).And(handlers.RegDirection, k.direction, allBits),
		CTState:   flow.Masked32{Value: k.state, Mask: mutedStates},
		EthType:   flow.EthTypeIPv4, IPProto: uint8(k.protocol), IPSrc: flow.Host(k.source.Addr()), IPDst: flow.Host(k.destination.Addr()),
	})
	if k.source.Addr().Is6() {
		m.EthType = flow.EthTypeIPv6
	}
	if k.hasPorts() {
		m.TPSrc = flow.ExactPort(k.source.Port())
		m.TPDst = flow.ExactPort(k.destination.Port())
	}
	return flow.Rule{Table: flow.TableLogFilter, Priority: priorityMuted, Match: m, Actions: []flow.Action{toStep(connlog.StepMuted)}}
}
