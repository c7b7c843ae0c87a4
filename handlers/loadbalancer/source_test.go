package loadbalancer_test

import (
	"net/netip"
	"strings"
	"testing"
)

func TestOnlySourceRangesOpenConnections(t *testing.T) {
	l := newLab(t)
	lb := balancer("lb1", "net1", "10.10.0.200", []string{"10.10.0.11"}, tcp(80, 80), udp(53, 53))
	lb.SourceRanges = []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24"), netip.MustParsePrefix("192.0.2.0/25")}
	put(l, lb, groupID)
	l.Put(floatingIP("f1", "r1", "172.16.0.150", "10.10.0.200"))
	count := map[string]int{}
	for _, line := range l.Lines("lb/lb1") {
		if strings.Contains(line, "table=32,") && strings.Contains(line, "+new") && !strings.HasSuffix(line, "drop") {
			_, source, _ := strings.Cut(line, "nw_src=")
			source, _, _ = strings.Cut(source, ",")
			count[source]++
		}
	}
	// For the VIP and the floating IP: UDP, a SYN, and TCP in the middle of a connection.
	if len(count) != 2 || count["198.51.100.0/24"] != 6 || count["192.0.2.0/25"] != 6 {
		t.Errorf("rules for new connections, by source: %v", count)
	}
}
