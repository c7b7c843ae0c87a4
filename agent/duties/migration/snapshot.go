package migration

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"

	"golang.org/x/sys/unix"

	"kvnet/agent/host/conntrack"
	"kvnet/agentapi"
)

// Agents of different releases exchange this format. Sizes are in bytes, and numbers are big-endian.
//
//	snapshot: version (1), whether it is the last (1), omitted records (4), records
//	record:   flags (1), state (1), mark (4), timeout (4), tuple, master's tuple if expected, VIP if translated, two tags (4) if SCTP
//	tuple:    protocol (1), source, destination
//
// A source, destination or VIP is an address (4 or 16) and a port (2). A record of remappedInNATZone has the client's
// port in place of the mark, which that zone does not use.
const (
	formatVersion = 1
	headerSize    = 6
)

const (
	flagIPv6 = 1 << iota
	flagReplied
	flagAssured
	flagHelper
	flagExpected
	flagTranslated
	// The remaining bits have the zoneRole.
	roleShift = iota
)

// snapshot has the conntrack entries of one port. They stay encoded, which takes a quarter of the memory.
type snapshot struct {
	// last says that it was taken after the handover.
	last           bool
	count, omitted uint32
	encoded        []byte
}

// parseSnapshot checks another node's snapshot. The result refers to data.
func parseSnapshot(data []byte) (snapshot, error) {
	if len(data) < headerSize || len(data) > agentapi.MaxSnapshot {
		return snapshot{}, fmt.Errorf("a snapshot cannot have %d bytes", len(data))
	}
	if data[0] != formatVersion {
		return snapshot{}, fmt.Errorf("the snapshot has the unknown version %d", data[0])
	}
	s := snapshot{last: data[1] != 0, omitted: binary.BigEndian.Uint32(data[2:]), encoded: data[headerSize:]}
	for d := (decoder{rest: s.encoded}); len(d.rest) > 0; s.count++ {
		d.record()
		if d.truncated {
			return snapshot{}, errors.New("the snapshot ends within a record")
		}
	}
	return s, nil
}

func (s snapshot) records(of zoneRole) iter.Seq[conntrack.Record] {
	return func(yield func(conntrack.Record) bool) {
		for d := (decoder{rest: s.encoded}); len(d.rest) > 0; {
			if role, r := d.record(); role == of && !yield(r) {
				return
			}
		}
	}
}

type decoder struct {
	rest      []byte
	truncated bool
}

// take returns zeros beyond the end.
func (d *decoder) take(size int) []byte {
	if len(d.rest) < size {
		*d = decoder{truncated: true}
		return make([]byte, size)
	}
	taken := d.rest[:size]
	d.rest = d.rest[size:]
	return taken
}

func (d *decoder) record() (role zoneRole, r conntrack.Record) {
	flags := d.take(1)[0]
	r.Replied = flags&flagReplied != 0
	r.Assured = flags&flagAssured != 0
	r.HasHelper = flags&flagHelper != 0
	r.Expected = flags&flagExpected != 0
	r.Translated = flags&flagTranslated != 0
	r.State = conntrack.State(d.take(1)[0])
	r.Mark = binary.BigEndian.Uint32(d.take(4))
	r.Timeout = binary.BigEndian.Uint32(d.take(4))
	r.Tuple = d.tuple(flags&flagIPv6 != 0)
	if r.Expected {
		r.Master = d.tuple(r.IPv6)
	}
	if r.Translated {
		r.VIP = d.endpoint(r.AddressSize())
	}
	if r.Protocol == unix.IPPROTO_SCTP {
		r.Tags[0] = binary.BigEndian.Uint32(d.take(4))
		r.Tags[1] = binary.BigEndian.Uint32(d.take(4))
	}
	if role = zoneRole(flags >> roleShift); role == remappedInNATZone {
		role, r.ClientPort, r.Mark = natZone, uint16(r.Mark), 0
	}
	return role, r
}

func (d *decoder) tuple(ipv6 bool) conntrack.Tuple {
	t := conntrack.Tuple{Protocol: d.take(1)[0], IPv6: ipv6}
	t.Source = d.endpoint(t.AddressSize())
	t.Destination = d.endpoint(t.AddressSize())
	return t
}

func (d *decoder) endpoint(addressSize int) (e conntrack.Endpoint) {
	copy(e.IP[:], d.take(addressSize))
	e.Port = binary.BigEndian.Uint16(d.take(2))
	return e
}

// encoder builds a snapshot of at most limit bytes. It orders the records as a target must create them: masters before
// what they expect, and last the unassured ones, such as those of a flood. What does not fit is cut from the end.
type encoder struct {
	limit                       int
	added                       uint32
	assured, expected, unproven []byte
}

func (e *encoder) add(role zoneRole, r conntrack.Record) {
	e.added++
	part := &e.unproven
	if r.Expected {
		part = &e.expected
	} else if r.Assured || r.HasHelper {
		part = &e.assured
	}
	if len(*part) < e.limit {
		*part = appendRecord(*part, role, r)
	}
}

func (e *encoder) finish(last bool) []byte {
	all := slices.Concat(e.assured, e.expected, e.unproven)
	omitted := e.added
	size := 0
	for d := (decoder{rest: all}); len(d.rest) > 0; omitted-- {
		d.record()
		end := len(all) - len(d.rest)
		if headerSize+end > e.limit {
			break
		}
		size = end
	}
	header := binary.BigEndian.AppendUint32([]byte{formatVersion, flagIf(last, 1)}, omitted)
	return slices.Concat(header, all[:size])
}

func flagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}

func appendRecord(b []byte, role zoneRole, r conntrack.Record) []byte {
	flags := flagIf(r.IPv6, flagIPv6) | flagIf(r.Replied, flagReplied) | flagIf(r.Assured, flagAssured) |
		flagIf(r.HasHelper, flagHelper) | flagIf(r.Expected, flagExpected) | flagIf(r.Translated, flagTranslated)
	if role == natZone && r.ClientPort != 0 {
		role, r.Mark = remappedInNATZone, uint32(r.ClientPort)
	}
	b = append(b, flags|byte(role)<<roleShift, byte(r.State))
	b = binary.BigEndian.AppendUint32(b, r.Mark)
	b = binary.BigEndian.AppendUint32(b, r.Timeout)
	b = appendTuple(b, r.Tuple)
	if r.Expected {
		b = appendTuple(b, r.Master)
	}
	if r.Translated {
		b = appendEndpoint(b, r.VIP, r.AddressSize())
	}
	if r.Protocol == unix.IPPROTO_SCTP {
		b = binary.BigEndian.AppendUint32(b, r.Tags[0])
		b = binary.BigEndian.AppendUint32(b, r.Tags[1])
	}
	return b
}

func appendTuple(b []byte, t conntrack.Tuple) []byte {
	b = append(b, t.Protocol)
	b = appendEndpoint(b, t.Source, t.AddressSize())
	return appendEndpoint(b, t.Destination, t.AddressSize())
}

func appendEndpoint(b []byte, e conntrack.Endpoint, addressSize int) []byte {
	return binary.BigEndian.AppendUint16(append(b, e.IP[:addressSize]...), e.Port)
}
