package connections

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
)

const (
	// datagrams are sent in each round, to servedPort or to as many ports from there on.
	datagrams, servedPort = 20_000, 32768
	rounds                = 5
)

// TestFigures compares the rules of before with those of now: what packets cost the gateway's
// switch, and how long connections stand still when the gateway dies.
func TestFigures(t *testing.T) {
	if server.EarlierBinary() == "" || ovs.InKernel() {
		t.Skip("it needs an earlier version, and switches that forward in their process: run make test-connections")
	}
	var runs [2]*run
	for i, binary := range []func() (string, error){earlier, server.Binary} {
		runs[i] = newRun(t, "FLAT", binary)
		runs[i].hold()
		runs[i].serveDatagrams()
	}
	compare := func(what, unit string, before, now float64) {
		t.Logf("%s: %.2f times that of before (%.1f %s, before %.1f)", what, now/before, now, unit, before)
	}
	for _, c := range []struct {
		what  string
		ports int
	}{{"the switch's time for a new connection to a balancer", datagrams}, {"the switch's time for a packet of a known one", 1}} {
		best := [2]float64{math.Inf(1), math.Inf(1)}
		for range rounds {
			for i, r := range runs {
				cost, err := r.packetCost(c.ports)
				if err != nil {
					t.Fatal(err)
				}
				best[i] = min(best[i], cost)
			}
		}
		compare(c.what, "µs", best[0], best[1])
	}
	var last [2]float64
	for i, r := range runs {
		r.hold(r.ways[:2]...)
		r.under(event{name: "gateway dead", do: cablesOut, near: 100, far: 100}, *number)
		for _, f := range r.fleets {
			for _, x := range f.result() {
				last[i] = max(last[i], x.longest.Seconds())
			}
		}
		r.hold()
	}
	compare("the time from a gateway's death to the last connection that goes on", "s", last[0], last[1])
}

// serveDatagrams has the balancer serve UDP, too.
func (w *world) serveDatagrams() {
	w.t.Helper()
	before, body := w.rules(), cluster.BalancerBody(vms[0].IP, vms[1].IP, vms[2].IP)
	body["rules"] = []any{map[string]any{"protocol": "UDP", "portRangeMin": servedPort, "portRangeMax": 65535}, map[string]any{"protocol": "TCP", "portRangeMin": 80, "portRangeMax": 80}}
	w.Must(w.ctx, http.MethodPut, server.ObjectPath("loadbalancer", cluster.Balancer), body)
	w.settled(before, time.Second)
}

// packetCost sends datagrams from outside to ports of the balancer, and returns the processor time
// that one costs the gateway's switch, in µs.
func (w *world) packetCost(ports int) (float64, error) {
	var conn net.PacketConn
	if err := w.Host(lab.External).Do(func() (err error) {
		conn, err = net.ListenPacket("udp4", lab.PeerIP+":0")
		return err
	}); err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()
	serves, _ := w.gateway()
	arrived, err := w.arrived()
	if err != nil {
		return 0, err
	}
	used, err := w.Node(serves).SwitchTime()
	if err != nil {
		return 0, err
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for i := range datagrams {
		if i%10 == 0 {
			<-tick.C
		}
		to := netip.AddrPortFrom(netip.MustParseAddr(cluster.BalancerIP), uint16(servedPort+i%ports))
		if _, err := conn.WriteTo([]byte("kvnet"), net.UDPAddrFromAddrPort(to)); err != nil {
			return 0, err
		}
	}
	usedNow, timeErr := w.Node(serves).SwitchTime()
	arrivedNow, err := w.arrived()
	if err := errors.Join(err, timeErr); err != nil {
		return 0, err
	}
	if arrivedNow-arrived < datagrams/2 {
		return 0, fmt.Errorf("%d of %d datagrams have arrived", arrivedNow-arrived, datagrams)
	}
	return float64((usedNow - used).Microseconds()) / float64(arrivedNow-arrived), nil
}

// arrived counts the packets that have come to the balancer's members.
func (w *world) arrived() (sum int, err error) {
	for _, v := range vms[:3] {
		out, err := w.Host(v.Name).Command(w.ctx, "cat", "/sys/class/net/eth0/statistics/rx_packets").Output()
		n := 0
		if err == nil {
			_, err = fmt.Sscan(string(out), &n)
		}
		if err != nil {
			return 0, fmt.Errorf("count the packets of %s: %w", v.Name, err)
		}
		sum += n
	}
	return sum, nil
}
