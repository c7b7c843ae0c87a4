package ofwire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrLength is wrapped by all errors about a wrong length.
var ErrLength = errors.New("length doesn't fit")

// Reader takes values from the front of b. The first take beyond the end sets
// Err; from then on all values are zero and nothing is left.
type Reader struct {
	Data []byte
	Err  error
}

// Take returns the next n bytes, which alias the input; nil after an error.
func (r *Reader) Take(n int) []byte {
	if r.Err != nil {
		return nil
	}
	if n < 0 || n > len(r.Data) {
		r.Err = fmt.Errorf("%d bytes wanted, %d left: %w", n, len(r.Data), ErrLength)
		r.Data = nil
		return nil
	}
	t := r.Data[:n]
	r.Data = r.Data[n:]
	return t
}

// Skip discards n bytes.
func (r *Reader) Skip(n int) { r.Take(n) }

// U8 reads a big-endian uint8.
func (r *Reader) U8() uint8 {
	if t := r.Take(1); t != nil {
		return t[0]
	}
	return 0
}

// U16 reads a big-endian uint16.
func (r *Reader) U16() uint16 {
	if t := r.Take(2); t != nil {
		return binary.BigEndian.Uint16(t)
	}
	return 0
}

// U32 reads a big-endian uint32.
func (r *Reader) U32() uint32 {
	if t := r.Take(4); t != nil {
		return binary.BigEndian.Uint32(t)
	}
	return 0
}

// U64 reads a big-endian uint64.
func (r *Reader) U64() uint64 {
	if t := r.Take(8); t != nil {
		return binary.BigEndian.Uint64(t)
	}
	return 0
}

// Sub returns a Reader of the next n bytes.
func (r *Reader) Sub(n int) *Reader { return &Reader{Data: r.Take(n), Err: r.Err} }

// Rest returns all that is left.
func (r *Reader) Rest() []byte { return r.Take(len(r.Data)) }

// More reports whether something is left to read.
func (r *Reader) More() bool { return r.Err == nil && len(r.Data) > 0 }

// Fail sets Err unless an earlier one is set.
func (r *Reader) Fail(format string, args ...any) {
	if r.Err == nil {
		r.Err = fmt.Errorf(format, args...)
		r.Data = nil
	}
}

// Pad8 is how many bytes fill n up to a multiple of eight.
func Pad8(n int) int { return -n & 7 }
