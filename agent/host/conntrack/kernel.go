package conntrack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Values of CTA_PROTOINFO_TCP_STATE that a zone limit does not count.
const (
	tcpTimeWait = 7
	tcpClose    = 8
)

// entry is what the guard reads of a conntrack entry. Its slices are valid until the next one.
type entry struct {
	family           uint8
	zone             uint16
	closed           bool
	status           uint32
	tuple, reply, id []byte
}

// Bits of an entry's status.
const (
	statusSeenReply = 1 << 1
	statusAssured   = 1 << 2
	statusSourceNAT = 1 << 4
)

// attributes yields the types and values of netlink attributes, up to the first malformed one. The
// library's parsers allocate for each attribute, and a table has millions.
func attributes(b []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for len(b) >= unix.SizeofNlAttr {
			size := int(binary.NativeEndian.Uint16(b))
			if size < unix.SizeofNlAttr || size > len(b) || !yield(binary.NativeEndian.Uint16(b[2:])&nl.NLA_TYPE_MASK, b[unix.SizeofNlAttr:size]) {
				return
			}
			b = b[min((size+3)&^3, len(b)):]
		}
	}
}

func attribute(b []byte, kind uint16) []byte {
	for k, value := range attributes(b) {
		if k == kind {
			return value
		}
	}
	return nil
}

func parseEntry(message []byte) (e entry) {
	if len(message) > 0 {
		e.family = message[0]
	}
	for kind, value := range attributes(message[min(nl.SizeofNfgenmsg, len(message)):]) {
		switch {
		case kind == nl.CTA_TUPLE_ORIG:
			e.tuple = value
		case kind == nl.CTA_TUPLE_REPLY:
			e.reply = value
		case kind == nl.CTA_STATUS && len(value) == 4:
			e.status = binary.BigEndian.Uint32(value)
		case kind == nl.CTA_ID:
			e.id = value
		case kind == nl.CTA_ZONE && len(value) == 2:
			e.zone = binary.BigEndian.Uint16(value)
		case kind == nl.CTA_PROTOINFO:
			state := attribute(attribute(value, nl.CTA_PROTOINFO_TCP), nl.CTA_PROTOINFO_TCP_STATE)
			e.closed = len(state) == 1 && (state[0] == tcpTimeWait || state[0] == tcpClose)
		}
	}
	return e
}

func request(command, flags int, family uint8) *nl.NetlinkRequest {
	r := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|command, flags)
	r.AddData(&nl.Nfgenmsg{NfgenFamily: family, Version: nl.NFNETLINK_V0})
	return r
}

// eachEntry streams the kernel's entries. IPv4 and IPv6 share the table and its zones.
func eachEntry(f func(entry)) error {
	err := request(nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP, unix.AF_UNSPEC).ExecuteIter(unix.NETLINK_NETFILTER, 0, func(message []byte) bool {
		f(parseEntry(message))
		return true
	})
	if err != nil && !errors.Is(err, nl.ErrDumpInterrupted) {
		return fmt.Errorf("read the kernel's conntrack table: %w", err)
	}
	return nil
}

// count is the number of entries in a zone.
type count struct{ all, closed uint32 }

func (c count) with(e entry) count {
	c.all++
	if e.closed {
		c.closed++
	}
	return c
}

// countZones also shows each entry to a function, so that the table is read once.
func countZones(observe func(entry)) (map[uint16]count, error) {
	counts := map[uint16]count{}
	err := eachEntry(func(e entry) {
		counts[e.zone] = counts[e.zone].with(e)
		observe(e)
	})
	return counts, err
}

// deleteClosed deletes the closed TCP connections of some zones.
func deleteClosed(zones map[uint16]bool) error {
	return deleteIf(func(e entry) bool { return e.closed && zones[e.zone] })
}

func deleteIf(match func(entry) bool) error {
	socket, err := nl.Subscribe(unix.NETLINK_NETFILTER)
	if err != nil {
		return fmt.Errorf("delete conntrack entries: %w", err)
	}
	defer socket.Close()
	var failure error
	err = eachEntry(func(e entry) {
		// A request without a tuple would flush the whole table.
		if len(e.tuple) == 0 || failure != nil || !match(e) {
			return
		}
		// The kernel has done it when Send returns. Its only response would be that the entry is gone.
		r := request(nl.IPCTNL_MSG_CT_DELETE, 0, e.family)
		r.AddData(nl.NewRtAttr(nl.CTA_TUPLE_ORIG|unix.NLA_F_NESTED, e.tuple))
		r.AddData(nl.NewRtAttr(nl.CTA_ZONE, binary.BigEndian.AppendUint16(nil, e.zone)))
		r.AddData(nl.NewRtAttr(nl.CTA_ID, e.id)) // spares a new connection with the same ports
		if err := socket.Send(r); err != nil {
			failure = fmt.Errorf("delete an entry of conntrack zone %d: %w", e.zone, err)
		}
	})
	return errors.Join(err, failure)
}
