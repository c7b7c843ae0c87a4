// Package hostport classifies the addresses of listeners and their clients.
package hostport

import (
	"net"
	"net/netip"
)

// OnLoopback reports whether an address of the form HOST:PORT is reached from this
// machine only.
func OnLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	a, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && a.Unmap().IsLoopback()
}

// Unspecified reports whether a host stands for all addresses of this machine.
func Unspecified(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "" || err == nil && a.IsUnspecified()
}
