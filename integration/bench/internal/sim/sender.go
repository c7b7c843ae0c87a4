package sim

import (
	"bytes"
	"net"
	"sync"
	"time"
)

const writeTimeout = time.Minute

// buffers are shared, because few connections have a dump or a bundle in progress at the same time.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

func newBuffer() *bytes.Buffer {
	b := buffers.Get().(*bytes.Buffer)
	b.Reset()
	return b
}

// sender lets its owner queue messages in order under a lock, and write them after releasing it.
type sender struct {
	conn net.Conn

	mu      sync.Mutex
	queued  *bytes.Buffer
	writing bool
}

func (s *sender) queue(parts ...[]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queued == nil {
		s.queued = newBuffer()
	}
	for _, p := range parts {
		s.queued.Write(p)
	}
}

// flush writes the queue, unless another goroutine is doing so. A failure closes the connection, which ends its reader.
func (s *sender) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.queued != nil && !s.writing {
		b := s.queued
		s.queued, s.writing = nil, true
		s.mu.Unlock()
		_ = s.conn.SetWriteDeadline(time.Now().Add(writeTimeout)) // it fails only if the write does
		if _, err := b.WriteTo(s.conn); err != nil {
			s.conn.Close()
		}
		buffers.Put(b)
		s.mu.Lock()
		s.writing = false
	}
}
