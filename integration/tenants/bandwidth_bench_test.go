package tenants

import (
	"flag"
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

var measureRates = flag.Bool("rates", false, "measure how close a TCP stream comes to its bandwidth limit")

// TestRateOfOneTCPStream is a benchmark, and needs an idle machine.
func TestRateOfOneTCPStream(t *testing.T) {
	if !*measureRates {
		t.Skip("it runs with -rates")
	}
	s := newSite(t)
	red := s.addTenant("red", vxlanOnBrInt)
	vm, peer, public := s.addVM("vm", red.first, w1, 11), s.addVM("peer", red.first, w2, 12), s.addVM("public", red.first, w1, 13)
	floating := s.floatingIPOf(red, public)

	var report strings.Builder
	table := tabwriter.NewWriter(&report, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "limit of\tdirection\tlimit\tTCP payload\tshare")
	for _, kbps := range []int{10_000, 100_000} {
		both := object{ingressKbps: kbps, egressKbps: kbps}
		s.updatePort(vm, object{"bandwidth": both})
		s.limitRouter(red, both)
		s.expectMeters(kbps, kbps, kbps, kbps)
		for _, c := range []struct {
			object, direction string
			from, to          *host
			address           netip.Addr
		}{
			{"port", "egress", vm, peer, peer.ip}, {"port", "ingress", peer, vm, vm.ip},
			{"router", "egress", peer, s.ext, internetIP}, {"router", "ingress", s.ext, public, floating},
		} {
			got := s.tcpKbps(c.from, c.to, c.address)
			share := got / float64(kbps)
			fmt.Fprintf(table, "%s\t%s\t%s\t%.1f Mbit/s\t%.0f %%\n", c.object, c.direction, model.Kbps(kbps), got/1000, 100*share)
			if share < 0.9 || share > 1.1 {
				t.Errorf("%s of a %s: %.0f kbit/s are not within 10 %% of %d", c.direction, c.object, got, kbps)
			}
		}
	}
	s.must(table.Flush())
	t.Logf("one TCP stream:\n%s", &report)
}

// tcpKbps returns the payload rate that the receiver of one TCP stream sees once the burst is used up.
func (s *site) tcpKbps(from, to *host, address netip.Addr) float64 {
	s.t.Helper()
	const warmUp, period = 2 * time.Second, 8 * time.Second
	var listener *net.TCPListener
	s.must(to.Do(func() (err error) {
		listener, err = net.ListenTCP("tcp4", nil)
		return err
	}))
	defer listener.Close()
	var sending sync.WaitGroup
	defer sending.Wait()
	out, err := from.Dial(s.within(timeout), "tcp4", netip.AddrPortFrom(address, uint16(listener.Addr().(*net.TCPAddr).Port)).String())
	s.must(err)
	defer out.Close()
	s.must(listener.SetDeadline(time.Now().Add(timeout)))
	in, err := listener.Accept()
	s.must(err)
	defer in.Close()
	sending.Go(func() {
		for block := make([]byte, 1<<16); ; {
			if _, err := out.Write(block); err != nil {
				return
			}
		}
	})
	receive := func(d time.Duration) int64 {
		s.must(in.SetReadDeadline(time.Now().Add(d)))
		n, _ := io.Copy(io.Discard, in) // it ends with the deadline; any other error shows as a low rate
		return n
	}
	receive(warmUp)
	return float64(receive(period)) * 8 / 1000 / period.Seconds()
}
