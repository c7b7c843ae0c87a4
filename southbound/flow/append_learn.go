package flow

import (
	"fmt"

	"kvnet/southbound/internal/ofwire"
)

func appendLearn(b []byte, a Learn) ([]byte, error) {
	when, ok := a.If.Field.nxm()
	then, too := a.Then.Field.nxm()
	if !ok || !too {
		return nil, fmt.Errorf("learn of %s and %s isn't known", a.If.Field, a.Then.Field)
	}
	b = be.AppendUint16(b, a.IdleTimeout)
	b = be.AppendUint16(be.AppendUint16(b, 0), a.Priority)
	b = be.AppendUint16(be.AppendUint64(b, a.Cookie), ofwire.LearnDelete)
	b = append(b, a.Table, 0, 0, 0, 0, 0)

	ethType, field := a.source()
	source := field.nxm
	b = be.AppendUint16(appendLearnHead(b, ofwire.LearnValue, ofwire.LearnEthType), ethType)
	b = appendLearnField(b, ofwire.LearnEthType)
	b = appendLearnField(appendLearnField(appendLearnHead(b, 0, source), source), source)
	b = be.AppendUint32(appendLearnHead(b, ofwire.LearnValue, when), uint32(a.If.Value))
	b = appendLearnField(b, when)
	b = be.AppendUint32(appendLearnHead(b, ofwire.LearnValue|ofwire.LearnLoad, then), uint32(a.Then.Value))
	return appendLearnField(b, then), nil
}

func appendLearnHead(b []byte, kind uint16, f ofwire.Field) []byte {
	return be.AppendUint16(b, kind|8*uint16(f.Len))
}

// appendLearnField appends all bits of f.
func appendLearnField(b []byte, f ofwire.Field) []byte {
	return be.AppendUint16(be.AppendUint32(b, f.Header()), 0)
}
