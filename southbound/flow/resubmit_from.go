package flow

import (
	"errors"
	"fmt"
	"strings"
)

// ResubmitFrom is Resubmit with a lookup as if the packet had arrived on Port. The actions of
// the rule that is found, and later lookups, see the packet's real input port.
type ResubmitFrom struct {
	Port  Port // a name, a number up to 0xfeff, Local or Controller
	Table uint8
}

// maxShortPort is the largest port number in Nicira's actions, which have 16 bits for it.
const maxShortPort = 0xfeff

func (ResubmitFrom) action() {}

// String implements Action.
func (a ResubmitFrom) String() string { return fmt.Sprintf("resubmit(%s,%d)", a.Port, a.Table) }

func parseResubmitFrom(in string) (Action, error) {
	comma := strings.LastIndexByte(in, ',')
	if comma < 0 {
		return nil, errors.New("it is not of the form resubmit(port,table)")
	}
	port, err := parsePort(in[:comma])
	if err != nil {
		return nil, err
	}
	table, err := number[uint8](in[comma+1:])
	return ResubmitFrom{port, table}, err
}

func (c actionCheck) resubmitFrom(a ResubmitFrom) error {
	if a.Port.Name == "" && !isShortInput(a.Port) {
		return fmt.Errorf("port %s cannot be the input port of a lookup", a.Port)
	}
	return errors.Join(a.Port.validate(), c.resubmit(Resubmit{a.Table}))
}

// isShortInput reports whether packets can arrive on p, and 16 bits can name it.
func isShortInput(p Port) bool {
	return p == Local || p == Controller || p.Name == "" && p.Number != 0 && p.Number <= maxShortPort
}

func appendResubmitFrom(b []byte, a ResubmitFrom) ([]byte, error) {
	if !isShortInput(a.Port) {
		return nil, fmt.Errorf("port %s has no number of 16 bits", a.Port)
	}
	return append(be.AppendUint16(b, uint16(a.Port.Number)), a.Table), nil
}

// shortPort returns the port with a number of 16 bits.
func shortPort(n uint16) Port {
	if n > maxShortPort {
		return NumberedPort(0xffff0000 | uint32(n))
	}
	return NumberedPort(uint32(n))
}
