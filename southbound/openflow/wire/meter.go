package wire

import (
	"encoding/binary"
	"fmt"
)

// AllMeters selects every meter.
const AllMeters uint32 = 0xffffffff

// Flags of a meter.
const (
	MeterKbps    uint16 = 1 << iota // the rate is in kbit/s
	MeterPackets                    // the rate is in packets a second
	MeterBurst                      // the band's burst applies
	MeterStats                      // the switch counts what passes and what is dropped
)

const (
	meterBandDrop = 1
	meterBandLen  = 16
)

// MeterConfig is a meter with one band, which drops. A meter with other bands has no Rate and no Burst.
type MeterConfig struct {
	ID          uint32
	Flags       uint16
	Rate, Burst uint32
}

// InKbps reports whether the meter limits bandwidth rather than packets.
func (c MeterConfig) InKbps() bool { return c.Flags&MeterKbps != 0 }

// Append appends flags, id and band. That is a METER_MOD after its command, and an entry of a METER_CONFIG
// reply after its length.
func (c MeterConfig) Append(b []byte) []byte {
	be := binary.BigEndian
	b = be.AppendUint32(be.AppendUint16(b, c.Flags), c.ID)
	b = be.AppendUint32(be.AppendUint32(append(b, 0, meterBandDrop, 0, meterBandLen), c.Rate), c.Burst)
	return append(b, 0, 0, 0, 0)
}

// DecodeMeters decodes the body of a METER_CONFIG reply.
func DecodeMeters(b []byte) ([]MeterConfig, error) {
	r := &reader{Data: b}
	var out []MeterConfig
	for r.More() {
		body := r.Sub(int(r.U16()) - 2)
		c := MeterConfig{Flags: body.U16(), ID: body.U32()}
		if body.Err != nil {
			r.Fail("%w", body.Err)
			break
		}
		band, length, rate, burst := body.U16(), body.U16(), body.U32(), body.U32()
		if body.Skip(4); body.Err == nil && !body.More() && band == meterBandDrop && length == meterBandLen {
			c.Rate, c.Burst = rate, burst
		}
		if c.Flags&MeterBurst == 0 { // the userspace datapath reports a burst of its own choice
			c.Burst = 0
		}
		out = append(out, c)
	}
	if r.Err != nil {
		return nil, fmt.Errorf("decode the configuration of meters: %w", r.Err)
	}
	return out, nil
}

// MeterDrops is how many packets have exceeded the bands of a meter.
type MeterDrops struct {
	ID      uint32
	Packets uint64
	// Total is how many have reached the meter.
	Total uint64
}

// DecodeMeterDrops decodes the body of a METER reply.
func DecodeMeterDrops(b []byte) ([]MeterDrops, error) {
	r := &reader{Data: b}
	var out []MeterDrops
	for r.More() {
		m := MeterDrops{ID: r.U32()}
		body := r.Sub(int(r.U16()) - 6)
		body.Skip(10) // padding and rule count
		m.Total = body.U64()
		body.Skip(16) // bytes and duration
		for body.More() {
			m.Packets += body.U64()
			body.Skip(8) // bytes
		}
		if body.Err != nil {
			r.Fail("%w", body.Err)
			break
		}
		out = append(out, m)
	}
	if r.Err != nil {
		return nil, fmt.Errorf("decode the statistics of meters: %w", r.Err)
	}
	return out, nil
}
