package flow

import (
	"errors"
	"fmt"

	"kvnet/southbound/internal/ofwire"
)

// ToControllerID sends the whole packet to the connections that have chosen an id (NXAST_CONTROLLER). Those of servers have
// 0, which an Output to Controller addresses.
type ToControllerID struct{ ID uint16 }

func (ToControllerID) action() {}

// String implements Action.
func (a ToControllerID) String() string { return fmt.Sprintf("controller(id=%d)", a.ID) }

const (
	wholePacket  = 0xffff
	reasonAction = 1 // OFPR_ACTION
)

func (actionCheck) controllerID(a ToControllerID) error {
	if a.ID == 0 {
		return errors.New("the controller with id 0 is a port")
	}
	return nil
}

func appendControllerID(b []byte, a ToControllerID) ([]byte, error) {
	return append(be.AppendUint16(be.AppendUint16(b, wholePacket), a.ID), reasonAction), nil
}

func decodeControllerID(r *ofwire.Reader) Action {
	length := r.U16()
	a := ToControllerID{r.U16()}
	if reason := r.U8(); length != wholePacket || reason != reasonAction {
		r.Fail("controller with the length %d and the reason %d", length, reason)
	}
	r.Skip(1)
	return a
}
