package flow

import (
	"errors"
	"math"

	"kvnet/southbound/internal/ofwire"
)

// LearnFlag has the switch remember that it has seen a packet (NXAST_LEARN2). It adds a rule that sets all bits of
// reg7 for the packets with this packet's metadata. Cookie is as for LearnPort.
type LearnFlag struct {
	Table  uint8
	Cookie uint64
}

const learnFlagSpecs = "OXM_OF_METADATA[],load:0xffffffff->NXM_NX_REG7[]"

func (LearnFlag) action() {}

func (a LearnFlag) header() learnHeader { return learnHeader{table: a.Table, cookie: a.Cookie} }

// String implements Action.
func (a LearnFlag) String() string { return a.header().text(learnFlagSpecs) }

// parseLearnFlag reads the arguments of learn that precede the specs.
func parseLearnFlag(in string) (Action, error) {
	h, err := learnHeader{}.parse(in)
	if err == nil && h.timeout != 0 {
		err = errors.New("a learned flag has no timeout")
	}
	return LearnFlag{h.table, h.cookie}, err
}

func (c actionCheck) learnFlag(a LearnFlag) error { return c.learnHeader(a.header()) }

func appendLearnFlag(b []byte, a LearnFlag) []byte {
	metadata := FieldMetadata.info().oxm
	flag := FieldReg7.info().nxm
	b = a.header().append(b)
	b = appendLearnField(appendLearnField(appendLearnHead(b, 0, metadata), metadata), metadata)
	b = be.AppendUint32(appendLearnHead(b, ofwire.LearnValue|ofwire.LearnLoad, flag), math.MaxUint32)
	return appendLearnField(b, flag)
}
