package workload

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"kvnet/integration/netns"
)

// Kind is a pattern of traffic. The client always sends the first packet of a flow.
type Kind string

// On these TCP connections all bytes must arrive.
const (
	Echo        Kind = "echo"               // the client keeps sending, and the server returns it
	Push        Kind = "push"               // the server keeps sending
	Upload      Kind = "upload"             // the client keeps sending
	Bulk        Kind = "bulk"               // the server keeps sending full segments, and the client returns them
	ClientFirst Kind = "idle, client first" // idle until a check
	ServerFirst Kind = "idle, server first"
	Opening     Kind = "new connections" // another ServerFirst at each interval
)

// These are streams of numbered datagrams. None may arrive twice, and only the allowed gap may be lost.
const (
	Ping         Kind = "ping"
	UDPEcho      Kind = "UDP echo"
	OneWay       Kind = "one-way UDP"
	Subscription Kind = "subscription" // after one request, only the server sends
)

// Of these nothing may arrive. Revoked flows were open before Config.Revoke, and both their ends send.
const (
	DeniedTCP  Kind = "denied TCP"
	DeniedUDP  Kind = "denied UDP"
	RevokedTCP Kind = "revoked TCP"
	RevokedUDP Kind = "revoked UDP"
)

// These send only during a check.
const (
	// Connect opens a connection. It does so at the start too, so that neighbours know the address.
	Connect Kind = "connect"
	// Orphaned is an idle connection whose server has stopped by then. Its client sends, and must get a reset.
	Orphaned Kind = "orphaned TCP"
	// PathMTU is a download, before which the servers forget the path's MTU.
	PathMTU Kind = "path MTU discovery"
	// FullSize is 3,000 IPv4 packets of 1,500 bytes in a second, which routers may fragment. 95% must arrive.
	FullSize Kind = "full-size datagrams"
	// SilentHosts is a stream to a dead host, which a router may look up about once a second. Meanwhile each of HostsPerCheck
	// silent hosts must get one datagram once. The dead ones precede Path.To. The silent ones follow it, and belong to the first server.
	SilentHosts Kind = "silent hosts"
	// DHCP asks on the client's eth0 for an address, which must be that of Path.To. It needs no server.
	DHCP Kind = "DHCP"
)

// steady reports whether a kind delivers all the time.
func (k Kind) steady() bool {
	return slices.Contains([]Kind{Echo, Push, Upload, Bulk, Opening, Ping, UDPEcho, OneWay, Subscription}, k)
}

// Path is a client, the address that it uses, and the traffic between them.
type Path struct {
	Name   string
	Client *netns.NS
	To     netip.AddrPort
	// Servers are all hosts that may get the traffic. The workload listens there, by TCP and UDP.
	Servers []*netns.NS
	// TargetPort is the servers' port, if a load balancer translates it.
	TargetPort uint16
	// FirstSourcePort, if set, gives the TCP connections consecutive source ports, so that they collide with those of another path.
	// Such paths open in their order.
	FirstSourcePort uint16
	// Kinds has an entry for each flow, and may repeat a kind.
	Kinds []Kind
	// Interval is the time between two messages of a flow; by default, 100 ms.
	Interval time.Duration
}

func (p Path) interval() time.Duration { return cmp.Or(p.Interval, 100*time.Millisecond) }

func (p Path) listenAddress() netip.AddrPort {
	return netip.AddrPortFrom(byFamily(p.To, netip.IPv4Unspecified(), netip.IPv6Unspecified()), cmp.Or(p.TargetPort, p.To.Port()))
}

func byFamily[T any](address netip.AddrPort, ipv4, ipv6 T) T {
	if address.Addr().Is4() {
		return ipv4
	}
	return ipv6
}

// servedPath is a path whose servers listen.
type servedPath struct {
	Path
	services  *Services
	checks    int
	usedPorts *atomic.Int32
}

func (p servedPath) open(ctx context.Context, kind Kind) (checker, error) {
	switch kind {
	case Echo, Push, Upload, Bulk:
		c, err := p.connectWhenReady(ctx, kind)
		return busyConnection{c, p.interval()}, err
	case ClientFirst, ServerFirst:
		return p.openIdle(ctx, kind, checkIdle)
	case Opening:
		return &newConnections{servedPath: p}, nil
	case Ping, UDPEcho, OneWay, Subscription:
		return p.openStream(ctx, kind)
	case DeniedTCP:
		return checkFunc(p.checkDeniedTCP), nil
	case RevokedTCP:
		return p.openIdle(ctx, ServerFirst, checkRevokedTCP)
	case DeniedUDP, RevokedUDP:
		return p.openForbidden(ctx, kind)
	case Connect:
		_, err := p.connectWhenReady(ctx, ClientFirst)
		return checkFunc(p.checkConnect), err
	case Orphaned:
		return p.openIdle(ctx, ClientFirst, checkReset)
	case PathMTU:
		return checkFunc(p.checkPathMTU), nil
	case FullSize:
		return checkFunc(p.checkFullSize), nil
	case SilentHosts:
		return &silentHosts{servedPath: p, dead: p.To.Addr(), last: p.To.Addr()}, nil
	case DHCP:
		return checkFunc(byFamily(p.To, p.checkDHCP, p.checkDHCPv6)), nil
	}
	return nil, fmt.Errorf("unknown kind %q", kind)
}

// checkFunc is a checker that counts nothing.
type checkFunc func(context.Context) error

func (f checkFunc) check(ctx context.Context, _ time.Duration) (Counts, error) {
	return Counts{}, f(ctx)
}
