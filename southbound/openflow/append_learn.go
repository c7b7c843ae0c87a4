package openflow

import (
	"fmt"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/wire"
)

func appendLearn(b []byte, a flow.Learn) ([]byte, error) {
	when, ok := wire.ActionFields[a.If.Field]
	then, too := wire.ActionFields[a.Then.Field]
	if !ok || !too {
		return nil, fmt.Errorf("learn of %s and %s isn't known", a.If.Field, a.Then.Field)
	}
	start := len(b)
	b = be.AppendUint16(appendNicira(b, wire.NiciraLearn, 0), a.IdleTimeout) // the length follows
	b = be.AppendUint16(be.AppendUint16(b, 0), a.Priority)
	b = be.AppendUint16(be.AppendUint64(b, a.Cookie), wire.LearnDelete)
	b = append(b, a.Table, 0, 0, 0, 0, 0)

	source := wire.ActionFields[flow.FieldIPSrc]
	b = be.AppendUint16(appendLearnHead(b, wire.LearnValue, wire.LearnEthType), flow.EthTypeIPv4)
	b = appendLearnField(b, wire.LearnEthType)
	b = appendLearnField(appendLearnField(appendLearnHead(b, 0, source), source), source)
	b = be.AppendUint32(appendLearnHead(b, wire.LearnValue, when), uint32(a.If.Value))
	b = appendLearnField(b, when)
	b = be.AppendUint32(appendLearnHead(b, wire.LearnValue|wire.LearnLoad, then), uint32(a.Then.Value))
	b = pad8(appendLearnField(b, then), start)
	be.PutUint16(b[start+2:], uint16(len(b)-start))
	return b, nil
}

func appendLearnHead(b []byte, kind uint16, f wire.Field) []byte {
	return be.AppendUint16(b, kind|8*uint16(f.Len))
}

// appendLearnField appends all bits of f.
func appendLearnField(b []byte, f wire.Field) []byte {
	return be.AppendUint16(be.AppendUint32(b, f.Header()), 0)
}
