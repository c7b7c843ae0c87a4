package flow

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"strings"

	"kvnet/southbound/internal/ofwire"
)

// HashSource writes a hash of the IPv6 source, from 0 to Max, into the register Into (NXAST_MULTIPATH). Unlike that
// of a select group it is the same on all little-endian hosts, and takes no recirculation.
type HashSource struct {
	Max  uint16
	Into Field
}

func (HashSource) action() {}

// The parts of the action that are always the same.
const (
	hashOfSource  = 4  // NX_HASH_FIELDS_NW_SRC
	wholeRegister = 31 // from bit 0
)

// String implements Action.
func (a HashSource) String() string {
	return fmt.Sprintf("multipath(nw_src,0,modulo_n,%d,0,%s)", int(a.Max)+1, bitsOf(a.Into, 0, 0))
}

// parseHashSource reads the arguments from the number of values on.
func parseHashSource(in string) (Action, error) {
	count, to, _ := strings.Cut(in, ",0,")
	n, err := number[uint32](count)
	into, _ := fieldByNXM(strings.TrimSuffix(to, "[]"))
	if err != nil || n == 0 || n > 1<<16 || !into.isRegister() {
		return nil, errors.New("it is not a multipath of up to 65536 values into a whole register")
	}
	return HashSource{uint16(n - 1), into}, nil
}

func (c actionCheck) hashSource(a HashSource) error {
	if c.lacks(isIPv6) || !a.Into.isRegister() {
		return errors.New("multipath needs ipv6 and a register")
	}
	return nil
}

func appendHashSource(b []byte, a HashSource) ([]byte, error) {
	into, _ := a.Into.nxm()
	b = be.AppendUint16(be.AppendUint64(b, hashOfSource<<48), a.Max)
	return be.AppendUint32(be.AppendUint64(b, wholeRegister), into.Header()), nil
}

func decodeHashSource(body *ofwire.Reader) Action {
	how, last, where := body.U64(), body.U16(), body.U64()
	into, _ := actionField(body.U32())
	if how != hashOfSource<<48 || where != wholeRegister || !into.isRegister() {
		body.Fail("a multipath that kvnet does not use")
	}
	return HashSource{last, into}
}

// rewriteHashSource computes what the switch does: Bob Jenkins's lookup3 of 16 bytes.
func rewriteHashSource(h Headers, a HashSource) {
	wide, ok := h.(AddressHeaders)
	if !ok {
		return
	}
	const seed = 0xdeadbeef + 16
	source := wide.Address(FieldIPv6Src).As16()
	word := func(i int) uint32 { return binary.LittleEndian.Uint32(source[4*i:]) }
	x, y, z := seed+word(0), seed+word(1), seed+word(2)
	for _, k := range []int{4, 6, 8, 16, 19, 4} {
		x, y, z = y, z+y, (x-z)^bits.RotateLeft32(z, k)
	}
	x += word(3)
	for _, k := range []int{14, 11, 25, 16, 4, 14, 24} {
		x, y, z = y, (z^y)-bits.RotateLeft32(y, k), x
	}
	h.Set(a.Into, uint64(y%(uint32(a.Max)+1)))
}
