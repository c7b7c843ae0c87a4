package agent

import (
	"net/netip"
	"strconv"
	"time"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/model"
)

const (
	floodPackets  = 20_000
	floodDuration = 10 * time.Second
)

func floodBalancer(s *testsite.Site, tenants []*balancedTenant) {
	floodFromOutside(s, tenants[0].floatingIP, layers.TCP{SYN: true, DstPort: portBalanced}, tenants[1])
}

func floodSNATAddress(s *testsite.Site, tenants []*balancedTenant) {
	floodFromOutside(s, tenants[0].SNAT, layers.TCP{ACK: true, DstPort: 40000}, tenants[1])
}

// floodFromOutside sends each segment from another address, and bounds what they cost. Another tenant must be served meanwhile.
func floodFromOutside(s *testsite.Site, to netip.Addr, segment layers.TCP, other *balancedTenant) {
	gateway, err := probe.RequestARP(s.Within(timeout), s.Upstream.NS, "eth0", model.MAC(s.Upstream.MAC), s.Upstream.Addr, to)
	s.NoError(err)
	before := readUsage(s)
	ping, err := probe.StartPing(other.routed.NS, internet, 20*time.Millisecond)
	s.NoError(err)
	const burst = 20
	tick := time.NewTicker(floodDuration / floodPackets * burst)
	defer tick.Stop()
	from := testsite.Endpoint{MAC: s.Upstream.MAC, IP: netip.MustParseAddr("198.18.0.0")}
	for i := range floodPackets {
		if i%burst == 0 {
			<-tick.C
		}
		if i == floodPackets/2 {
			s.Update("loadbalancer", other.Name, other.balancerBody(0, 1))
		}
		from.IP = from.IP.Next()
		segment.SrcPort = layers.TCPPort(1024 + i)
		ethernet, ip := testsite.Headers(from, testsite.Endpoint{MAC: gateway.SenderMAC[:], IP: to}, layers.IPProtocolTCP)
		s.NoError(segment.SetNetworkLayerForChecksum(ip))
		s.NoError(s.Upstream.SendLayers(ethernet, ip, &segment))
	}
	// A busy machine loses pings by itself, so the switch's CPU time says more than their loss.
	if pings := ping.Stop(); pings.Answered == 0 {
		s.T.Errorf("another tenant's pings: %s", pings)
	}
	for i, after := range readUsage(s) {
		cost := after.value - before[i].value
		s.T.Logf("the flood costs %.1f %s", cost, after.unit)
		if cost > after.floodLimit {
			s.T.Errorf("want at most %.1f %s", after.floodLimit, after.unit)
		}
	}
}

type resourceUsage struct {
	unit              string
	value, floodLimit float64
}

func readUsage(s *testsite.Site) []resourceUsage {
	count := "ovs-appctl -t $OVS_RUNDIR/vswitchd.ctl dpctl/ct-get-nconns"
	if ovs.InKernel() {
		count = "cat /proc/sys/net/netfilter/nf_conntrack_count"
	}
	entries, err := strconv.ParseFloat(s.Shell(gw1, count), 64)
	s.NoError(err)
	cpu, err := s.Node(gw1).SwitchTime()
	s.NoError(err)
	memory, found, err := s.Metric(s.Ctx, "process_resident_memory_bytes")
	s.NoError(err)
	if !found {
		s.T.Fatal("the server does not report its memory")
	}
	return []resourceUsage{
		{"conntrack entries", entries, 2 * floodPackets},
		{"CPU seconds of the gateway's switch", cpu.Seconds(), 0.75 * floodDuration.Seconds()},
		{"MiB of the server's memory", memory / (1 << 20), 64},
	}
}
