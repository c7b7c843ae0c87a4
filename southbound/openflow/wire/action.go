package wire

import (
	"fmt"

	"kvnet/southbound/flow"
)

// Types of instructions (OpenFlow 1.3.5, section 7.2.4).
const (
	InstructionGoto  uint16 = 1
	InstructionApply uint16 = 4
	InstructionMeter uint16 = 6
)

// DecodeInstructions decodes the instructions of a rule: what is applied and the
// table where the packet goes on (0: none).
func DecodeInstructions(b []byte) (actions []flow.Action, table uint8, err error) {
	r := &reader{Data: b}
	last := uint16(0)
	for r.More() {
		typ, n := r.U16(), int(r.U16())
		if r.Err == nil && (n < 8 || n%8 != 0) {
			r.Fail("instruction of %d bytes: %w", n, ErrLength)
		}
		body := r.Sub(n - 4)
		if r.Err != nil {
			break
		}
		switch {
		case typ == InstructionMeter && last == 0:
			actions = append(actions, flow.Meter{ID: body.U32()})
			if body.Err != nil || body.More() {
				return nil, 0, fmt.Errorf("meter of %d bytes: %w", n, ErrLength)
			}
		case typ == InstructionApply && (last == 0 || last == InstructionMeter):
			body.Skip(4)
			if !body.More() && body.Err == nil {
				return nil, 0, fmt.Errorf("instruction that applies no action")
			}
			applied, err := decodeActions(body)
			if err != nil {
				return nil, 0, err
			}
			actions = append(actions, applied...)
		case typ == InstructionGoto && last != InstructionGoto:
			table = body.U8()
			body.Skip(3)
			if body.Err != nil || body.More() || table == 0 {
				return nil, 0, fmt.Errorf("goto_table of %d bytes to table %d: %w", n, table, ErrLength)
			}
		default:
			return nil, 0, fmt.Errorf("instruction of type %d after type %d", typ, last)
		}
		last = typ
	}
	if r.Err != nil {
		return nil, 0, r.Err
	}
	return actions, table, nil
}

func decodeActions(r *reader) ([]flow.Action, error) {
	if r.Err != nil {
		return nil, r.Err
	}
	return flow.DecodeActions(r.Rest())
}
