package packets

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// Clients behind a link with little room get long answers: the ICMP error that says how much room
// there is reaches the member (Lb-E).
func (w *balancerWorld) narrowLink() {
	b := w.balancer()
	w.serveFirst(b)
	vip, answer := netip.MustParseAddr(b.vip), strings.Repeat("0123456789", 20_000)
	w.t.Cleanup(func() {
		// Members remember for minutes to send these clients short fragments, and Open vSwitch's own
		// datapath drops those of less than 1200 bytes.
		for _, v := range w.members {
			if err := w.Host(v.name).IP(context.Background(), "route", "flush", "cache"); err != nil {
				w.t.Error(err)
			}
		}
	})
	for _, c := range w.clientsEverywhere(vip) {
		w.t.(*testing.T).Run(c.name, func(t *testing.T) {
			client := w.behind(t, w.Host(c.name))
			for _, address := range c.asks {
				x, err := probe.OpenTCP(w.within(soon), client, netip.AddrPortFrom(address, 80))
				if err != nil {
					t.Fatal(err)
				}
				for _, s := range w.inside {
					go s.tcp.Say(answer)
				}
				if err := x.Hear(answer, farFirst); err != nil {
					t.Error(err)
				}
				_ = x.Close()
			}
		})
	}
}

// client is a machine with the addresses by which it reaches a balancer.
type client struct {
	name string
	asks []netip.Addr
}

// clientsEverywhere are outside, in another network than the members, and in theirs.
func (w *balancerWorld) clientsEverywhere(vip netip.Addr) []client {
	return []client{{lab.External, []netip.Addr{firstFIP}}, {w.other.name, []netip.Addr{vip, firstFIP}}, {w.members[2].name, []netip.Addr{vip, firstFIP}}}
}

// behind makes a machine that gets what comes to a host, over a link for packets of 1000 bytes, and
// speaks with the host's address. Neither end of a connection knows how much room the link has.
func (w *world) behind(t *testing.T, host *lab.Host) *netns.NS {
	t.Helper()
	ns, err := w.AddNamespace(w.ctx, "behind-"+host.Name)
	if err != nil {
		t.Fatal(err)
	}
	if err := lab.Veth(w.ctx, host.NS, "narrow", ns, "eth0"); err != nil {
		t.Fatal(err)
	}
	out, err := host.Command(w.ctx, "sh", "-euc", `
		ip link set narrow mtu 1000
		ip addr add 198.51.100.1/32 dev narrow
		sysctl -q net.ipv4.ip_forward=1 net.ipv4.conf.narrow.accept_local=1
		# What comes in by eth0 meets the way to the machine before the host's own addresses.
		ip rule add pref 10 lookup local
		ip rule del pref 0
		ip rule add pref 5 iif eth0 lookup 100
		address=$(ip -4 -brief addr show eth0 | sed 's/.* \([0-9.]*\)\/.*/\1/')
		ip route add $address dev narrow table 100
		echo $address`).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := host.Command(context.Background(), "sh", "-euc", "ip link del narrow; ip rule del pref 5; ip rule add pref 0 lookup local; ip rule del pref 10").CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	for _, args := range []string{"addr add " + string(out) + " dev eth0", "route add 198.51.100.1 dev eth0", "route add default via 198.51.100.1"} {
		if err := ns.IP(w.ctx, strings.Fields(args)...); err != nil {
			t.Fatal(err)
		}
	}
	return ns
}

// Datagrams that are longer than a packet arrive in both directions. The first one of a client has
// to be short.
func (w *balancerWorld) longDatagrams() {
	b := w.balancer()
	w.serveFirst(b)
	if w.bridges[b.network] != "" {
		// Routers don't cut packets for a tunnel, so they have to fit.
		if err := w.ext.IP(w.ctx, "link", "set", "eth0", "mtu", "1400"); err != nil {
			w.t.Fatal(err)
		}
	}
	for _, c := range w.clientsEverywhere(netip.MustParseAddr(b.vip)) {
		for _, address := range c.asks {
			if err := probe.AskUDPAtLength(w.within(soon), w.Host(c.name).NS, netip.AddrPortFrom(address, 53), 100, 3000, 9000); err != nil {
				w.t.Errorf("%s: %v", c.name, err)
			}
		}
	}
	// The same by SNAT, where also the first one may be long.
	if err := probe.AskUDPAtLength(w.within(soon), w.Host(w.other.name).NS, w.services.udp.Address, 3000, 9000); err != nil {
		w.t.Error(err)
	}
}
