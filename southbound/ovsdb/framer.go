package ovsdb

import (
	"errors"
	"fmt"
	"io"
	"slices"
)

// maxDepth bounds how deep arrays and objects of a message are nested. The schema of
// Open vSwitch, which is the deepest message of an honest server, needs 12.
const maxDepth = 32

// framer cuts a stream of JSON objects into messages. OVSDB puts nothing between
// them.
type framer struct {
	r   io.Reader
	max int // bytes of a message
	buf []byte
	// buf[start:] has been read, buf[start:next] has been looked at.
	start, next int

	depth             int
	inString, escaped bool
}

const readSize = 4 << 10

// read returns the next message. It is valid until the next call.
func (f *framer) read() ([]byte, error) {
	for {
		end, err := f.scan()
		if err != nil {
			return nil, err
		}
		if end > 0 {
			m := f.buf[f.start:end]
			f.start = end
			return m, nil
		}
		if len(f.buf)-f.start >= f.max {
			return nil, fmt.Errorf("it sends a message of more than %d bytes", f.max)
		}
		if err := f.fill(); err != nil {
			return nil, err
		}
	}
}

// begun reports whether a part of a message is there.
func (f *framer) begun() bool { return f.depth > 0 }

// fill reads more.
func (f *framer) fill() error {
	// What remains is the beginning of the next message. A large buffer isn't kept for
	// small messages.
	rest := f.buf[f.start:]
	if cap(f.buf) > 4*readSize && len(rest) < readSize {
		f.buf = make([]byte, 0, 2*readSize)
	}
	f.buf = append(f.buf[:0], rest...)
	f.next -= f.start
	f.start = 0
	if cap(f.buf)-len(f.buf) < readSize {
		f.buf = slices.Grow(f.buf, cap(f.buf)+readSize)
	}
	n, err := f.r.Read(f.buf[len(f.buf):min(cap(f.buf), f.max+1)])
	f.buf = f.buf[:len(f.buf)+n]
	if n > 0 {
		return nil // the error comes again
	}
	if errors.Is(err, io.EOF) && f.depth > 0 {
		return io.ErrUnexpectedEOF
	}
	return err
}

// scan looks for the end of the message; it is 0 if more has to be read.
func (f *framer) scan() (end int, err error) {
	for ; f.next < len(f.buf); f.next++ {
		c := f.buf[f.next]
		switch {
		case f.escaped:
			f.escaped = false
		case f.inString:
			f.escaped, f.inString = c == '\\', c != '"'
		case c == '"' && f.depth > 0:
			f.inString = true
		case c == '{' || c == '[' && f.depth > 0:
			if f.depth++; f.depth > maxDepth {
				return 0, fmt.Errorf("it sends a message that is nested more than %d deep", maxDepth)
			}
		case f.depth == 0:
			if c != ' ' && c != '\t' && c != '\r' && c != '\n' {
				return 0, fmt.Errorf("it doesn't speak JSON-RPC: it sends %s", quote(f.buf[f.next:]))
			}
		case c == '}' || c == ']':
			if f.depth--; f.depth == 0 {
				f.next++
				return f.next, nil
			}
		}
	}
	return 0, nil
}
