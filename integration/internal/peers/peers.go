// Package peers lets one namespace stand for many hosts of the Internet, and counts what they cost a switch.
package peers

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"strings"

	"kvnet/integration/netns"
	"kvnet/integration/ovs"
)

// The prefixes of all peers.
var (
	Prefix4 = netip.MustParsePrefix("100.64.0.0/10")
	Prefix6 = netip.MustParsePrefix("fc00::/7")
)

// Address returns a peer in one of the prefixes. 16,384 in a row are each in another /24 or /32, and 512 in another /16 of IPv6.
func Address(in netip.Prefix, n int) netip.Addr {
	host := byte(1 + n%251)
	if in == Prefix6 {
		return netip.AddrFrom16([16]byte{0xfc | byte(n>>8)&1, byte(n), 0, byte(n >> 9), 15: host})
	}
	return netip.AddrFrom4([4]byte{100, 64 | byte(n)&63, byte(n >> 6), host})
}

// Host makes a namespace accept connections for all addresses of a prefix, and lets it connect from them.
func Host(ctx context.Context, ns *netns.NS, prefix netip.Prefix) error {
	if err := ns.IP(ctx, "route", "replace", "local", prefix.String(), "dev", "lo"); err != nil || prefix.Addr().Is4() {
		return err
	}
	return ns.Do(func() error { return os.WriteFile("/proc/sys/net/ipv6/ip_nonlocal_bind", []byte("1"), 0o600) })
}

// Cost is what switches with the kernel datapath have spent so far.
type Cost struct {
	// Upcalls counts the packets without a megaflow, and those whose megaflow leaves its actions to ovs-vswitchd.
	Upcalls int
	// Megaflows are those of IPv4 and IPv6.
	Megaflows []string
}

var (
	missed   = regexp.MustCompile(` missed:(\d+)`)
	slowPath = regexp.MustCompile(` packets:(\d+).*slow_path\((?:action|match)`)
)

// Add adds the cost of one switch.
func (c *Cost) Add(ctx context.Context, sw *ovs.Instance) error {
	stats, err := sw.Appctl(ctx, "dpctl/show")
	if err != nil {
		return err
	}
	counters := missed.FindAllStringSubmatch(stats, -1)
	if counters == nil {
		return fmt.Errorf("the datapath counts no missed packets: %s", stats)
	}
	flows, err := sw.Appctl(ctx, "dpctl/dump-flows", "--names")
	if err != nil {
		return err
	}
	for _, counter := range append(counters, slowPath.FindAllStringSubmatch(flows, -1)...) {
		n, err := strconv.Atoi(counter[1])
		if err != nil {
			return err
		}
		c.Upcalls += n
	}
	for line := range strings.Lines(flows) {
		if strings.Contains(line, "eth_type(0x0800)") || strings.Contains(line, "eth_type(0x86dd)") {
			c.Megaflows = append(c.Megaflows, line)
		}
	}
	return nil
}
