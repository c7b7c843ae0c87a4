package connections

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// kind says who speaks on a connection.
type kind string

const (
	echo     kind = "echo"     // the client speaks, and the server sends all of it back
	download kind = "download" // the server speaks
	upload   kind = "upload"   // the client speaks
	idle     kind = "idle"     // nobody speaks until a change is over, then the server does
)

var kinds = []kind{echo, download, upload, idle}

func (k kind) serverSpeaks() bool { return k == download || k == idle }

const (
	// frameSize is the length of all that is sent: a round, a time, and padding.
	frameSize = 1000
	// pulse is the time between two frames of a connection that isn't idle.
	pulse = time.Second
)

// epoch is the moment from which the times in frames count.
var epoch = time.Now()

// connection is a TCP connection of which this process has both ends. One end speaks. The
// other one answers the first frame of each round, and all of them on an echo connection.
type connection struct {
	kind              kind
	speaker, listener net.Conn
	ended             chan struct{}

	mu       sync.Mutex
	answered int64         // the last round whose answer has come
	longest  time.Duration // that a frame was under way
	err      error
}

// start lets a connection speak. round is the present round.
func start(k kind, client, server net.Conn, round *atomic.Int64) *connection {
	c := &connection{kind: k, speaker: client, listener: server, ended: make(chan struct{})}
	if k.serverSpeaks() {
		c.speaker, c.listener = server, client
	}
	go c.receive(c.listener, c.answer())
	go c.receive(c.speaker, func(frame []byte) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.answered = roundOf(frame)
		return nil
	})
	if k != idle {
		go c.speakOn(round)
	}
	return c
}

// speak sends a frame.
func (c *connection) speak(round int64) {
	frame := binary.BigEndian.AppendUint64(make([]byte, 0, frameSize), uint64(round))
	frame = binary.BigEndian.AppendUint64(frame, uint64(time.Since(epoch)))
	if _, err := c.speaker.Write(frame[:frameSize]); err != nil {
		c.end(err)
	}
}

func (c *connection) speakOn(round *atomic.Int64) {
	tick := time.NewTicker(pulse)
	defer tick.Stop()
	for {
		c.speak(round.Load())
		select {
		case <-c.ended:
			return
		case <-tick.C:
		}
	}
}

// answer returns what the listener does with a frame.
func (c *connection) answer() func([]byte) error {
	last := int64(-1)
	return func(frame []byte) error {
		if c.kind != echo && roundOf(frame) == last {
			return nil
		}
		last = roundOf(frame)
		_, err := c.listener.Write(frame)
		return err
	}
}

// receive takes the frames that come to an end until the connection ends.
func (c *connection) receive(end net.Conn, do func(frame []byte) error) {
	frame := make([]byte, frameSize)
	for {
		if _, err := io.ReadFull(end, frame); err != nil {
			c.end(err)
			return
		}
		c.measure(time.Since(epoch) - time.Duration(binary.BigEndian.Uint64(frame[8:])))
		if err := do(frame); err != nil {
			c.end(err)
			return
		}
	}
}

func roundOf(frame []byte) int64 { return int64(binary.BigEndian.Uint64(frame)) }

func (c *connection) measure(underWay time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.longest = max(c.longest, underWay)
}

// end closes both ends, for the first reason that is given.
func (c *connection) end(reason error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = reason
		close(c.ended)
		_ = c.speaker.Close()
		_ = c.listener.Close()
	}
}

// reset forgets how long frames were under way.
func (c *connection) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.longest = 0
}

// state reports whether the speaker has had an answer in a round, and why the connection
// has ended, if it has.
func (c *connection) state(round int64) (answered bool, longest time.Duration, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.answered >= round && c.err == nil, c.longest, c.err
}
