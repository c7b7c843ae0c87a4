package handlers

import (
	"hash/fnv"
	"iter"
	"maps"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// These actions apply the bandwidth limits of the Subject. They drop a packet over the limit, and with it all
// later actions, also those outside a clone. So the receivers of a flood must not use them.
var (
	LimitIngress flow.Action = flow.Resubmit{Table: flow.TableIngressLimit}
	LimitEgress  flow.Action = flow.Resubmit{Table: flow.TableEgressLimit}
)

// RatesOf returns the bandwidth limits of a port: its own, or else its network's.
func RatesOf(db state.View, p *model.Port) model.Rates {
	return p.Bandwidth.Or(defaultBandwidth.Of(db, p.NetworkID)).Rates()
}

var defaultBandwidth = state.NewFact(func(db state.View, network string) model.Bandwidth {
	return model.BandwidthOf(db.Network(network))
})

// LimitRules returns the rules with the meters of a port or router. They use firstMeter and the id after it.
func LimitRules(s Subject, rates model.Rates, firstMeter uint32) (rules []flow.Rule) {
	add := func(table uint8, id uint32, rate model.Kbps) {
		if rate != 0 {
			rules = append(rules, flow.Rule{
				Table: table, Priority: flow.PrioritySpecific, Match: s.Match(flow.Match{}), Actions: []flow.Action{flow.Meter{ID: id, Kbps: uint32(rate)}},
			})
		}
	}
	add(flow.TableIngressLimit, firstMeter, rates.Ingress)
	add(flow.TableEgressLimit, firstMeter+1, rates.Egress)
	return rules
}

// meterSlots is how many pairs of meters a bridge has for the ports of its worker. As many follow for the ports
// that may be on any worker.
const meterSlots = 1 << 21

// FirstMeterOf returns the first of a port's two bandwidth meters on a worker. No other port there has them.
func FirstMeterOf(db state.View, p *model.Port, worker string) uint32 {
	if MayBeAnywhere(db, p) {
		return flow.MeterIDPortBandwidth + 2*(meterSlots+slotOn(db, p, ""))
	}
	return flow.MeterIDPortBandwidth + 2*slotOn(db, p, worker)
}

// DNSMeterOf returns the meter for a port's DNS queries on a worker. No other port there has it.
func DNSMeterOf(db state.View, p *model.Port, worker string) uint32 {
	if MayBeAnywhere(db, p) {
		return flow.MeterIDDNSAnywhere + slotOn(db, p, "")
	}
	return flow.MeterIDDNS + slotOn(db, p, worker)
}

func slotOn(db state.View, p *model.Port, worker string) uint32 {
	return slotRange{worker, meterSlots}.slotOf(db, p)
}

// slotRange is a number of slots that the ports of a worker divide. The worker is empty for the ports that name none.
type slotRange struct {
	worker string
	size   uint32
}

func (r slotRange) slotOf(db state.View, p *model.Port) uint32 {
	if slot, displaced := displacedSlots.Of(db, r)[p.Key()]; displaced {
		return slot
	}
	return r.meterSlot(p.Key())
}

func (r slotRange) meterSlot(port string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(port))
	return h.Sum32() % r.size
}

// displacedSlots are the slots of those ports whose own meterSlot another port has: a tenant chooses its MACs, and
// must not share another's meter. There are hardly ever any, so a new port recomputes no other.
var displacedSlots = state.NewFact(func(db state.View, r slotRange) map[string]uint32 {
	holders, displaced := map[uint32]string{}, map[string]uint32{}
	for _, ports := range portsSharingMeters(db, r.worker) {
		for port := range ports {
			slot := r.meterSlot(port)
			if other, taken := holders[slot]; taken && other != port {
				port, displaced[max(port, other)] = min(port, other), 0
			}
			holders[slot] = port
		}
	}
	for _, port := range slices.Sorted(maps.Keys(displaced)) {
		slot := r.meterSlot(port)
		for holders[slot] != "" {
			slot = (slot + 1) % r.size
		}
		holders[slot], displaced[port] = port, slot
	}
	return displaced
})

// portsSharingMeters lists the keys of the ports that displacedSlots keeps apart, some twice.
func portsSharingMeters(db state.View, worker string) (lists []iter.Seq[string]) {
	if worker == "" {
		for _, id := range networksAnywhere.Of(db, struct{}{}) {
			lists = append(lists, db.PortsWithoutDevice(id))
		}
	} else if n := db.Node(worker); n != nil {
		for _, id := range db.NetworksByDevice(n.IntegrationDPID()) {
			lists = append(lists, db.PortsByPlace(id, n.IntegrationDPID()), db.PortStatusesByPlace(id, n.IntegrationDPID()))
		}
	}
	return lists
}
