package gate

import (
	"errors"
	"io"
	"sync/atomic"
)

// The errors of Budget.Read.
var (
	ErrBodyTooLong = errors.New("the body is too long")
	ErrBodiesFull  = errors.New("the total size of concurrent request bodies is too large")
)

// Budget bounds the memory of the bodies of all requests.
type Budget struct {
	limit int64
	used  atomic.Int64
}

// NewBudget returns a budget of limit bytes.
func NewBudget(limit int64) *Budget { return &Budget{limit: limit} }

// freeBody is how much of each body is read without asking the budget.
const freeBody = 1024

// Read reads at most limit bytes; length is the announced one, or negative. What
// arrives is counted as it arrives, so a client that announces much and sends
// nothing takes nothing. The caller gives back what was taken, also after an error.
func (b *Budget) Read(r io.Reader, length, limit int64) (body []byte, taken int64, err error) {
	if r == nil {
		return nil, 0, nil
	}
	first := int64(freeBody)
	if length >= 0 {
		first = min(first, length+1) // one more for the end to be found
	}
	out := make([]byte, 0, first)
	for {
		if len(out) == cap(out) {
			size := grown(int64(cap(out)), length, limit)
			if b.used.Add(size) > b.limit {
				b.used.Add(-size)
				return nil, taken, ErrBodiesFull
			}
			// The smaller buffer is accounted for until its bytes are copied.
			out = append(make([]byte, 0, size), out...)
			b.Release(taken)
			taken = size
		}
		n, err := r.Read(out[len(out):cap(out)])
		out = out[:len(out)+n]
		if int64(len(out)) > limit {
			return nil, taken, ErrBodyTooLong
		}
		if errors.Is(err, io.EOF) {
			return out, taken, nil
		}
		if err != nil {
			return nil, taken, err
		}
	}
}

// grown is the size of the buffer that follows a full one: twice as large, but
// with no more room than the body can need and one byte, which the end of the body
// is found with.
func grown(size, length, limit int64) int64 {
	most := limit
	if size <= length && length < limit {
		most = length
	}
	return min(2*size, most+1)
}

// Release returns what Read has taken.
func (b *Budget) Release(n int64) { b.used.Add(-n) }
