package flow

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"kvnet/southbound/internal/ofwire"
)

// ToControllerWithData is ToControllerID with data, which the switch sends along with each packet (NXAST_CONTROLLER2).
type ToControllerWithData struct {
	ID   uint16
	Data string
}

func (ToControllerWithData) action() {}

// maxUserdata leaves room for the packet in a message.
const maxUserdata = 16 << 10

// Types of the action's properties, and the length of their header.
const (
	propertyControllerID = 1
	propertyUserdata     = 3
	propertyHeaderLen    = 4
)

// String implements Action.
func (a ToControllerWithData) String() string {
	return fmt.Sprintf("controller(id=%d,userdata=%s)", a.ID, strings.ReplaceAll(fmt.Sprintf("% x", a.Data), " ", "."))
}

// parseController reads an id, and the data that may follow it.
func parseController(in string) (Action, error) {
	idText, dataText, hasData := strings.Cut(in, ",userdata=")
	id, err := number[uint16](idText)
	if err != nil || !hasData {
		return ToControllerID{id}, err
	}
	var data []byte
	for digits := range strings.SplitSeq(dataText, ".") {
		b, err := strconv.ParseUint(digits, 16, 8)
		if err != nil {
			return nil, errors.New("userdata consists of hexadecimal bytes and dots")
		}
		data = append(data, byte(b))
	}
	return ToControllerWithData{id, string(data)}, nil
}

func (c actionCheck) controllerWithData(a ToControllerWithData) error {
	if a.Data == "" || len(a.Data) > maxUserdata {
		return fmt.Errorf("userdata has %d bytes, but needs 1 to %d", len(a.Data), maxUserdata)
	}
	return c.controllerID(ToControllerID{a.ID})
}

// appendControllerWithData writes two properties. The switch counts the padding only in the length of the first.
func appendControllerWithData(b []byte, a ToControllerWithData) ([]byte, error) {
	length := propertyHeaderLen + len(a.Data)
	b = append(b, 0, 0, 0, 0, 0, 0)
	b = append(be.AppendUint16(append(b, 0, propertyControllerID, 0, 8), a.ID), 0, 0)
	b = be.AppendUint16(append(b, 0, propertyUserdata), uint16(length))
	return ofwire.AppendUint(append(b, a.Data...), 0, uint8(ofwire.Pad8(length))), nil
}

// decodeController2 tells ToControllerWithData from CopyToController by the first property.
func decodeController2(r *ofwire.Reader) Action {
	body := r.Data
	if r.Skip(6); r.U16() != propertyControllerID {
		r.Data = body
		return decodeCopy(r)
	}
	r.Skip(2)
	a := ToControllerWithData{ID: r.U16()}
	r.Skip(4)
	a.Data = string(r.Take(int(r.U16()) - propertyHeaderLen))
	r.Rest()
	if want, _ := appendControllerWithData(nil, a); !bytes.Equal(body, want) {
		r.Fail("controller with the properties %x", body)
	}
	return a
}
