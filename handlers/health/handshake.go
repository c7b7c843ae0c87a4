package health

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/gopacket/gopacket/layers"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

const (
	// firstRetransmit is the time until a SYN is sent again. It then doubles (RFC 6298).
	firstRetransmit = time.Second
	handshakeWindow = 4096
	// maxSegments is how many segments of a member wait for a check. More are dropped.
	maxSegments = 8
)

var errRefused = errors.New("connection was refused")

// segment is what a handshake reads of a TCP header.
type segment struct {
	flags    header.TCPFlags
	seq, ack uint32
}

// handshake opens a TCP connection to a port of a member and closes it. It carries no data, so it
// needs no TCP stack.
func (c *Checker) handshake(w *wire, at end, to uint16) error {
	segments := make(chan segment, maxSegments)
	from, done := c.answers.open(at, func(d packet.Datagram) {
		if tcp := header.TCP(d.Payload); len(tcp) >= header.TCPMinimumSize && tcp.SourcePort() == to {
			select {
			case segments <- segment{tcp.Flags(), tcp.SequenceNumber(), tcp.AckNumber()}:
			default:
			}
		}
	})
	defer done()
	send := func(tcp *layers.TCP) {
		tcp.SrcPort, tcp.DstPort, tcp.Window = layers.TCPPort(from), layers.TCPPort(to), handshakeWindow
		w.send(packet.IP{Link: w.link(), Src: w.from.IP, Dst: at.member, Protocol: flow.ProtoTCP, TTL: 64}.Frame(tcp, nil))
	}

	seq, wait := rand.Uint32(), firstRetransmit
	retransmit := time.NewTimer(wait)
	defer retransmit.Stop()
	send(&layers.TCP{SYN: true, Seq: seq})
	for {
		select {
		case <-w.ctx.Done():
			return w.ctx.Err()
		case <-retransmit.C:
			send(&layers.TCP{SYN: true, Seq: seq})
			wait *= 2
			retransmit.Reset(wait)
		case s := <-segments: // the state SYN-SENT of RFC 9293, section 3.10.7.3
			reset := s.flags.Contains(header.TCPFlagRst)
			switch {
			case !s.flags.Contains(header.TCPFlagAck):
			case s.ack != seq+1: // of an earlier connection with these ports
				if !reset {
					send(&layers.TCP{RST: true, Seq: s.ack})
				}
			case reset:
				return errRefused
			case s.flags.Contains(header.TCPFlagSyn):
				// With the FIN the server reads an orderly end. The reset spares it waiting for a last ACK.
				send(&layers.TCP{ACK: true, Seq: seq + 1, Ack: s.seq + 1})
				send(&layers.TCP{FIN: true, ACK: true, Seq: seq + 1, Ack: s.seq + 1})
				send(&layers.TCP{RST: true, ACK: true, Seq: seq + 2, Ack: s.seq + 1})
				return nil
			}
		}
	}
}
