package flowsave

import (
	"fmt"
	"math"
	"slices"

	"kvnet/southbound/openflow/wire"
)

const meterFixed = 8 // the length of a meter's description without its bands

// Snapshot is Save with the meters, which Replace needs.
func (c *Conn) Snapshot() (*Rules, error) {
	r, err := c.Save()
	if err != nil {
		return nil, err
	}
	if r.meters, err = c.collect(wire.MultipartMeterConfig, []byte{0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0}, addMeter); err != nil {
		return nil, fmt.Errorf("read the meters of the bridge: %w", err)
	}
	return r, nil
}

// addMeter turns the description of a meter into a METER_MOD. The command takes the place of the length.
func addMeter(e []byte) ([]byte, error) {
	if len(e) < meterFixed {
		return nil, wire.ErrLength
	}
	return message(wire.TypeMeterMod, slices.Concat([]byte{0, 0}, e[2:])), nil
}

func message(typ uint8, body []byte) []byte {
	return slices.Concat(be.AppendUint16([]byte{wire.Version, typ}, uint16(wire.HeaderLen+len(body))), make([]byte, 4), body)
}

// Replace deletes all rules, groups and meters of the bridge, and adds those of a Snapshot.
func (c *Conn) Replace(r *Rules) error {
	const deleteFlows, deleteGroups, deleteMeters = 3, 2, 2
	anything := []byte{0xff, 0xff, 0xff, 0xff}
	for _, m := range []struct {
		typ  uint8
		body []byte
	}{
		// No cookie, timeouts or priority; any buffer, port, group and match.
		{wire.TypeFlowMod, slices.Concat(make([]byte, 16), []byte{wire.AllTables, deleteFlows}, make([]byte, 6),
			anything, anything, anything, make([]byte, 4), []byte{0, 1, 0, 4, 0, 0, 0, 0})},
		{wire.TypeGroupMod, []byte{0, deleteGroups, 0, 0, 0xff, 0xff, 0xff, 0xfc}},
		{wire.TypeMeterMod, slices.Concat([]byte{0, deleteMeters, 0, 0}, anything)},
	} {
		if err := c.Restore(&Rules{flows: [][]byte{message(m.typ, m.body)}}); err != nil {
			return fmt.Errorf("empty the bridge: %w", err)
		}
	}
	return c.Restore(r)
}

// Generation returns the newest generation id that a controller has given the bridge, or 0.
func (c *Conn) Generation() (uint64, error) {
	g, err := c.requestRole(wire.RoleNoChange, 0)
	if g == math.MaxUint64 { // Open vSwitch knows none
		g = 0
	}
	return g, err
}

// ResetGeneration sets the bridge's generation id to 0, so that it accepts controllers that use none, such
// as ONOS. A bridge rejects an older id, but ids wrap around: steps of a quarter of their range lead forward to 0.
func (c *Conn) ResetGeneration() error {
	g, err := c.Generation()
	for err == nil && g != 0 {
		const quarter = 1 << 62
		g = (g + quarter) &^ (quarter - 1)
		_, err = c.requestRole(wire.RoleSlave, g) // unlike MASTER, it deposes nobody
	}
	if err == nil {
		_, err = c.requestRole(wire.RoleEqual, 0)
	}
	return err
}

func (c *Conn) requestRole(role uint32, generation uint64) (uint64, error) {
	err := c.send(wire.TypeRoleRequest, be.AppendUint64(append(be.AppendUint32(nil, role), 0, 0, 0, 0), generation))
	var b []byte
	if err == nil {
		b, err = c.answer(wire.TypeRoleReply)
	}
	if err != nil {
		return 0, fmt.Errorf("request a role: %w", err)
	}
	reply, err := wire.DecodeRoleReply(b)
	return reply.Generation, err
}
