package openflow

import (
	"context"
	"fmt"
	"net"
	"time"

	"kvnet/southbound/flow"
	"kvnet/southbound/internal/ofwire"
	"kvnet/southbound/openflow/wire"
)

// Local is a connection to the management socket of a bridge. It has no role, so it does not disturb the leader, and it
// gets only the packets that rules send to its id. One goroutine may call Next while others send.
type Local struct {
	// OnMeterDrops is called by Next with each part of the response to RequestMeterDrops.
	OnMeterDrops func(part []wire.MeterDrops, last bool)

	conn   net.Conn
	reader *wire.Reader
	leases leases
}

// localTimeout bounds each write, and the handshake.
const localTimeout = 5 * time.Second

// DialLocal connects to a management socket, and chooses the id of flow.ToControllerID.
func DialLocal(ctx context.Context, socket string, id uint16) (*Local, error) {
	conn, err := (&net.Dialer{Timeout: localTimeout}).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	l := &Local{conn: conn, reader: wire.NewReader(conn)}
	for _, m := range [][]byte{hello(0), setControllerID(id), setPacketInFormat(), setLocalAsync(), setConfig(0)} {
		if err := l.Send(Message{m}); err != nil {
			l.Close()
			return nil, err
		}
	}
	return l, nil
}

func setControllerID(id uint16) []byte {
	const subtype = 20 // NXT_SET_CONTROLLER_ID
	b := be.AppendUint32(be.AppendUint32(nil, ofwire.ExperimenterNicira), subtype)
	return newMessage(wire.TypeExperimenter, 0, be.AppendUint16(append(b, 0, 0, 0, 0, 0, 0), id))
}

// setPacketInFormat asks for the only format that has the data of flow.ToControllerWithData.
func setPacketInFormat() []byte {
	const (
		subtype   = 16 // NXT_SET_PACKET_IN_FORMAT
		packetIn2 = 2
	)
	b := be.AppendUint32(be.AppendUint32(nil, ofwire.ExperimenterNicira), subtype)
	return newMessage(wire.TypeExperimenter, 0, be.AppendUint32(b, packetIn2))
}

// setLocalAsync asks for packets, and for the end of rules. It has a mask for masters and one for slaves for each kind of message.
func setLocalAsync() []byte {
	const (
		typeSetAsync = 28
		byAction     = 1 << 1
		hardTimeout  = 1 << 1
		deleted      = 1 << 2
	)
	var b []byte
	for _, mask := range []uint32{byAction, 0, 0, 0, hardTimeout | deleted, 0} {
		b = be.AppendUint32(b, mask)
	}
	return newMessage(typeSetAsync, 0, b)
}

// Close ends the connection, and with it a call of Next.
func (l *Local) Close() { _ = l.conn.Close() }

// Send writes a message. Next reports a refusal.
func (l *Local) Send(m Message) error {
	if err := l.conn.SetWriteDeadline(time.Now().Add(localTimeout)); err != nil {
		return err
	}
	_, err := l.conn.Write(m.bytes)
	return err
}

// Hold adds or renews a lease.
func (l *Local) Hold(lease flow.Lease) error { return l.leases.hold(lease, l.Send) }

// RequestMeterDrops asks for the counters of all meters.
func (l *Local) RequestMeterDrops() error {
	return l.Send(Message{multipartRequest(0, wire.MultipartMeterStats, append(u32(wire.AllMeters), 0, 0, 0, 0))})
}

func (l *Local) meterDrops(msg []byte) error {
	typ, more, body, err := wire.DecodeMultipart(msg)
	if err != nil || typ != wire.MultipartMeterStats || l.OnMeterDrops == nil {
		return err
	}
	part, err := wire.DecodeMeterDrops(body)
	if err == nil {
		l.OnMeterDrops(part, !more)
	}
	return err
}

// Next waits for a packet, which is valid until the next call. The connection remains usable after a *RefusedError.
func (l *Local) Next() (PacketIn, error) {
	for {
		h, msg, err := l.reader.Next()
		if err != nil {
			return PacketIn{}, err
		}
		switch h.Type {
		case wire.TypeExperimenter:
			return wire.DecodePacketIn2(msg)
		case wire.TypeFlowRemoved:
			if f, err := wire.DecodeFlowRemoved(msg); err == nil { // a lease has nothing that could not be decoded
				l.leases.removed(f.Cookie)
			}
		case wire.TypeMultipartReply:
			err = l.meterDrops(msg)
		case wire.TypeEchoRequest:
			err = l.Send(Message{newMessage(wire.TypeEchoReply, h.XID, msg[wire.HeaderLen:])})
		case wire.TypeError:
			err = localRefusal(msg)
		}
		if err != nil {
			return PacketIn{}, err
		}
	}
}

func localRefusal(msg []byte) error {
	e, err := wire.DecodeError(msg)
	if err != nil {
		return fmt.Errorf("read an error of the switch: %w", err)
	}
	return &RefusedError{Type: e.Type, Code: e.Code, Text: e.Text()}
}
