package agent

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/model"
)

func newEncryptionBench(t testing.TB, virtualClock bool, nodes lab.BareConfig, flags ...string) (*site, tenant) {
	t.Helper()
	if ovs.VirtualClock() != virtualClock {
		t.Skip("make bench-encryption runs it, on the clock that it needs")
	}
	s := newWireGuardSite(t, nodes, flags...)
	s.StartAgentsOn(s.Nodes(), "--tunnel-filter=false") // it would drop the packets of another link
	s.waitComplete(s.Nodes()...)
	return s, s.addTenant(1)
}

func medianDuration(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)/2]
}

func BenchmarkEncryptedPacket(b *testing.B) {
	s, red := newEncryptionBench(b, false, lab.BareConfig{Workers: 2}, encryptTunnels)
	s.NoError(s.Server.Stop())
	addresses := map[string]string{w1: "10.0.0.11", w2: "10.0.0.12"}
	keys := map[string]string{}
	for node, address := range addresses {
		s.Agents[node].Kill()
		keys[node] = s.Shell(node, `ip link add manual mtu 65000 type wireguard; ip address add 127.0.1.1/32 dev manual
			echo 2 >/proc/sys/net/ipv4/conf/all/rp_filter
			umask 077; wg genkey >$OVS_RUNDIR/key; wg set manual listen-port 51820 private-key $OVS_RUNDIR/key; ip link set manual up
			ip route add default dev manual table 100 src `+address+`; wg show manual public-key`)
	}
	for node, peer := range map[string]string{w1: w2, w2: w1} {
		s.Shell(node, fmt.Sprintf("wg set manual peer %s endpoint %s:51820 allowed-ips %[2]s", keys[peer], addresses[peer]))
	}
	service := harness.ServeUDP(b, red.vm2.NS, netip.AddrPortFrom(vm2IP, 7))
	conn, err := red.vm1.NS.Dial(s.Ctx, "udp", service.Address.String())
	s.NoError(err)
	defer conn.Close()
	roundTrips := func(setUp string) (times []time.Duration) {
		for node := range addresses {
			s.Shell(node, setUp)
		}
		s.NoError(conn.SetDeadline(time.Now().Add(timeout)))
		buffer := make([]byte, 64)
		for range 500 {
			start := time.Now()
			_, err := conn.Write(buffer)
			s.NoError(err)
			_, err = conn.Read(buffer)
			s.NoError(err)
			times = append(times, time.Since(start))
		}
		return times
	}
	const rule = "ip rule add pref 7 ipproto udp dport 4789 table "
	var plaintext, manual, kvnet []time.Duration
	for range 10 {
		plaintext = append(plaintext, roundTrips("nft 'add table inet kvnet-wg { flags dormant; }'; "+rule+"main")...)
		manual = append(manual, roundTrips("ip rule del pref 7; "+rule+"100")...)
		kvnet = append(kvnet, roundTrips("ip rule del pref 7; nft add table inet kvnet-wg")...)
	}
	b.Logf("a round trip in plaintext: %v", medianDuration(plaintext))
	checkRatio(b, "a round trip, against a mesh made by hand", medianDuration(kvnet), medianDuration(manual), 1.1)
}

func BenchmarkEncryptedFailover(b *testing.B) {
	s, red := newEncryptionBench(b, true, twoGateways)
	s.addRouter(red)
	measure := func() time.Duration {
		var gaps []time.Duration
		for range 3 {
			gaps = append(gaps, s.failoverGap(red, s.unplug))
		}
		b.Log(gaps)
		return medianDuration(gaps)
	}
	plaintext := measure()
	s.setEncryption(true)
	s.waitEncryption(model.EncryptionRequire, 0)
	checkRatio(b, "the gap after a gateway's death, against plaintext", measure(), plaintext, 1.3)
}

func BenchmarkEncryptedFlood(b *testing.B) {
	s, red := newEncryptionBench(b, false, twoGateways, encryptTunnels)
	s.addRouter(red)
	for _, node := range s.Workers {
		s.WaitOutput(node, "ovs-vsctl --bare --columns=name find interface bfd_status:state=up | grep -c bfd || true", "2")
	}
	c := s.watchCables()
	const moved = "router changed its gateway"
	before := s.countInLogs(moved)
	sink := netip.AddrPortFrom(internet, 9)
	s.listenUDP(s.Lab.Host(lab.External).NS, sink)
	conn, err := red.vm1.NS.Dial(s.Ctx, "udp", sink.String())
	s.NoError(err)
	defer conn.Close()
	datagram := make([]byte, 1300)
	for start := time.Now(); time.Since(start) < 20*time.Second; {
		_, _ = conn.Write(datagram) // a full queue is the purpose
	}
	s.requireTraffic(red)
	c.expectEncrypted("during the flood")
	if moves := s.countInLogs(moved) - before; moves > 0 {
		b.Errorf("the router has moved %d times", moves)
	}
}
