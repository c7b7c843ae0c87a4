package flow

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"kvnet/southbound/internal/ofwire"
)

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
	learnPortPriority  = 1
	learnPortLimit     = 8192
	learnPortKeyBits   = 12
	learnPortSpecs     = "NXM_NX_REG4[0..11],NXM_OF_ETH_DST[]=NXM_OF_ETH_SRC[],output:NXM_OF_IN_PORT[]"
	learnMetadataSpecs = "OXM_OF_METADATA[],output:NXM_OF_IN_PORT[]"
)

func (LearnPort) action() {}

// String implements Action.
func (a LearnPort) String() string {
	timeout := ""
	if a.HardTimeout != 0 {
		timeout = fmt.Sprintf("hard_timeout=%d,", a.HardTimeout)
	}
	specs := learnPortSpecs
	if a.ByMetadata {
		specs = learnMetadataSpecs
	}
	return fmt.Sprintf("learn(table=%d,%spriority=%d,delete_learned,cookie=%s,limit=%d,%s)",
		a.Table, timeout, learnPortPriority, hex(a.Cookie), learnPortLimit, specs)
}

// parse reads the arguments of learn that precede the specs into a.
func (a LearnPort) parse(in string) (Action, error) {
	var err error
	fixed := map[string]bool{}
	for word := range strings.SplitSeq(in, ",") {
		switch name, value, _ := strings.Cut(word, "="); {
		case word == "delete_learned", word == fmt.Sprint("priority=", learnPortPriority), word == fmt.Sprint("limit=", learnPortLimit):
			fixed[name] = true
		case name == "table":
			a.Table, err = number[uint8](value)
		case name == "hard_timeout":
			a.HardTimeout, err = number[uint16](value)
		case name == "cookie":
			a.Cookie, err = number[uint64](value)
		default:
			err = errors.New("unsupported argument of learn")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", word, err)
		}
	}
	if len(fixed) != 3 {
		return nil, fmt.Errorf("learning a port needs priority=%d, delete_learned and limit=%d", learnPortPriority, learnPortLimit)
	}
	return a, nil
}

func (c actionCheck) learnPort(a LearnPort) error {
	switch {
	case c.bucket:
		return errors.New("a bucket cannot learn")
	case a.Table > 254:
		return errors.New("table 255 does not exist")
	case a.Cookie == 0 || a.Cookie>>48 != 0:
		return errors.New("the cookie of a learned rule must be from 1 to 2^48-1")
	}
	return nil
}

func appendLearnPort(b []byte, a LearnPort) []byte {
	b = be.AppendUint16(b, 0) // no idle timeout
	b = be.AppendUint16(be.AppendUint16(b, a.HardTimeout), learnPortPriority)
	b = be.AppendUint16(be.AppendUint64(b, a.Cookie), ofwire.LearnDelete)
	b = append(b, a.Table, 0, 0, 0, 0, 0)                      // no FIN timeouts
	b = append(be.AppendUint32(b, learnPortLimit), 0, 0, 0, 0) // no result field

	key, src, dst, in := FieldReg4.info().nxm, FieldEthSrc.info().nxm, FieldEthDst.info().nxm, FieldInPort.info().nxm
	if metadata := FieldMetadata.info().oxm; a.ByMetadata {
		b = appendLearnField(appendLearnField(appendLearnHead(b, 0, metadata), metadata), metadata)
	} else {
		b = appendLearnField(appendLearnField(be.AppendUint16(b, learnPortKeyBits), key), key)
		b = appendLearnField(appendLearnField(appendLearnHead(b, 0, src), src), dst)
	}
	return appendLearnField(appendLearnHead(b, ofwire.LearnOutput, in), in)
}

// decodeLearnPort reads the variable parts, and compares the rest with their encoding.
func decodeLearnPort(body *ofwire.Reader) Action {
	all := body.Data
	var a LearnPort
	body.Skip(2)
	a.HardTimeout = body.U16()
	body.Skip(2)
	a.Cookie = body.U64()
	body.Skip(2)
	a.Table = body.U8()
	body.Rest()
	pad, ok := bytes.CutPrefix(all, appendLearnPort(nil, a))
	if !ok {
		a.ByMetadata = true
		pad, ok = bytes.CutPrefix(all, appendLearnPort(nil, a))
	}
	if !ok || len(pad) >= 8 || ofwire.Uint(pad) != 0 {
		body.Fail("unsupported learn with a limit: %x", all)
	}
	return a
}
