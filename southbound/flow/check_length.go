package flow

import (
	"errors"
	"fmt"
	"strings"

	"kvnet/southbound/internal/ofwire"
)

// CheckLength sets bit 0 of the register Into if the frame is longer than Max bytes, and clears
// it otherwise (NXAST_CHECK_PKT_LARGER). The length includes the Ethernet header.
type CheckLength struct {
	Max  uint16
	Into Field
}

func (CheckLength) action() {}

// String implements Action.
func (a CheckLength) String() string {
	return fmt.Sprintf("check_pkt_larger(%d)->%s", a.Max, bitsOf(a.Into, 0, 1))
}

// parseCheckLength reads what follows the opening parenthesis.
func parseCheckLength(in string) (Action, error) {
	length, to, ok := strings.Cut(in, ")->")
	if !ok {
		return nil, errors.New("it is not of the form check_pkt_larger(n)->register[0]")
	}
	into, first, n, err := parseBits(to)
	if err != nil {
		return nil, err
	}
	if first != 0 || n != 1 {
		return nil, errors.New("the result must go to bit 0")
	}
	a := CheckLength{Into: into}
	a.Max, err = number[uint16](length)
	return a, err
}

func (actionCheck) checkLength(a CheckLength) error {
	if !a.Into.isRegister() {
		return fmt.Errorf("field %q is not a register", a.Into)
	}
	return nil
}

func appendCheckLength(b []byte, a CheckLength) ([]byte, error) {
	into, ok := a.Into.nxm()
	if !ok {
		return nil, fmt.Errorf("field %q is unknown", a.Into)
	}
	b = be.AppendUint16(be.AppendUint16(b, a.Max), 0) // bit 0
	return be.AppendUint32(b, into.Header()), nil
}

func decodeCheckLength(body *ofwire.Reader) Action {
	length, bit, header := body.U16(), body.U16(), body.U32()
	body.Skip(6)
	into, _ := actionField(header)
	if bit != 0 || !into.isRegister() {
		body.Fail("check_pkt_larger into bit %d of field 0x%08x", bit, header)
	}
	return CheckLength{Max: length, Into: into}
}
