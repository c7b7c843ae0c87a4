package flow

import (
	"errors"

	"kvnet/southbound/internal/ofwire"
)

// LearnCounter has the switch add a rule without actions (NXAST_LEARN2), which counts the later packets with this
// packet's metadata and Key. Cookie is as for LearnPort.
type LearnCounter struct {
	Table       uint8
	IdleTimeout uint16 // in seconds; 0: none
	Cookie      uint64
	Key         CounterKey
}

// CounterKey is what a learned counter matches besides the metadata.
type CounterKey uint8

// The keys of learned counters.
const (
	CountByRegisters CounterKey = iota // reg1 and reg5
	CountByIPv4Source
	CountByIPv6Source
	counterKeys
)

// Limit is how many counters a switch learns with one cookie. A sender can choose its source, so those are fewer.
func (k CounterKey) Limit() uint32 {
	if k == CountByRegisters {
		return learnLimit
	}
	return 1024
}

func (k CounterKey) specs() string {
	switch k {
	case CountByIPv4Source:
		return "OXM_OF_METADATA[],eth_type=0x800,NXM_OF_IP_SRC[]"
	case CountByIPv6Source:
		return "OXM_OF_METADATA[],eth_type=0x86dd,NXM_NX_IPV6_SRC[]"
	}
	return "OXM_OF_METADATA[],NXM_NX_REG1[],NXM_NX_REG5[]"
}

// fields returns the fields of the key, and the EtherType that they need, if any.
func (k CounterKey) fields() (fields []Field, ethType uint16) {
	switch k {
	case CountByIPv4Source:
		return []Field{FieldIPSrc}, EthTypeIPv4
	case CountByIPv6Source:
		return []Field{FieldIPv6Src}, EthTypeIPv6
	}
	return []Field{FieldReg1, FieldReg5}, 0
}

func (LearnCounter) action() {}

func (a LearnCounter) header() learnHeader {
	return learnHeader{table: a.Table, timeout: a.IdleTimeout, idle: true, cookie: a.Cookie, limit: a.Key.Limit()}
}

func (k CounterKey) with(h learnHeader) LearnCounter {
	return LearnCounter{h.table, h.timeout, h.cookie, k}
}

// String implements Action.
func (a LearnCounter) String() string { return a.header().text(a.Key.specs()) }

// parse reads the arguments of learn that precede the specs.
func (k CounterKey) parse(in string) (Action, error) {
	h, err := LearnCounter{Key: k}.header().parse(in)
	return k.with(h), err
}

func (c actionCheck) learnCounter(a LearnCounter) error {
	if a.Key >= counterKeys {
		return errors.New("unknown key of a learned counter")
	}
	fields, _ := a.Key.fields()
	return errors.Join(c.learnHeader(a.header()), c.present(fields[0].info()))
}

func appendLearnCounter(b []byte, a LearnCounter) []byte {
	b = a.header().append(b)
	match := func(f ofwire.Field) { b = appendLearnField(appendLearnField(appendLearnHead(b, 0, f), f), f) }
	match(FieldMetadata.info().oxm)
	fields, ethType := a.Key.fields()
	if ethType != 0 {
		b = appendLearnField(be.AppendUint16(appendLearnHead(b, ofwire.LearnValue, ofwire.LearnEthType), ethType), ofwire.LearnEthType)
	}
	for _, f := range fields {
		match(f.info().nxm)
	}
	return b
}
