package conntrack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Tuple identifies a connection in a zone. It has no pointers, because maps hold hundreds of thousands.
type Tuple struct {
	Source, Destination Endpoint
	Protocol            uint8
	IPv6                bool
}

// Endpoint is one end of a Tuple.
type Endpoint struct {
	// IP has an IPv4 address in its first bytes.
	IP   [16]byte
	Port uint16
}

// Reversed returns the tuple of the replies.
func (t Tuple) Reversed() Tuple {
	t.Source, t.Destination = t.Destination, t.Source
	return t
}

// AddressSize returns how many bytes of Endpoint.IP are used.
func (t Tuple) AddressSize() int {
	if t.IPv6 {
		return 16
	}
	return 4
}

// Addresses returns those of both ends.
func (t Tuple) Addresses() (source, destination netip.Addr) {
	source, _ = netip.AddrFromSlice(t.Source.IP[:t.AddressSize()])
	destination, _ = netip.AddrFromSlice(t.Destination.IP[:t.AddressSize()])
	return source, destination
}

// Helper returns the conntrack helper that kvnet's rules may give the connection, or "".
func (t Tuple) Helper() string {
	switch {
	case t.Protocol == unix.IPPROTO_TCP && t.Destination.Port == 21:
		return "ftp"
	case t.Protocol == unix.IPPROTO_UDP && t.Destination.Port == 69:
		return "tftp"
	}
	return ""
}

// Record is what another host needs of a conntrack entry.
type Record struct {
	Tuple
	Status
	// Master is the control connection of an Expected one.
	Master Tuple
	// Tags are SCTP's verification tags, of requests and of replies.
	Tags [2]uint32
	// Translated says that DNAT has replaced VIP with the destination of Tuple.
	Translated bool
	VIP        Endpoint
	// ClientPort is the source port that NAT has remapped to that of Tuple; 0: it has kept the port.
	ClientPort uint16
}

// Original returns the tuple of the requests before NAT.
func (r Record) Original() Tuple {
	if r.Translated {
		r.Destination = r.VIP
	}
	if r.ClientPort != 0 {
		r.Source.Port = r.ClientPort
	}
	return r.Tuple
}

// Status is the progress of a connection, and its mark.
type Status struct {
	// Timeout is in seconds.
	Timeout          uint32
	Mark             uint32
	State            State
	Replied, Assured bool
	// HasHelper says that the entry has Tuple.Helper, and Expected that a helper has admitted it.
	HasHelper, Expected bool
	// TracksAcks says that TCP segments have left flags which Writer clears.
	TracksAcks bool
}

// State is the kernel's number for a state of TCP or SCTP.
type State uint8

// The states before those named Established are of the handshake, and so is TCPSimultaneousOpen.
const (
	TCPEstablished      State = 3
	TCPTimeWait         State = tcpTimeWait
	TCPClose            State = tcpClose
	TCPSimultaneousOpen State = 9
	SCTPEstablished     State = 4
	// MaxState is the last of both protocols. Older kernels index their tables with whatever they are given.
	MaxState State = 9
)

// Constants of ctnetlink that the library lacks.
const (
	ctaHelp           = 5
	ctaHelpName       = 1
	ctaNATSource      = 6
	ctaNATDestination = 13
	ctaNATIPv4        = 1
	ctaNATPorts       = 3
	ctaNATIPv6        = 4
	ctaNATFirstPort   = 1
	ctaTupleMaster    = 14
	ctaProtoinfoSCTP  = 3
	ctaSCTPState      = 1
	ctaSCTPTag        = 2
	ctaSCTPReplyTag   = 3

	statusExpected  = 1 << 0
	statusConfirmed = 1 << 3
	statusDNAT      = 1 << 5

	tcpWindowScale    = 0x01
	tcpLiberal        = 0x08
	tcpUnacknowledged = 0x10
	tcpMaxAckSet      = 0x20
	tcpAckFlags       = tcpUnacknowledged | tcpMaxAckSet
)

// EachRecord streams the entries of one zone.
func EachRecord(zone uint16, f func(Record)) error {
	dump := request(nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP, unix.AF_UNSPEC)
	dump.AddData(nl.NewRtAttr(nl.CTA_ZONE, binary.BigEndian.AppendUint16(nil, zone))) // older kernels ignore this filter
	err := dump.ExecuteIter(unix.NETLINK_NETFILTER, 0, func(message []byte) bool {
		if r, in := parseRecord(message); in == zone {
			f(r)
		}
		return true
	})
	if err != nil && !errors.Is(err, nl.ErrDumpInterrupted) {
		return fmt.Errorf("read conntrack zone %d: %w", zone, err)
	}
	return nil
}

// DeleteInZone deletes the entries of one zone whose tuple after NAT matches.
func DeleteInZone(zone uint16, match func(Tuple) bool) error {
	return deleteIf(func(e entry) bool { return e.zone == zone && match(tupleOf(e.family, e.reply).Reversed()) })
}

// EstablishedTimeout returns the seconds for which the kernel keeps an idle TCP connection.
func EstablishedTimeout() (uint32, error) { return readSysctl("nf_conntrack_tcp_timeout_established") }

// TableRoom returns by how many entries the kernel's table may grow before any namespace can be blocked.
func TableRoom() (uint32, error) {
	entries, countErr := readSysctl(sysctlCount)
	limit, maxErr := readSysctl(sysctlMax)
	if limit == 0 {
		limit = math.MaxInt32
	}
	usable := Usage{Entries: entries, Limit: Usage{Limit: limit}.percent(blockAnyFrom)}
	return usable.free(), errors.Join(countErr, maxErr)
}

func parseRecord(message []byte) (r Record, zone uint16) {
	if len(message) < nl.SizeofNfgenmsg {
		return r, 0
	}
	family := message[0]
	var reply []byte
	for kind, value := range attributes(message[nl.SizeofNfgenmsg:]) {
		switch kind {
		case nl.CTA_ZONE:
			zone = uint16(bigEndian(value))
		case nl.CTA_TUPLE_ORIG:
			r.Tuple = tupleOf(family, value)
		case nl.CTA_TUPLE_REPLY:
			reply = value
		case ctaTupleMaster:
			r.Master = tupleOf(family, value)
			r.Expected = true
		case ctaHelp:
			r.HasHelper = true
		case nl.CTA_STATUS:
			r.Replied = bigEndian(value)&statusSeenReply != 0
			r.Assured = bigEndian(value)&statusAssured != 0
			r.Translated = bigEndian(value)&statusDNAT != 0
		case nl.CTA_MARK:
			r.Mark = bigEndian(value)
		case nl.CTA_TIMEOUT:
			r.Timeout = bigEndian(value)
		case nl.CTA_PROTOINFO:
			r.parseProtocolInfo(value)
		}
	}
	after := tupleOf(family, reply).Reversed()
	if r.Translated {
		r.VIP = r.Destination
		r.Destination = after.Destination
	}
	if after.Source.IP == r.Source.IP && after.Source.Port != r.Source.Port {
		r.ClientPort = r.Source.Port
		r.Source = after.Source
	}
	return r, zone
}

func (r *Record) parseProtocolInfo(info []byte) {
	for kind, value := range attributes(attribute(info, nl.CTA_PROTOINFO_TCP)) {
		switch kind {
		case nl.CTA_PROTOINFO_TCP_STATE:
			r.State = State(bigEndian(value))
		case nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, nl.CTA_PROTOINFO_TCP_FLAGS_REPLY:
			r.TracksAcks = r.TracksAcks || len(value) > 0 && value[0]&tcpAckFlags != 0
		}
	}
	if sctp := attribute(info, ctaProtoinfoSCTP); sctp != nil {
		r.State = State(bigEndian(attribute(sctp, ctaSCTPState)))
		r.Tags[0] = bigEndian(attribute(sctp, ctaSCTPTag))
		r.Tags[1] = bigEndian(attribute(sctp, ctaSCTPReplyTag))
	}
}

func tupleOf(family uint8, b []byte) Tuple {
	t := Tuple{IPv6: family == unix.AF_INET6}
	for kind, value := range attributes(attribute(b, nl.CTA_TUPLE_IP)) {
		switch kind {
		case nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC:
			copy(t.Source.IP[:], value)
		case nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST:
			copy(t.Destination.IP[:], value)
		}
	}
	for kind, value := range attributes(attribute(b, nl.CTA_TUPLE_PROTO)) {
		switch kind {
		case nl.CTA_PROTO_NUM:
			t.Protocol = uint8(bigEndian(value))
		case nl.CTA_PROTO_SRC_PORT:
			t.Source.Port = uint16(bigEndian(value))
		case nl.CTA_PROTO_DST_PORT:
			t.Destination.Port = uint16(bigEndian(value))
		}
	}
	return t
}

// bigEndian reads a number of up to four bytes.
func bigEndian(b []byte) (n uint32) {
	for _, digit := range b {
		n = n<<8 | uint32(digit)
	}
	return n
}
