package tenants

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"kvnet/model"
)

// BenchmarkRateOfOneTCPStream needs an idle machine.
func BenchmarkRateOfOneTCPStream(b *testing.B) {
	s := newSite(b)
	red := s.AddTenant("red", vxlanOnBrInt)
	vm, peer, public := s.AddVM("vm", red.First, w1, 11), s.AddVM("peer", red.First, w2, 12), s.AddVM("public", red.First, w1, 13)
	floating := s.floatingIPOf(red, public)

	var report strings.Builder
	table := tabwriter.NewWriter(&report, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "limit of\tdirection\tlimit\tTCP payload\tshare")
	for _, kbps := range []int{10_000, 100_000} {
		both := object{ingressKbps: kbps, egressKbps: kbps}
		s.UpdatePort(vm, object{"bandwidth": both})
		s.limitRouter(red, both)
		s.expectMeters(kbps, kbps, kbps, kbps)
		for _, c := range []struct {
			object, direction string
			from, to          *host
			address           netip.Addr
		}{
			{"port", "egress", vm, peer, peer.Addr}, {"port", "ingress", peer, vm, vm.Addr},
			{"router", "egress", peer, s.Upstream, internetIP}, {"router", "ingress", s.Upstream, public, floating},
		} {
			got := s.tcpKbps(c.from, c.to, c.address)
			share := got / float64(kbps)
			fmt.Fprintf(table, "%s\t%s\t%s\t%.1f Mbit/s\t%.0f %%\n", c.object, c.direction, model.Kbps(kbps), got/1000, 100*share)
			if share < 0.9 || share > 1.1 {
				b.Errorf("%s of a %s: %.0f kbit/s are not within 10 %% of %d", c.direction, c.object, got, kbps)
			}
		}
	}
	s.NoError(table.Flush())
	b.Logf("one TCP stream:\n%s", &report)
}

// tcpKbps returns the payload rate that the receiver of one TCP stream sees once the burst is used up.
func (s *site) tcpKbps(from, to *host, address netip.Addr) float64 {
	s.T.Helper()
	const warmUp, period = 2 * time.Second, 8 * time.Second
	var listener *net.TCPListener
	s.NoError(to.Do(func() (err error) {
		listener, err = net.ListenTCP("tcp4", nil)
		return err
	}))
	defer listener.Close()
	var sending sync.WaitGroup
	defer sending.Wait()
	out, err := from.Dial(s.Within(timeout), "tcp4", netip.AddrPortFrom(address, uint16(listener.Addr().(*net.TCPAddr).Port)).String())
	s.NoError(err)
	defer out.Close()
	s.NoError(listener.SetDeadline(time.Now().Add(timeout)))
	in, err := listener.Accept()
	s.NoError(err)
	defer in.Close()
	sending.Go(func() {
		for block := make([]byte, 1<<16); ; {
			if _, err := out.Write(block); err != nil {
				return
			}
		}
	})
	receive := func(d time.Duration) int64 {
		s.NoError(in.SetReadDeadline(time.Now().Add(d)))
		n, _ := io.Copy(io.Discard, in) // it ends with the deadline; any other error shows as a low rate
		return n
	}
	receive(warmUp)
	return float64(receive(period)) * 8 / 1000 / period.Seconds()
}
