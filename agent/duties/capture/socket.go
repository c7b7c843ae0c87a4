package capture

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/endian"
	"github.com/mdlayher/socket"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

const (
	// queueSize bounds the packets that wait in the kernel. Further ones are lost.
	queueSize = 4 << 20
	vlanAt    = etherTypeAt
	vlanSize  = 4
)

// packetSocket receives what one interface sends and receives. pcapgo.EthernetHandle cannot serve: it receives
// from all interfaces until it is bound, and has no deadlines.
type packetSocket struct {
	conn  *socket.Conn
	index int
	// frame has room for a VLAN tag, and then for snaplen bytes.
	frame   []byte
	control []byte
	lost    uint64
}

// openSocket binds to an index, so a later interface with the same name is never read.
func openSocket(index int, filter []bpf.Instruction, snaplen uint32) (*packetSocket, error) {
	conn, err := socket.Socket(unix.AF_PACKET, unix.SOCK_RAW, 0, "packet", nil) // without a protocol it receives nothing yet
	if err != nil {
		return nil, fmt.Errorf("open a packet socket, which needs the capability NET_RAW: %w", err)
	}
	s := &packetSocket{conn: conn, index: index, frame: make([]byte, vlanSize+snaplen), control: make([]byte, 128)}
	err = errors.Join(
		s.setFilter(filter),
		conn.SetReadBuffer(queueSize/2), // the kernel doubles it
		conn.SetsockoptInt(unix.SOL_PACKET, unix.PACKET_AUXDATA, 1),
		conn.SetsockoptInt(unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_NEW, 1),
	)
	if err == nil {
		err = conn.Bind(&unix.SockaddrLinklayer{Ifindex: index, Protocol: endian.Htons(unix.ETH_P_ALL)})
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("prepare the packet socket: %w", err)
	}
	return s, nil
}

func (s *packetSocket) close() { s.conn.Close() }

func (s *packetSocket) setFilter(filter []bpf.Instruction) error {
	raw, err := bpf.Assemble(filter)
	if err != nil {
		return err
	}
	return s.conn.SetBPF(raw)
}

// stop leaves only the queued packets to be read.
func (s *packetSocket) stop() error { return s.setFilter(reject) }

// read returns the next frame, which is valid until the next call, or nil at the deadline.
func (s *packetSocket) read(deadline time.Time) ([]byte, gopacket.CaptureInfo, error) {
	if err := s.conn.SetReadDeadline(deadline); err != nil {
		return nil, gopacket.CaptureInfo{}, err
	}
	for {
		// With a context that can end, the library would start a goroutine for each packet.
		n, controlLength, _, _, err := s.conn.Recvmsg(context.Background(), s.frame[vlanSize:], s.control, 0)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil, gopacket.CaptureInfo{}, nil
		case errors.Is(err, unix.ENETDOWN): // it may come up again, and isBound tells if it is gone
		case err != nil:
			return nil, gopacket.CaptureInfo{}, err
		default:
			return s.decode(n, s.control[:controlLength])
		}
	}
}

// decode completes a frame of n bytes with what the kernel says of it.
func (s *packetSocket) decode(n int, control []byte) ([]byte, gopacket.CaptureInfo, error) {
	var (
		aux      unix.TpacketAuxdata
		received unix.KernelTimespec
	)
	messages, err := unix.ParseSocketControlMessage(control)
	for _, m := range messages {
		switch {
		case err != nil:
		case m.Header.Level == unix.SOL_PACKET && m.Header.Type == unix.PACKET_AUXDATA:
			_, err = binary.Decode(m.Data, binary.NativeEndian, &aux)
		case m.Header.Level == unix.SOL_SOCKET && m.Header.Type == unix.SO_TIMESTAMPNS_NEW:
			_, err = binary.Decode(m.Data, binary.NativeEndian, &received)
		}
	}
	if err != nil {
		return nil, gopacket.CaptureInfo{}, fmt.Errorf("decode a control message: %w", err)
	}
	frame := s.frame[vlanSize:][:n]
	length := int(aux.Len)
	// The kernel takes the tag out, but it may be just why port security drops the frame.
	if aux.Status&unix.TP_STATUS_VLAN_VALID != 0 && n >= vlanAt {
		copy(s.frame, frame[:vlanAt])
		binary.BigEndian.PutUint16(s.frame[vlanAt:], aux.Vlan_tpid)
		binary.BigEndian.PutUint16(s.frame[vlanAt+2:], aux.Vlan_tci)
		frame = s.frame[:min(n+vlanSize, len(s.frame)-vlanSize)]
		length += vlanSize
	}
	return frame, gopacket.CaptureInfo{Timestamp: time.Unix(received.Sec, received.Nsec), CaptureLength: len(frame), Length: length}, nil
}

// isBound is false once the interface has been deleted.
func (s *packetSocket) isBound() (bool, error) {
	address, err := s.conn.Getsockname()
	link, ok := address.(*unix.SockaddrLinklayer)
	return ok && link.Ifindex == s.index, err
}

// countLost returns how many packets have found the queue full.
func (s *packetSocket) countLost() (uint64, error) {
	stats, err := s.conn.GetsockoptTpacketStats(unix.SOL_PACKET, unix.PACKET_STATISTICS) // resets them
	if err == nil {
		s.lost += uint64(stats.Drops)
	}
	return s.lost, err
}
