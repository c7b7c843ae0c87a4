package wire

import (
	"kvnet/southbound/flow"
)

// Parts of a learned rule (NXAST_LEARN in Open vSwitch's nicira-ext.h): the header of each says
// where a value comes from, what it is for, and how many bits it has.
const (
	LearnDelete uint16 = 2 // flag: the rule ends with the one that has learned it

	LearnValue uint16 = 1 << 13 // the value follows; without it a field of the packet
	LearnLoad  uint16 = 1 << 11 // the rule writes the value; without it it matches it
)

// LearnEthType is the field eth_type by Nicira's number.
var LearnEthType = Field{ClassNXM0, 3, 2}

func decodeLearn(body *reader) flow.Action {
	a := flow.Learn{IdleTimeout: body.u16()}
	hard := body.u16()
	a.Priority, a.Cookie = body.u16(), body.u64()
	flags := body.u16()
	a.Table = body.u8()
	body.skip(1)
	if finished := body.u32(); hard != 0 || finished != 0 || flags != LearnDelete {
		body.fail("learn with the flags 0x%x and time-outs that kvnet doesn't know", flags)
	}
	// The four parts that flow.Learn has.
	protocol := learnPart(body, LearnValue, LearnEthType, func() uint64 { return uint64(body.u16()) })
	source := learnPart(body, 0, ActionFields[flow.FieldIPSrc], func() uint64 { return uint64(body.u32())<<16 | uint64(body.u16()) })
	if protocol.Value != uint64(flow.EthTypeIPv4) || source.Value != uint64(ActionFields[flow.FieldIPSrc].Header())<<16 {
		body.fail("learn of other packets than IPv4 with the same source")
	}
	register := func() uint64 { return uint64(body.u32()) }
	a.If = learnPart(body, LearnValue, Field{}, register)
	a.Then = learnPart(body, LearnValue|LearnLoad, Field{}, register)
	if pad := body.rest(); len(pad) >= 8 || number(pad) != 0 {
		body.fail("learn with %x after its parts", pad)
	}
	return a
}

// learnPart reads a part of that kind about the whole of a field, or of any register if want is zero.
func learnPart(body *reader, kind uint16, want Field, value func() uint64) flow.Load {
	head := body.u16()
	x := flow.Load{Value: value()}
	header, first := body.u32(), body.u16()
	if want == (Field{}) {
		x.Field, want = actionField(header)
	}
	if header != want.Header() || first != 0 || head != kind|8*uint16(want.Len) || want.Len == 0 {
		body.fail("learn with the part 0x%x of field 0x%x, bit %d", head, header, first)
	}
	return x
}
