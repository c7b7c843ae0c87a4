package openflow

import (
	"context"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/wire"
)

// MeterConfig is a meter as a switch has it.
type MeterConfig = wire.MeterConfig

// Commands of a METER_MOD.
const (
	meterAdd    = 0
	meterModify = 1
	meterDelete = 2
)

// ConfigOf returns the meter that a rule needs.
func ConfigOf(m flow.Meter) MeterConfig {
	if m.Packets != 0 {
		return MeterConfig{ID: m.ID, Flags: wire.MeterPackets | wire.MeterBurst | wire.MeterStats, Rate: m.Packets, Burst: m.Packets}
	}
	if m.Kbps == 0 {
		c := packetMeter(m.ID, flow.RateOf(m.ID))
		if c.Burst = flow.BurstOf(m.ID); c.Burst != 0 {
			c.Flags |= wire.MeterBurst | wire.MeterStats
		}
		return c
	}
	return MeterConfig{ID: m.ID, Flags: wire.MeterKbps | wire.MeterBurst | wire.MeterStats, Rate: m.Kbps, Burst: m.Burst()}
}

func packetMeter(id, packetsPerSecond uint32) MeterConfig {
	return MeterConfig{ID: id, Flags: wire.MeterPackets, Rate: packetsPerSecond}
}

// SetMeter returns an addition and a modification. The switch refuses the first if it has the meter, and the
// second only if it cannot have it. Open vSwitch accepts neither in a bundle.
func SetMeter(c MeterConfig) []Message {
	return []Message{meterMod(meterAdd, c), meterMod(meterModify, c)}
}

// AddMeter adds a meter that lets this many packets a second pass.
func AddMeter(id, packetsPerSecond uint32) Message {
	return meterMod(meterAdd, packetMeter(id, packetsPerSecond))
}

// ModifyMeter gives an existing meter another rate in packets a second.
func ModifyMeter(id, packetsPerSecond uint32) Message {
	return meterMod(meterModify, packetMeter(id, packetsPerSecond))
}

// DeleteMeter deletes a meter, and with it the rules that use it.
func DeleteMeter(id uint32) Message {
	return Message{newMessage(wire.TypeMeterMod, 0, be.AppendUint32([]byte{0, meterDelete, 0, 0}, id))}
}

func meterMod(command uint16, c MeterConfig) Message {
	return Message{newMessage(wire.TypeMeterMod, 0, c.Append(be.AppendUint16(nil, command)))}
}

// Meters reads all meters.
func (s *Session) Meters(ctx context.Context) ([]MeterConfig, error) {
	return query(ctx, s, "the meters", wire.MultipartMeterConfig, append(u32(wire.AllMeters), 0, 0, 0, 0), wire.DecodeMeters)
}
