package conntrack

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Translation is an IPv4 connection whose source NAT has replaced. For ICMP, the ports of Source and Public are the identifier.
type Translation struct {
	Zone                        uint16
	Protocol                    uint8
	Source, Destination, Public netip.AddrPort
}

// Attributes of a tuple that the library lacks.
const (
	ctaICMPID   = 4
	ctaICMPType = 5
	ctaICMPCode = 6
)

func (e entry) translation() (t Translation, ok bool) {
	if e.family != unix.AF_INET || e.status&statusSourceNAT == 0 {
		return t, false
	}
	original := tupleOf(e.family, e.tuple)
	reply := tupleOf(e.family, e.reply)
	if original.Protocol == unix.IPPROTO_ICMP {
		original.Source.Port = icmpID(e.tuple)
		reply.Destination.Port = icmpID(e.reply)
	}
	return Translation{
		Zone: e.zone, Protocol: original.Protocol,
		Source: original.Source.asIPv4(), Destination: original.Destination.asIPv4(), Public: reply.Destination.asIPv4(),
	}, true
}

func icmpID(tuple []byte) uint16 {
	return uint16(bigEndian(attribute(attribute(tuple, nl.CTA_TUPLE_PROTO), ctaICMPID)))
}

func (e Endpoint) asIPv4() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte(e.IP[:])), e.Port)
}

// EachTranslation streams the kernel's translations in some zones, which are sorted.
func EachTranslation(zones []uint16, f func(Translation)) error {
	return eachEntry(func(e entry) {
		if _, wanted := slices.BinarySearch(zones, e.zone); !wanted {
			return
		}
		if t, ok := e.translation(); ok {
			f(t)
		}
	})
}

// Masqueraded returns the source with which a translated connection leaves the host. That is invalid if the host has no such entry.
func Masqueraded(t Translation) (public netip.AddrPort, err error) {
	tuple := Tuple{Source: endpointAt(t.Public), Destination: endpointAt(t.Destination), Protocol: t.Protocol}
	get := tupleRequest(nl.IPCTNL_MSG_CT_GET, unix.NLM_F_ACK, 0, tuple)
	err = get.ExecuteIter(unix.NETLINK_NETFILTER, 0, func(message []byte) bool {
		ofHost, _ := parseEntry(message).translation()
		public = ofHost.Public
		return true
	})
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return public, fmt.Errorf("look up a connection of the node egress: %w", err)
	}
	return public, nil
}

// Translations returns those in a zone of the userspace datapath.
func (s Switch) Translations(ctx context.Context, zone uint16) (all []Translation, err error) {
	output, err := s.Call(ctx, "dpctl/dump-conntrack", "netdev@ovs-netdev", zoneList([]uint16{zone}))
	for line := range strings.Lines(output) {
		if t, ok := parseTranslation(line); ok {
			t.Zone = zone
			all = append(all, t)
		}
	}
	return all, err
}

const dumpedTuple = `\(src=([0-9.]+),dst=([0-9.]+),(?:sport|id)=(\d+),(?:dport=(\d+)|type=\d+,code=\d+)\)`

var (
	dumpedEntry     = regexp.MustCompile(`^(\w+),orig=` + dumpedTuple + `,reply=` + dumpedTuple)
	dumpedProtocols = map[string]uint8{
		"tcp": unix.IPPROTO_TCP, "udp": unix.IPPROTO_UDP, "sctp": unix.IPPROTO_SCTP, "icmp": unix.IPPROTO_ICMP,
		"udplite": unix.IPPROTO_UDPLITE, "dccp": unix.IPPROTO_DCCP, "igmp": unix.IPPROTO_IGMP,
	}
)

// parseTranslation reads a line of dpctl/dump-conntrack.
func parseTranslation(line string) (t Translation, ok bool) {
	const source, destination, sourcePort, destinationPort = 0, 1, 2, 3
	match := dumpedEntry.FindStringSubmatch(line)
	if match == nil {
		return t, false
	}
	t.Protocol = dumpedProtocols[match[1]]
	if number, err := strconv.ParseUint(match[1], 10, 8); err == nil {
		t.Protocol = uint8(number)
	}
	original := match[2:6]
	reply := match[6:]
	if t.Protocol == unix.IPPROTO_ICMP {
		original[destinationPort] = "0"
		reply[destinationPort] = reply[sourcePort]
	}
	// An error leaves an address invalid.
	t.Source, _ = netip.ParseAddrPort(original[source] + ":" + original[sourcePort])
	t.Destination, _ = netip.ParseAddrPort(original[destination] + ":" + original[destinationPort])
	t.Public, _ = netip.ParseAddrPort(reply[destination] + ":" + reply[destinationPort])
	return t, t.Source.IsValid() && t.Destination.IsValid() && t.Public.IsValid() && t.Public != t.Source
}
