package flow

import (
	"fmt"

	"kvnet/southbound/internal/ofwire"
)

// actionCode identifies an action on the wire.
type actionCode struct{ typ, subtype uint16 }

func standard(typ uint16) actionCode   { return actionCode{typ: typ} }
func nicira(subtype uint16) actionCode { return actionCode{ofwire.ActionExperimenter, subtype} }

// AppendActions appends the OpenFlow 1.3 encoding of valid actions, for a rule, a bucket or
// a packet-out. It fails on a named port, and on Meter, which is an instruction.
func AppendActions(b []byte, actions []Action) (_ []byte, err error) {
	for _, a := range actions {
		row, start := rowOf(a), len(b)
		if row == nil || row.encode == nil {
			return nil, fmt.Errorf("action %T isn't known", a)
		}
		if b, err = row.encode(beginAction(b, row.code), a); err != nil {
			return nil, err
		}
		b = endAction(b, start)
	}
	return b, nil
}

// beginAction appends the header of an action.
func beginAction(b []byte, c actionCode) []byte {
	b = append(be.AppendUint16(b, c.typ), 0, 0)
	if c.typ == ofwire.ActionExperimenter {
		b = be.AppendUint16(be.AppendUint32(b, ofwire.ExperimenterNicira), c.subtype)
	}
	return b
}

// endAction pads the action that begins at start and fills in its length.
func endAction(b []byte, start int) []byte {
	b = ofwire.AppendUint(b, 0, uint8(ofwire.Pad8(len(b)-start)))
	be.PutUint16(b[start+2:], uint16(len(b)-start))
	return b
}

// DecodeActions is the inverse of AppendActions.
func DecodeActions(b []byte) ([]Action, error) {
	out := make([]Action, 0, 16) // on the stack
	r, body := ofwire.Reader{Data: b}, new(ofwire.Reader)
	for r.More() {
		typ, n := r.U16(), int(r.U16())
		if n < 8 || n%8 != 0 {
			r.Fail("action of %d bytes: %w", n, ofwire.ErrLength)
		}
		if body.Data = r.Take(n - 4); r.Err != nil {
			break
		}
		out = append(out, decodeAction(typ, body))
		if body.Err != nil {
			return nil, fmt.Errorf("action of type %d: %w", typ, body.Err)
		}
	}
	return append([]Action(nil), out...), r.Err
}

// decodeAction decodes what follows the type and length of an action. Errors are left in body.
func decodeAction(typ uint16, body *ofwire.Reader) Action {
	code := standard(typ)
	if typ == ofwire.ActionExperimenter {
		if v := body.U32(); v != ofwire.ExperimenterNicira {
			body.Fail("action of experimenter 0x%08x", v)
		}
		if code = nicira(body.U16()); actionsByCode[code] == nil {
			body.Fail("Nicira's action %d", code.subtype)
		}
	}
	row := actionsByCode[code]
	if row == nil {
		body.Fail("unknown")
		return nil
	}
	a := row.decode(body)
	if body.More() {
		body.Fail("%d bytes too many: %w", len(body.Data), ofwire.ErrLength)
	}
	return a
}
