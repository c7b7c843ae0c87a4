package tenants

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/gopacket/gopacket"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
	"kvnet/model"
)

// newPlainBench has a plain and an ordinary network, on switches with the default interval of revalidation.
func newPlainBench(b *testing.B) (l plainLab, ordinary hosts) {
	s := newSite(b)
	n := s.AddNetwork("other", vxlanOnBrInt, testsite.FirstSubnet)
	ordinary = hosts{s.AddVM("other", n, w1, 11), s.AddVM("other", n, w2, 12)}
	l = s.addPlainLab("red")
	s.ExpectReach(l.a, l.far)
	s.ExpectReach(ordinary[0], ordinary[1])
	for _, worker := range s.Workers {
		s.Shell(worker, "ovs-vsctl remove Open_vSwitch . other_config max-revalidator")
	}
	return l, ordinary
}

// stopCaptures keeps the hosts' captures from using the time and memory of a measurement.
func (s *site) stopCaptures(all ...*host) {
	for _, h := range all {
		_, err := h.Capture.Stop()
		s.NoError(err)
	}
}

// meanTime repeats an operation for a period.
func meanTime(period time.Duration, operation func()) time.Duration {
	start := time.Now()
	count := 0
	for ; time.Since(start) < period; count++ {
		operation()
	}
	return time.Since(start) / time.Duration(count)
}

// compareInTurns reports the ratio of two measurements' medians.
func compareInTurns(b *testing.B, name string, plain, ordinary func() time.Duration) {
	const rounds = 5
	var ofPlain, ofOrdinary []time.Duration
	for range rounds {
		ofPlain = append(ofPlain, plain())
		ofOrdinary = append(ofOrdinary, ordinary())
	}
	b.Logf("%s: %v; ordinary: %v", name, ofPlain, ofOrdinary)
	slices.Sort(ofPlain)
	slices.Sort(ofOrdinary)
	b.ReportMetric(ofPlain[rounds/2].Seconds()/ofOrdinary[rounds/2].Seconds(), name+"/ordinary")
}

func BenchmarkPlainPacketTime(b *testing.B) {
	l, ordinary := newPlainBench(b)
	l.stopCaptures(l.a, l.far, ordinary[0], ordinary[1])
	roundTrips := func(from, to *host) func() time.Duration {
		c := l.Dial(from.Host, netip.AddrPortFrom(to.Addr, testsite.TCPPort))
		return func() time.Duration {
			return meanTime(500*time.Millisecond, func() { l.NoError(c.Echo("ping", timeout)) })
		}
	}
	compareInTurns(b, "plain", roundTrips(l.a, l.far), roundTrips(ordinary[0], ordinary[1]))
}

func BenchmarkPlainMovedMAC(b *testing.B) {
	l, _ := newPlainBench(b)
	const moves, goal = 10, 200 * time.Millisecond
	// Each move has its own MAC, and so need not wait for the last one.
	for i := range moves {
		l.NoError(hosts{l.near, l.far}[i%2].FrameAs(innerMAC(i), testsite.BroadcastMAC, innerVLAN)(l.NewToken()))
	}
	l.WaitLearned()
	l.stopServer()
	var delays []time.Duration
	for i := range moves {
		token := l.NewToken()
		stop := l.sendSteadily(500, func(int) error { return toInner(l.a, innerMAC(i))(token) })
		time.Sleep(time.Duration(2+i) * 50 * time.Millisecond) // This varies the phase against the switch's rounds of 500 ms.
		to := hosts{l.far, l.near}[i%2]
		start := time.Now()
		l.NoError(to.FrameAs(innerMAC(i), testsite.BroadcastMAC, innerVLAN)(l.NewToken()))
		frames, err := to.Capture.Wait(l.Within(timeout), 1, func(p gopacket.Packet) bool { return bytes.Contains(p.Data(), token) })
		l.NoError(err)
		stop()
		delays = append(delays, frames[0].Time.Sub(start))
	}
	b.Logf("frames follow after %v", delays)
	b.ReportMetric(slices.Max(delays).Seconds(), "s/slowest")
	if slices.Min(delays) < 0 || slices.Max(delays) > goal {
		b.Errorf("want 0 to %s", goal)
	}
}

// BenchmarkPlainControlFrames counts the ARP, neighbour discovery and VRRP that are lost beside 100 Mbit/s of flooded frames.
// On the shipped stack, use the virtual clock. With the real one, its single processor may not reach that rate.
func BenchmarkPlainControlFrames(b *testing.B) {
	l, _ := newPlainBench(b)
	l.stopCaptures(l.near)
	sent, lost, mbps := l.loseBeside(videoStream)
	b.ReportMetric(float64(sent), "sent")
	b.ReportMetric(float64(lost), "lost")
	b.ReportMetric(mbps, "Mbit/s")
	if lost != 0 || mbps < 99 {
		b.Errorf("%d of %d control frames are lost beside %.0f Mbit/s, want none beside 100", lost, sent, mbps)
	}
}

// BenchmarkPlainNewMACs measures another tenant's new connections beside a guest that sends from ever new MACs.
func BenchmarkPlainNewMACs(b *testing.B) {
	l, other := newPlainBench(b)
	guest := l.AddVM("guest", l.AddNetwork("guest", vxlanOnBrInt, testsite.FirstSubnet), w1, 11)
	l.fillFlowCache(20_000)
	l.stopCaptures(l.near, l.far, other[0], other[1])
	service := netip.AddrPortFrom(other[1].Addr, testsite.TCPPort)
	// At this rate, the table has room throughout the first comparison.
	const macsPerSecond = 200
	macs := map[*host]int{}
	beside := func(vm *host) func() time.Duration {
		return func() time.Duration {
			defer l.FlushFlowCaches(l.Ctx)
			defer l.sendSteadily(macsPerSecond, func(int) error {
				macs[vm]++
				return vm.FrameAs(innerMAC(macs[vm]), testsite.BroadcastMAC)(make([]byte, 46))
			})()
			return meanTime(1500*time.Millisecond, func() {
				_, err := probe.AskTCP(l.Within(timeout), other[0].NS, 0, service)
				l.NoError(err)
			})
		}
	}
	compareInTurns(b, "filling", beside(l.a), beside(guest))
	for macs[l.a] < model.MaxLearnedMACs {
		beside(l.a)()
	}
	compareInTurns(b, "full", beside(l.a), beside(guest))
	b.Log(l.Shell(w1, "ovs-appctl upcall/show"))
}

// fillFlowCache gives w1 so many cached flows of an ordinary network, which do not expire.
func (s *site) fillFlowCache(flows int) {
	vm := s.AddVM("filler", s.AddNetwork("filler", vxlanOnBrInt, testsite.FirstSubnet), w1, 11)
	s.Settle()
	s.Shell(w1, "ovs-vsctl set Open_vSwitch . other_config:max-idle=3600000 other_config:min-revalidate-pps=0")
	const flowsPerPacket = 2 // One precedes conntrack, and one follows it.
	for i := range flows / flowsPerPacket {
		s.NoError(vm.UDPTo(endpoint{MAC: innerMAC(i), IP: vm.Addr.Next()})(nil))
		if i%100 == 0 {
			s.SendMarkers()
		}
	}
	s.T.Log(s.Shell(w1, "ovs-appctl upcall/show"))
}
