package hostport

import (
	"net"
	"net/netip"
)

// Client returns the key under which limits count a client at HOST:PORT. An IPv6 host has a whole /64 to choose
// addresses from, so that counts as one.
func Client(remoteAddr string) string {
	host, _, err := net.SplitHostPort(remoteAddr)
	if err != nil {
		host = remoteAddr
	}
	a, err := netip.ParseAddr(host)
	if err != nil {
		return host
	}
	a = a.Unmap().WithZone("")
	if a.Is6() && !a.IsLoopback() {
		return netip.PrefixFrom(a, 64).Masked().String()
	}
	return a.String()
}
