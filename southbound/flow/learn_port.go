package flow

import "kvnet/southbound/internal/ofwire"

// LearnPort has the switch learn the packet's source MAC (NXAST_LEARN2). It adds a rule that
// sends packets for that MAC, with the same low 12 bits of reg4, to this packet's input port.
// The rule is removed after HardTimeout, or with the last rule that learns with the same Table
// and Cookie. The switch learns at most 8192 rules for one Table and Cookie.
type LearnPort struct {
	Table       uint8
	HardTimeout uint16 // in seconds since the MAC was last seen; 0: none
	Cookie      uint64 // from 1 to 1<<48 - 1, so neither kvnet's nor ONOS's
	// ByMetadata makes the rule one for all packets with this packet's metadata, whatever their MAC.
	ByMetadata bool
}

const (
	learnPortKeyBits   = 12
	learnPortSpecs     = "NXM_NX_REG4[0..11],NXM_OF_ETH_DST[]=NXM_OF_ETH_SRC[],output:NXM_OF_IN_PORT[]"
	learnMetadataSpecs = "OXM_OF_METADATA[],output:NXM_OF_IN_PORT[]"
)

func (LearnPort) action() {}

func (a LearnPort) header() learnHeader {
	return learnHeader{table: a.Table, timeout: a.HardTimeout, cookie: a.Cookie}
}

func (a LearnPort) with(h learnHeader) LearnPort {
	return LearnPort{h.table, h.timeout, h.cookie, a.ByMetadata}
}

// String implements Action.
func (a LearnPort) String() string {
	if a.ByMetadata {
		return a.header().text(learnMetadataSpecs)
	}
	return a.header().text(learnPortSpecs)
}

// parse reads the arguments of learn that precede the specs into a.
func (a LearnPort) parse(in string) (Action, error) {
	h, err := a.header().parse(in)
	return a.with(h), err
}

func (c actionCheck) learnPort(a LearnPort) error { return c.learnHeader(a.header()) }

func appendLearnPort(b []byte, a LearnPort) []byte {
	b = a.header().append(b)
	key, src, dst, in := FieldReg4.info().nxm, FieldEthSrc.info().nxm, FieldEthDst.info().nxm, FieldInPort.info().nxm
	if metadata := FieldMetadata.info().oxm; a.ByMetadata {
		b = appendLearnField(appendLearnField(appendLearnHead(b, 0, metadata), metadata), metadata)
	} else {
		b = appendLearnField(appendLearnField(be.AppendUint16(b, learnPortKeyBits), key), key)
		b = appendLearnField(appendLearnField(appendLearnHead(b, 0, src), src), dst)
	}
	return appendLearnField(appendLearnHead(b, ofwire.LearnOutput, in), in)
}
