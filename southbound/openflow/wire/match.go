package wire

import (
	"encoding/binary"
	"fmt"

	"kvnet/southbound/flow"
	"kvnet/southbound/internal/ofwire"
)

// readMatch reads a match with its header and padding. err is set if the match is well
// formed but uses something that flow can't say.
func readMatch(r *reader) (m flow.Match, err error) {
	raw := readMatchBytes(r)
	if r.Err != nil {
		return m, r.Err
	}
	return DecodeMatch(raw)
}

// readMatchBytes takes a match with its header and padding.
func readMatchBytes(r *reader) []byte {
	all := r.Data
	typ, n := r.U16(), int(r.U16())
	if r.Err == nil && (typ != 1 || n < 4) {
		r.Fail("match of type %d with %d bytes: %w", typ, n, ErrLength)
	}
	r.Skip(n - 4 + ofwire.Pad8(n))
	if r.Err != nil {
		return nil
	}
	return all[:n+ofwire.Pad8(n)]
}

// DecodeMatch decodes a match with its header and padding, and nothing else.
func DecodeMatch(b []byte) (m flow.Match, err error) {
	err = DecodeMatchInto(&m, b)
	return m, err
}

// DecodeMatchInto is DecodeMatch for those who decode many matches: it allocates
// nothing. After an error m is empty.
func DecodeMatchInto(m *flow.Match, b []byte) error {
	*m = flow.Match{}
	r := reader{Data: b}
	raw := readMatchBytes(&r)
	switch {
	case r.Err != nil:
		return r.Err
	case len(r.Data) > 0:
		return fmt.Errorf("%d bytes after the match: %w", len(r.Data), ErrLength)
	}
	err := m.DecodeOXM(raw[4:binary.BigEndian.Uint16(raw[2:])])
	if err != nil {
		*m = flow.Match{}
	}
	return err
}
