package workload

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A message has a round and padding.
const (
	messageSize = 1000
	bulkSize    = 32 << 10
)

// serverSends reports whether the server sends the messages on a TCP connection of this kind.
func (k Kind) serverSends() bool { return k == Push || k == Bulk || k == ServerFirst }

func (k Kind) idle() bool { return k == ClientFirst || k == ServerFirst }

// Connection is a TCP connection of which this process has both ends. One end sends messages. The other
// returns the first of each round, and all those of Echo and Bulk.
type Connection struct {
	kind             Kind
	sender, receiver net.Conn
	size             int
	readers          sync.WaitGroup
	round            atomic.Uint64
	returned         atomic.Uint64 // the round of the last message that has come back
	arrived          atomic.Uint64 // messages at either end
	progress         chan struct{} // wakes waitReturned

	mu  sync.Mutex
	err error
}

func newConnection(kind Kind, client, server net.Conn) *Connection {
	c := &Connection{kind: kind, sender: client, receiver: server, size: messageSize, progress: make(chan struct{}, 1)}
	if kind.serverSends() {
		c.sender = server
		c.receiver = client
	}
	if kind == Bulk {
		c.size = bulkSize
	}
	c.readers.Go(c.respond)
	c.readers.Go(func() {
		c.read(c.sender, func(round uint64, _ []byte) {
			c.returned.Store(round)
			c.notify()
		})
	})
	return c
}

// Run sends a message at each interval, until ctx or the connection ends. For an idle kind it returns at once.
func (c *Connection) Run(ctx context.Context, interval time.Duration) {
	for !c.kind.idle() && sleep(ctx, interval) && c.failure() == nil {
		c.send(c.sender)
	}
}

// Verify waits until a new message has passed in both directions. Unless the kind is idle, that needs Run.
func (c *Connection) Verify(ctx context.Context) error {
	if c.kind.idle() {
		return c.exchange(ctx)
	}
	return c.waitReturned(ctx, c.round.Add(1))
}

// Close closes both ends.
func (c *Connection) Close() {
	c.fail(net.ErrClosed)
	c.readers.Wait()
}

func (c *Connection) exchange(ctx context.Context) error {
	round := c.round.Add(1)
	// A write blocks while the socket's buffer is full.
	defer context.AfterFunc(ctx, func() { c.fail(errNoResponse) })()
	c.send(c.sender)
	return c.waitReturned(ctx, round)
}

// shutDown sends a FIN, and waits for that of the other end.
func (c *Connection) shutDown(ctx context.Context) error {
	if err := c.sender.(*net.TCPConn).CloseWrite(); err != nil {
		return err
	}
	if err := c.waitReturned(ctx, c.round.Add(1)); !errors.Is(err, io.EOF) {
		return fmt.Errorf("close %w", err)
	}
	return nil
}

var errNoResponse = errors.New("no response")

func (c *Connection) waitReturned(ctx context.Context, round uint64) error {
	for c.returned.Load() < round && c.failure() == nil {
		select {
		case <-c.progress:
		case <-ctx.Done():
			c.fail(errNoResponse)
		}
	}
	if err := c.failure(); err != nil {
		return fmt.Errorf("%s to %s: %w", c.sender.LocalAddr(), c.sender.RemoteAddr(), err)
	}
	return nil
}

func (c *Connection) send(end net.Conn) {
	message := make([]byte, c.size)
	binary.BigEndian.PutUint64(message, c.round.Load())
	c.write(end, message)
}

func (c *Connection) write(end net.Conn, message []byte) {
	if _, err := end.Write(message); err != nil {
		c.fail(err)
	}
}

func (c *Connection) respond() {
	var last uint64
	c.read(c.receiver, func(round uint64, message []byte) {
		if round != last || c.kind == Echo || c.kind == Bulk {
			c.write(c.receiver, message)
		}
		last = round
	})
}

// read handles the messages that arrive at an end, until the connection ends.
func (c *Connection) read(end net.Conn, handle func(round uint64, message []byte)) {
	message := make([]byte, c.size)
	for {
		_, err := io.ReadFull(end, message)
		if errors.Is(err, io.EOF) && end == c.receiver {
			_ = end.Close() // the response to shutDown
			return
		}
		if err != nil {
			c.fail(err)
			return
		}
		c.arrived.Add(1)
		handle(binary.BigEndian.Uint64(message), message)
	}
}

// fail closes both ends, and keeps the first reason.
func (c *Connection) fail(reason error) {
	c.mu.Lock()
	c.err = cmp.Or(c.err, reason)
	c.mu.Unlock()
	_ = c.sender.Close()
	_ = c.receiver.Close()
	c.notify()
}

func (c *Connection) failure() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

func (c *Connection) notify() {
	select {
	case c.progress <- struct{}{}:
	default:
	}
}
