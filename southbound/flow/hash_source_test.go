package flow

import (
	"net/netip"
	"testing"
)

// hashed is a packet that has only a source address and one register.
type hashed struct {
	source   netip.Addr
	register uint64
}

func (h *hashed) Get(Field) uint64             { return h.register }
func (h *hashed) Set(_ Field, value uint64)    { h.register = value }
func (h *hashed) Address(Field) netip.Addr     { return h.source }
func (h *hashed) SetAddress(Field, netip.Addr) {}

// The values are from ofproto/trace of Open vSwitch 3.1.
func TestHashSourceAgreesWithTheSwitch(t *testing.T) {
	for source, want := range map[string]uint64{"2001:db8:f:1::1": 0x51b, "2001:db8:a14::a14:c8": 0x6d1, "fd00:1:2:3:4:5:6:7": 0xfe} {
		h := &hashed{source: netip.MustParseAddr(source)}
		if Rewrite(h, HashSource{Max: 4095, Into: FieldReg3}); h.register != want {
			t.Errorf("the hash of %s is %#x, want %#x", source, h.register, want)
		}
	}
}
