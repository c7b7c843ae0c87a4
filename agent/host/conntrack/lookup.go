package conntrack

import (
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// IsResponse reports whether the kernel has an entry for a connection that the destination has opened.
func IsResponse(zone uint16, protocol uint8, source, destination netip.AddrPort) bool {
	t := Tuple{Source: endpointAt(source), Destination: endpointAt(destination), Protocol: protocol, IPv6: source.Addr().Is6()}
	// The kernel finds an entry by either direction, and fails if it has none.
	found := false
	err := tupleRequest(nl.IPCTNL_MSG_CT_GET, unix.NLM_F_ACK, zone, t).ExecuteIter(unix.NETLINK_NETFILTER, 0, func(message []byte) bool {
		r, _ := parseRecord(message)
		found = r.Tuple == t.Reversed()
		return true
	})
	return err == nil && found
}

func endpointAt(a netip.AddrPort) Endpoint {
	e := Endpoint{Port: a.Port()}
	copy(e.IP[:], a.Addr().AsSlice())
	return e
}
