package handlers

import (
	"encoding/binary"
	"slices"

	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// IsPlain reports whether a network is plain. NetworkOf and Attachments hide such networks and their ports, so
// that no handler of addresses, port security or security groups emits rules for them.
func IsPlain(db state.View, network string) bool { return TunnelOf(db, network).plain }

// CheckPlainLimit says that a stored port of a plain network is one too many, or returns nil.
func CheckPlainLimit(db state.View, p *model.Port) *model.Problem {
	if first := firstExcessPorts.Of(db, p.NetworkID); first == nil || model.Older(p, first) {
		return nil
	}
	return waitfor.Another(model.KindPort, p.Key(), "networkId", "room in the plain network %s, which has %d older ports", p.NetworkID, model.MaxPlainPorts)
}

// firstExcessPorts has the age and MAC of a network's oldest port beyond the limit, or nil. Ports may be stored before
// their network, so the store cannot refuse them.
var firstExcessPorts = state.NewFact(func(db state.View, network string) *model.Port {
	ports := slices.Collect(db.PortsByNetwork(network))
	if len(ports) <= model.MaxPlainPorts {
		return nil
	}
	slices.SortFunc(ports, func(a, b *model.Port) int {
		if model.Older(a, b) {
			return -1
		}
		return 1
	})
	first := ports[model.MaxPlainPorts]
	return &model.Port{Created: first.Created, MAC: first.MAC}
})

// LocationRemote is where br-int learns the MACs that are behind br-tun. There, a location is the AddressBits of a worker's dataIp.
const LocationRemote = 1

// PlainLocationOf returns the number under which a worker's br-int learns the MACs behind a port of a plain network.
// It is also the id of the port's flood meter. Such a port has no DNS, so it takes the id of that meter.
func PlainLocationOf(db state.View, p *model.Port, worker string) uint32 {
	return DNSMeterOf(db, p, worker)
}

// ControlMeterOf returns the meter for the control frames that a port of a plain network floods on a worker. No other
// port there has it.
func ControlMeterOf(db state.View, p *model.Port, worker string) uint32 {
	return flow.MeterIDControl + slotRange{worker, flow.ControlMeters}.slotOf(db, p)
}

// LearnedMAC is an entry of flow.TablePlainMACs.
type LearnedMAC struct {
	MAC      model.MAC
	VLAN     uint16
	Location uint32
}

// ParseLearnedMAC reads a rule of that table.
func ParseLearnedMAC(m flow.Match, actions []flow.Action) (entry LearnedMAC) {
	registers := m.Registers.All()
	key := binary.BigEndian.AppendUint32(nil, registers[reg.MACHigh].Value)
	key = binary.BigEndian.AppendUint32(key, registers[reg.MACLow].Value)
	entry.VLAN = binary.BigEndian.Uint16(key)
	entry.MAC = model.MAC(key[2:])
	for _, a := range actions {
		if load, ok := a.(flow.Load); ok {
			entry.Location = uint32(load.Value)
		}
	}
	return entry
}

// Rule returns the rule that a switch learns for the entry.
func (e LearnedMAC) Rule(s Segment) flow.Rule {
	high := uint32(e.VLAN)<<16 | uint32(binary.BigEndian.Uint16(e.MAC[:]))
	low := binary.BigEndian.Uint32(e.MAC[2:])
	key := reg.MACLow.Is(low).And(reg.MACHigh.Is(high).And(s.Exactly()))
	return flow.Rule{Table: flow.TablePlainMACs, Priority: 1, Match: flow.Match{Registers: key}, Actions: []flow.Action{reg.Location.Is(e.Location).Load()}}
}
