package cni

import (
	"net/netip"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

func TestAPodKeepsItsNetworkAndThePodNetworkApart(t *testing.T) {
	t.Run("an ordinary network", func(t *testing.T) { testPodIsolation(t, false) })
	t.Run("a plain network", func(t *testing.T) { testPodIsolation(t, true) })
}

func testPodIsolation(t *testing.T, isPlain bool) {
	w := newWorker(t)
	c, node := w.podIn("web")
	response := w.storedResponse()
	if isPlain {
		response = `{"network":"blue/lab","mac":"02:00:00:00:00:05"}`
	}
	_, err := w.addWith(c, response)
	w.must(err)
	pod := c.Container
	if isPlain {
		w.in(pod, "ip address add 10.10.0.5/24 dev "+c.IfName+"; ip route add 10.20.0.0/24 via 10.10.0.1")
	}
	w.in(pod, "ip link set lo up; echo 1 >/proc/sys/net/ipv4/ip_forward; for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 >$f; done")

	gateway := w.gatewayOf(c)
	w.in(gateway, "ip route add default via 10.10.0.5")
	w.in(node, "ip route add default via 10.244.0.5 src 10.244.9.1")

	// A sender has its own address, and a service of the pod that it may reach.
	type sender struct {
		*netns.NS
		ip     string
		marker netip.AddrPort
	}
	inNetwork := sender{gateway, "10.10.0.1", harness.ServeUDP(t, pod, netip.MustParseAddrPort("10.10.0.5:7")).Address}
	inPodNetwork := sender{node, "10.244.9.1", harness.ServeUDP(t, pod, netip.MustParseAddrPort("10.244.0.5:7")).Address}
	ctx := harness.Context(t, harness.Timeout)
	for _, path := range []struct {
		name        string
		from        sender
		to          *netns.NS
		destination string
	}{
		{"the Network reaches the pod IP", inNetwork, pod, "10.244.0.5:9"},
		{"the Network reaches the pod network", inNetwork, node, "10.244.9.1:9"},
		{"the pod network reaches the pod's address in the Network", inPodNetwork, pod, "10.10.0.5:9"},
		{"the pod network reaches a network behind the router", inPodNetwork, gateway, "10.20.0.9:9"},
	} {
		if isPlain && path.from == inPodNetwork && path.to == pod {
			continue // The plugin does not know that address.
		}
		service := harness.ServeUDP(t, path.to, netip.MustParseAddrPort(path.destination))
		conn, err := path.from.Dial(w.ctx, "udp", path.destination)
		w.must(err)
		_, err = conn.Write([]byte("x"))
		w.must(err)
		w.must(conn.Close())
		// A marker follows on each hop.
		w.must(probe.AskUDP(ctx, path.from.NS, 0, path.from.marker))
		w.must(probe.AskUDP(ctx, pod, 0, service.Address))
		for _, peer := range service.Peers() {
			if peer.Addr().String() == path.from.ip {
				t.Error(path.name)
			}
		}
	}
}
