package conntrack

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

const maxWindowScale = 14

// Writer changes the entries of one zone. Its errors are the kernel's unix.Errno. The library's own writer lacks
// masters, helpers and TCP's flags.
//
// It finds an entry by the tuple of its replies, because that is the same with and without DNAT.
type Writer struct {
	socket int
	zone   uint16
}

// NewWriter opens a netlink socket, which Close releases.
func NewWriter(zone uint16) (*Writer, error) {
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket for conntrack: %w", err)
	}
	return &Writer{socket, zone}, nil
}

// Close closes the socket.
func (w *Writer) Close() error { return unix.Close(w.socket) }

// Create fails with EEXIST if either direction has an entry, and with ENOENT if the master has none.
func (w *Writer) Create(r Record) error { return w.send(w.creation(r)) }

// Replace deletes the entry of either direction and creates r. It is one system call, so a packet rarely comes in between.
func (w *Writer) Replace(r Record) error {
	return w.send(w.request(nl.IPCTNL_MSG_CT_DELETE, 0, r.Reversed()), w.creation(r))
}

// Update writes the status and tags. It fails with ENOENT without an entry, and with EBUSY if that would clear a status bit.
func (w *Writer) Update(r Record) error {
	update := w.request(nl.IPCTNL_MSG_CT_NEW, 0, r.Reversed())
	addStatus(update, r)
	return w.send(update)
}

// SetMark writes only the mark of an entry, if there is one.
func (w *Writer) SetMark(t Tuple, mark uint32) error {
	update := w.request(nl.IPCTNL_MSG_CT_NEW, 0, t.Reversed())
	update.AddData(nl.NewRtAttr(nl.CTA_MARK, nl.BEUint32Attr(mark)))
	if err := w.send(update); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

// Delete removes the entry of either direction, if there is one.
func (w *Writer) Delete(t Tuple) error {
	if err := w.send(w.request(nl.IPCTNL_MSG_CT_DELETE, 0, t.Reversed())); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

func (w *Writer) request(command, flags int, t Tuple) *nl.NetlinkRequest {
	return tupleRequest(command, flags, w.zone, t)
}

func tupleRequest(command, flags int, zone uint16, t Tuple) *nl.NetlinkRequest {
	family := uint8(unix.AF_INET)
	if t.IPv6 {
		family = unix.AF_INET6
	}
	r := request(command, flags, family)
	r.AddData(tupleAttribute(nl.CTA_TUPLE_ORIG, t))
	r.AddData(nl.NewRtAttr(nl.CTA_ZONE, nl.BEUint16Attr(zone)))
	return r
}

func (w *Writer) creation(r Record) *nl.NetlinkRequest {
	create := w.request(nl.IPCTNL_MSG_CT_NEW, unix.NLM_F_CREATE|unix.NLM_F_EXCL, r.Original())
	create.AddData(tupleAttribute(nl.CTA_TUPLE_REPLY, r.Original().Reversed()))
	if r.Translated {
		create.AddData(natAttribute(ctaNATDestination, r.Tuple))
	}
	if r.ClientPort != 0 {
		create.AddData(natAttribute(ctaNATSource, r.Reversed()))
	}
	create.AddData(nl.NewRtAttr(nl.CTA_MARK, nl.BEUint32Attr(r.Mark)))
	if r.HasHelper {
		help := nl.NewRtAttr(ctaHelp|unix.NLA_F_NESTED, nil)
		help.AddRtAttr(ctaHelpName, nl.ZeroTerminated(r.Helper()))
		create.AddData(help)
	}
	if r.Expected {
		create.AddData(tupleAttribute(ctaTupleMaster, r.Master))
		r.Expected = false // only the kernel may set that bit
	}
	addStatus(create, r)
	return create
}

func addStatus(to *nl.NetlinkRequest, r Record) {
	status := uint32(statusConfirmed)
	if r.Expected {
		status |= statusExpected
	}
	if r.Replied {
		status |= statusSeenReply
	}
	if r.Assured {
		status |= statusAssured
	}
	to.AddData(nl.NewRtAttr(nl.CTA_STATUS, nl.BEUint32Attr(status)))
	to.AddData(nl.NewRtAttr(nl.CTA_TIMEOUT, nl.BEUint32Attr(r.Timeout)))

	info := nl.NewRtAttr(nl.CTA_PROTOINFO|unix.NLA_F_NESTED, nil)
	switch r.Protocol {
	case unix.IPPROTO_TCP:
		// Netlink has no sequence numbers, so the entry must accept any. With a narrower window or with the flags of
		// acknowledgments, the kernel would take data for unacknowledged, and expire the entry after five idle minutes.
		const set = tcpWindowScale | tcpLiberal
		flagsAndMask := []byte{set, set | tcpAckFlags}
		tcp := info.AddRtAttr(nl.CTA_PROTOINFO_TCP|unix.NLA_F_NESTED, nil)
		tcp.AddRtAttr(nl.CTA_PROTOINFO_TCP_STATE, []byte{byte(r.State)})
		tcp.AddRtAttr(nl.CTA_PROTOINFO_TCP_WSCALE_ORIGINAL, []byte{maxWindowScale})
		tcp.AddRtAttr(nl.CTA_PROTOINFO_TCP_WSCALE_REPLY, []byte{maxWindowScale})
		tcp.AddRtAttr(nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, flagsAndMask)
		tcp.AddRtAttr(nl.CTA_PROTOINFO_TCP_FLAGS_REPLY, flagsAndMask)
	case unix.IPPROTO_SCTP:
		sctp := info.AddRtAttr(ctaProtoinfoSCTP|unix.NLA_F_NESTED, nil)
		sctp.AddRtAttr(ctaSCTPState, []byte{byte(r.State)})
		sctp.AddRtAttr(ctaSCTPTag, nl.BEUint32Attr(r.Tags[0]))
		sctp.AddRtAttr(ctaSCTPReplyTag, nl.BEUint32Attr(r.Tags[1]))
	default:
		return
	}
	to.AddData(info)
}

// tupleAttribute takes an ICMP tuple for an echo request, whose identifier is the source port.
func tupleAttribute(kind int, t Tuple) *nl.RtAttr {
	tuple := nl.NewRtAttr(kind|unix.NLA_F_NESTED, nil)
	ip := tuple.AddRtAttr(nl.CTA_TUPLE_IP|unix.NLA_F_NESTED, nil)
	if t.IPv6 {
		ip.AddRtAttr(nl.CTA_IP_V6_SRC, t.Source.IP[:])
		ip.AddRtAttr(nl.CTA_IP_V6_DST, t.Destination.IP[:])
	} else {
		ip.AddRtAttr(nl.CTA_IP_V4_SRC, t.Source.IP[:4])
		ip.AddRtAttr(nl.CTA_IP_V4_DST, t.Destination.IP[:4])
	}
	protocol := tuple.AddRtAttr(nl.CTA_TUPLE_PROTO|unix.NLA_F_NESTED, nil)
	protocol.AddRtAttr(nl.CTA_PROTO_NUM, []byte{t.Protocol})
	if t.Protocol == unix.IPPROTO_ICMP {
		const echoRequest = 8
		protocol.AddRtAttr(ctaICMPID, nl.BEUint16Attr(t.Source.Port))
		protocol.AddRtAttr(ctaICMPType, []byte{echoRequest})
		protocol.AddRtAttr(ctaICMPCode, []byte{0})
		return tuple
	}
	protocol.AddRtAttr(nl.CTA_PROTO_SRC_PORT, nl.BEUint16Attr(t.Source.Port))
	protocol.AddRtAttr(nl.CTA_PROTO_DST_PORT, nl.BEUint16Attr(t.Destination.Port))
	return tuple
}

// natAttribute translates one end of a connection to the destination of a tuple.
func natAttribute(kind int, t Tuple) *nl.RtAttr {
	address := ctaNATIPv4
	if t.IPv6 {
		address = ctaNATIPv6
	}
	nat := nl.NewRtAttr(kind|unix.NLA_F_NESTED, nil)
	nat.AddRtAttr(address, t.Destination.IP[:t.AddressSize()])
	nat.AddRtAttr(ctaNATPorts|unix.NLA_F_NESTED, nil).AddRtAttr(ctaNATFirstPort, nl.BEUint16Attr(t.Destination.Port))
	return nat
}

// send returns the error of the last request. The kernel has executed them when the write returns, and responds only to those that fail.
func (w *Writer) send(requests ...*nl.NetlinkRequest) (failure error) {
	var batch []byte
	for i, r := range requests {
		r.Seq = uint32(i + 1)
		batch = append(batch, r.Serialize()...)
	}
	if _, err := unix.Write(w.socket, batch); err != nil {
		return err
	}
	const sequenceOffset = 8
	for {
		var response [unix.SizeofNlMsghdr + unix.SizeofNlMsgerr]byte
		switch _, err := unix.Read(w.socket, response[:]); {
		case errors.Is(err, unix.EAGAIN):
			return failure
		case err != nil:
			return err
		case binary.NativeEndian.Uint32(response[sequenceOffset:]) == uint32(len(requests)):
			failure = unix.Errno(-int32(binary.NativeEndian.Uint32(response[unix.SizeofNlMsghdr:])))
		}
	}
}
