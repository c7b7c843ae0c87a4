package flow

import "kvnet/southbound/internal/ofwire"

func decodeLearn(body *ofwire.Reader) Action {
	a := Learn{IdleTimeout: body.U16()}
	hard := body.U16()
	a.Priority, a.Cookie = body.U16(), body.U64()
	flags := body.U16()
	a.Table = body.U8()
	body.Skip(1)
	if finished := body.U32(); hard != 0 || finished != 0 || flags != ofwire.LearnDelete {
		body.Fail("learn with the flags 0x%x and time-outs that kvnet doesn't know", flags)
	}
	// The four parts that Learn has.
	protocol := learnPart(body, ofwire.LearnValue, ofwire.LearnEthType, func() uint64 { return uint64(body.U16()) })
	a.IPv6 = protocol.Value == uint64(EthTypeIPv6)
	ethType, field := a.source()
	source := learnPart(body, 0, field.nxm, func() uint64 { return uint64(body.U32())<<16 | uint64(body.U16()) })
	if protocol.Value != uint64(ethType) || source.Value != uint64(field.nxm.Header())<<16 {
		body.Fail("learn of other packets than IP with the same source")
	}
	register := func() uint64 { return uint64(body.U32()) }
	a.If = learnPart(body, ofwire.LearnValue, ofwire.Field{}, register)
	a.Then = learnPart(body, ofwire.LearnValue|ofwire.LearnLoad, ofwire.Field{}, register)
	if pad := body.Rest(); len(pad) >= 8 || ofwire.Uint(pad) != 0 {
		body.Fail("learn with %x after its parts", pad)
	}
	return a
}

// learnPart reads a part of that kind about the whole of a field, or of any register if want is zero.
func learnPart(body *ofwire.Reader, kind uint16, want ofwire.Field, value func() uint64) Load {
	head := body.U16()
	x := Load{Value: value()}
	header, first := body.U32(), body.U16()
	if want == (ofwire.Field{}) {
		x.Field, want = actionField(header)
	}
	if header != want.Header() || first != 0 || head != kind|8*uint16(want.Len) || want.Len == 0 {
		body.Fail("learn with the part 0x%x of field 0x%x, bit %d", head, header, first)
	}
	return x
}
