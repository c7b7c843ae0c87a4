package probe

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"golang.org/x/sys/unix"

	"kvnet/integration/netns"
)

// Frame is a captured Ethernet frame.
type Frame struct {
	Time time.Time
	Data []byte
	// Tag has the four bytes of the outer VLAN tag, which Linux removes from Data. It is nil without one.
	Tag []byte
}

// Packet decodes the frame.
func (f Frame) Packet() gopacket.Packet {
	return gopacket.NewPacket(f.Data, layers.LayerTypeEthernet, gopacket.Default)
}

// String describes the frame with the time of its arrival.
func (f Frame) String() string {
	return f.Time.Format("15:04:05.000000") + " " + f.Packet().String()
}

// Capture collects the frames that an interface receives (not those that it
// sends).
type Capture struct {
	socket *socket
	done   chan struct{}

	mu     sync.Mutex
	frames []Frame
	more   chan struct{} // closed and replaced when a frame comes
	buffer []byte
	err    error
}

// StartCapture begins to collect at iface in ns, until Stop.
func StartCapture(ns *netns.NS, iface string) (*Capture, error) {
	s, err := openSocket(ns, iface)
	if err != nil {
		return nil, fmt.Errorf("capture at %s in %s: %w", iface, ns.Name, err)
	}
	c := &Capture{socket: s, done: make(chan struct{}), more: make(chan struct{}), buffer: make([]byte, 1<<16)}
	go c.run()
	return c, nil
}

func (c *Capture) run() {
	defer close(c.done)
	_ = c.socket.raw.Read(c.drain) // it fails when Stop closes the socket
}

// drain collects the frames that are queued at the socket. It never blocks.
func (c *Capture) drain(fd uintptr) (failed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	control := make([]byte, 64)
	for {
		n, _, _, from, err := unix.Recvmsg(int(fd), c.buffer, control, 0)
		if errors.Is(err, unix.EAGAIN) {
			return false
		}
		if err != nil {
			c.err = err
			return true
		}
		if link, ok := from.(*unix.SockaddrLinklayer); ok && link.Pkttype == unix.PACKET_OUTGOING {
			continue
		}
		c.frames = append(c.frames, Frame{time.Now(), slices.Clone(c.buffer[:n]), outerTag(control)})
		close(c.more)
		c.more = make(chan struct{})
	}
}

// outerTag reads the auxiliary data of a frame (packet(7)).
func outerTag(control []byte) []byte {
	var aux unix.TpacketAuxdata
	if _, err := binary.Decode(control[unix.CmsgLen(0):], binary.NativeEndian, &aux); err != nil || aux.Status&unix.TP_STATUS_VLAN_VALID == 0 {
		return nil
	}
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, aux.Vlan_tpid), aux.Vlan_tci)
}

// flush collects what the interface has received, even if the reading goroutine lags behind.
func (c *Capture) flush() {
	_ = c.socket.raw.Control(func(fd uintptr) { c.drain(fd) }) // after Stop nothing is queued
}

// Stop ends the capture and returns all frames.
func (c *Capture) Stop() ([]Frame, error) {
	c.flush()
	_ = c.socket.file.Close()
	<-c.done
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.frames, c.err
}

// Frames returns what has come so far.
func (c *Capture) Frames() []Frame {
	c.flush()
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]Frame(nil), c.frames...)
}

// Matching returns the frames that match accepts.
func (c *Capture) Matching(match func(gopacket.Packet) bool) []Frame {
	var out []Frame
	for _, f := range c.Frames() {
		if match(f.Packet()) {
			out = append(out, f)
		}
	}
	return out
}

// After returns the frames that came after the first n. It waits until there is one.
func (c *Capture) After(ctx context.Context, n int) ([]Frame, error) {
	for {
		c.mu.Lock()
		frames, more := c.frames[n:], c.more
		c.mu.Unlock()
		if len(frames) > 0 {
			return frames, nil
		}
		select {
		case <-more:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Wait waits until n frames match.
func (c *Capture) Wait(ctx context.Context, n int, match func(gopacket.Packet) bool) ([]Frame, error) {
	var found []Frame
	for seen := 0; len(found) < n; {
		frames, err := c.After(ctx, seen)
		if err != nil {
			return found, fmt.Errorf("wait for %d packets, %d came: %w", n, len(found), err)
		}
		seen += len(frames)
		for _, f := range frames {
			if match(f.Packet()) {
				found = append(found, f)
			}
		}
	}
	return found, nil
}

// Send sends a frame from the interface. Many are sent sooner so than by SendFrame, as
// the kernel takes long to close a packet socket.
func (c *Capture) Send(frame []byte) error {
	_, err := c.socket.file.Write(frame)
	return err
}

// SendFrame sends one Ethernet frame from iface.
func SendFrame(ns *netns.NS, iface string, frame []byte) error {
	s, err := openSocket(ns, iface)
	if err != nil {
		return fmt.Errorf("send from %s in %s: %w", iface, ns.Name, err)
	}
	defer func() { _ = s.file.Close() }()
	if _, err := s.file.Write(frame); err != nil {
		return fmt.Errorf("send from %s in %s: %w", iface, ns.Name, err)
	}
	return nil
}

// socket is a packet socket that is bound to an interface (packet(7)).
type socket struct {
	file *os.File
	raw  syscall.RawConn
}

// receiveBuffer holds the frames of several seconds in which a capture gets no CPU.
const receiveBuffer = 16 << 20

func openSocket(ns *netns.NS, iface string) (*socket, error) {
	var s *socket
	err := ns.Do(func() error {
		i, err := net.InterfaceByName(iface)
		if err != nil {
			return err
		}
		protocol := networkOrder(unix.ETH_P_ALL)
		// With a protocol, the socket would receive from all interfaces until it is bound.
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		if err != nil {
			return fmt.Errorf("open packet socket: %w", err)
		}
		if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_AUXDATA, 1); err != nil {
			_ = unix.Close(fd)
			return fmt.Errorf("request VLAN tags: %w", err)
		}
		if err := unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: protocol, Ifindex: i.Index}); err != nil {
			_ = unix.Close(fd)
			return fmt.Errorf("bind packet socket: %w", err)
		}
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, receiveBuffer) // a user namespace keeps the default
		s = &socket{file: os.NewFile(uintptr(fd), "packet socket of "+iface)}
		if s.raw, err = s.file.SyscallConn(); err != nil {
			return errors.Join(err, s.file.Close())
		}
		return nil
	})
	return s, err
}

func networkOrder(v uint16) uint16 {
	var b [2]byte
	binary.BigEndian.PutUint16(b[:], v)
	return binary.NativeEndian.Uint16(b[:])
}
