package connections

import (
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/wire"
)

// meters finds out from the counters of one bridge which packets have not reached the agent.
type meters struct {
	// previous is nil until the first reading is complete. An earlier connection may have reported what that one shows.
	previous, current map[uint32]wire.MeterDrops
	// awaited had passed their meter at the previous reading without having arrived. received have arrived since.
	awaited, received uint64
}

// add takes in a part of a reading.
func (m *meters) add(part []wire.MeterDrops) {
	if m.current == nil {
		m.current = map[uint32]wire.MeterDrops{}
	}
	for _, c := range part {
		if c.ID >= flow.MeterIDLog && c.ID < flow.MeterIDLog+flow.LogMeters {
			m.current[c.ID] = c
		}
	}
}

// finish ends a reading. It returns what each meter has dropped since the previous one, and what the switch's queues have.
func (m *meters) finish() (dropped map[uint32]uint64, overflowed uint64) {
	if m.previous == nil {
		*m = meters{previous: m.current}
		return nil, 0
	}
	dropped = map[uint32]uint64{}
	var passed uint64
	for id, now := range m.current {
		before := m.previous[id]
		if now.Total < before.Total || now.Packets < before.Packets { // a new rate restarts the counters
			before = wire.MeterDrops{}
		}
		dropped[id] = now.Packets - before.Packets
		passed += excess(now.Total-before.Total, dropped[id])
	}
	overflowed = excess(m.awaited, m.received)
	*m = meters{previous: m.current, awaited: excess(m.awaited-overflowed+passed, m.received)}
	return dropped, overflowed
}

func excess(a, b uint64) uint64 { return a - min(a, b) }
