package desired

import (
	"net/netip"

	"kvnet/model"
)

// Packet is a frame that a rule has sent to the controller, with its metadata.
type Packet struct {
	Switch model.DPID
	InPort uint32
	Frame  []byte
	// Register is what the rules wrote to flow.FieldAddress.
	Register [16]byte
}

// Address returns the address in the register. An IPv4 address is in its last four bytes.
func (p Packet) Address(f model.Family) netip.Addr {
	if f == model.IPv4 {
		return netip.AddrFrom4([4]byte(p.Register[12:]))
	}
	return netip.AddrFrom16(p.Register)
}
