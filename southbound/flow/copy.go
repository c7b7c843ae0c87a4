package flow

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"kvnet/southbound/internal/ofwire"
)

// CopyToController sends the headers of a packet to the connections that have chosen an id (NXAST_CONTROLLER2). Its meter
// drops only the copy, whereas a Meter would drop the packet, even from inside a Clone. It is the only action of its rule.
//
// Open vSwitch looks the meter up when the rule is added. If there is none then, the rule stays unlimited.
type CopyToController struct {
	ID    uint16
	Meter uint32
	// Rate is Meter.Packets, and likewise no part of the rule on the wire or as text.
	Rate uint32
}

func (CopyToController) action() {}

// copiedBytes has room for the usual extension headers of IPv6.
const (
	copiedBytes = 256
	copyPrefix  = "controller(max_len=256,id="
)

// String implements Action.
func (a CopyToController) String() string {
	return fmt.Sprintf("%s%d,meter_id=%d)", copyPrefix, a.ID, a.Meter)
}

// parseCopy reads what stands between copyPrefix and the closing parenthesis.
func parseCopy(in string) (Action, error) {
	idText, meterText, ok := strings.Cut(in, ",meter_id=")
	if !ok {
		return nil, errors.New("meter_id is missing")
	}
	id, err := number[uint16](idText)
	if err != nil {
		return nil, err
	}
	meter, err := number[uint32](meterText)
	return CopyToController{ID: id, Meter: meter}, err
}

func (c actionCheck) copyToController(a CopyToController) error {
	if !c.alone {
		return errors.New("a rule with a copy to a controller does nothing else")
	}
	return errors.Join(c.controllerID(ToControllerID{a.ID}), c.meter(Meter{ID: a.Meter}))
}

// appendCopy writes three properties. Each has a type, a length and a value. The switch counts the padding in that length.
func appendCopy(b []byte, a CopyToController) ([]byte, error) {
	const maxLen, controllerID, meterID = 0, 1, 5
	b = append(b, 0, 0, 0, 0, 0, 0)
	b = append(be.AppendUint16(append(b, 0, maxLen, 0, 8), copiedBytes), 0, 0)
	b = append(be.AppendUint16(append(b, 0, controllerID, 0, 8), a.ID), 0, 0)
	return be.AppendUint32(append(b, 0, meterID, 0, 8), a.Meter), nil
}

func decodeCopy(r *ofwire.Reader) Action {
	body := r.Data
	var a CopyToController
	r.Skip(18)
	a.ID = r.U16()
	r.Skip(6)
	a.Meter = r.U32()
	if want, _ := appendCopy(nil, a); !bytes.Equal(body, want) {
		r.Fail("controller with the properties %x", body)
	}
	return a
}
