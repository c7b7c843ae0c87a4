package handlers_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/state"
)

func init() { moreDigestStates = append(moreDigestStates, gatewayDigestState) }

// gatewayDigestState varies what the handlers of routers read.
func gatewayDigestState(t *testing.T, seed int) state.View {
	random := rand.New(rand.NewPCG(uint64(seed), 7))
	maybe := func() bool { return random.IntN(2) == 0 }
	addr, prefix := netip.MustParseAddr, netip.MustParsePrefix
	l := guardedPageState(t)
	now := l.DB.Snapshot
	network := func(id string, f func(*model.Network)) { put(l, now().Network(id), f) }
	for i, id := range []string{"ext", "ext-vlan", "vx2", "vx3", "vlan1", "flat1"} {
		network(id, func(n *model.Network) {
			n.Strict = maybe()
			if random.IntN(4) > 0 {
				n.CIDR6 = prefix(fmt.Sprintf("2001:db8:f%d::/64", i))
			}
			if i < 2 && maybe() {
				n.BlockedPrefixes = []netip.Prefix{prefix("10.0.0.0/8"), prefix("fd00::/8"), prefix("0.0.0.0/0")}[:2+random.IntN(2)]
				n.DNSes = []netip.Addr{addr("10.0.0.53"), addr("fd00::53")}
			}
			if i < 2 && maybe() {
				n.MTU = 1300
			}
		})
	}
	egress := handlertest.Network(model.NetworkFLAT, "egress", "", "169.254.64.0/24")
	egress.PhysicalNetwork = model.NodeEgress
	l.Put(egress)
	for _, host := range []string{"gw1", "gw2"} {
		put(l, now().Node(host), func(n *model.Node) {
			if maybe() {
				n.Type, n.EnableGateway = model.NodeWorker, true
			}
			if maybe() {
				n.ManagementIP = addr("172.16.0.102")
			}
			if host == "gw2" && maybe() {
				n.PhysIntfs = nil
			}
			switch random.IntN(12) {
			case 0:
				n.TunnelBridge = ""
			case 1:
				n.DataIP = netip.Addr{}
			}
		})
		l.Put(&model.NodeStatus{Hostname: host, Life: now().Node(host).Created, SharedUplink: maybe()})
	}
	many := []string{"flat2"}
	for i := range 10 {
		kind := []model.NetworkType{model.NetworkVXLAN, model.NetworkVLAN}[i%2]
		n := handlertest.Network(kind, fmt.Sprint("many", i), fmt.Sprint(300+i), fmt.Sprintf("10.99.%d.0/24", i))
		n.MTU, n.CIDR6 = 1400+random.Int32N(4), prefix(fmt.Sprintf("2001:db8:99:%d::/64", i))
		l.Put(n, handlertest.Port(byte(0x90+i), n.ID, fmt.Sprintf("10.99.%d.9", i), []string{"cb", "cc", "c1"}[i%3]))
		many = append(many, n.ID)
	}
	l.Edit("r4", func(r *model.Router) { r.Internal = many })
	for i, name := range []string{"r1", "r2", "r3", "r4"} {
		l.Edit(name, func(r *model.Router) {
			r.RouteExternal, r.RouteExternal6, r.EnableSNAT = maybe(), maybe(), maybe()
			r.Bandwidth = model.Bandwidth{IngressKbps: new(1000 * random.Int32N(2)), EgressKbps: new(1000 * random.Int32N(2))}
			if name == "r4" && random.IntN(4) == 0 {
				r.External = &model.External{IPText: "172.16.0.100", NetworkID: "ext"}
			}
			r.Routes = []model.Route{
				{Destination: prefix("0.0.0.0/0"), Nexthop: addr("10.99.0.9")},
				{Destination: prefix("10.8.0.0/16"), Nexthop: addr("192.168.12.53")},
				{Destination: prefix("10.7.0.0/16"), Nexthop: addr("192.168.12.77")},
				{Destination: prefix("10.6.0.0/16"), Nexthop: addr("192.168.10.32")},
				{Destination: prefix("198.51.100.0/24"), Nexthop: addr("172.16.0.2")},
				{Destination: prefix("2001:db8:77::/48"), Nexthop: addr("2001:db8:12::c0a8:c35")},
				{Destination: prefix("2001:db8:78::/48"), Nexthop: addr("2001:db8:f0::5")},
			}[random.IntN(8):]
		})
		l.Decide(name, func(st *model.RouterStatus) {
			for _, id := range now().Router(name).Internal {
				n := now().Network(id)
				st.Routed = append(st.Routed, n.Prefix())
				if n.CIDR6.IsValid() {
					st.Routed = append(st.Routed, n.CIDR6)
				}
			}
			if random.IntN(4) == 0 {
				st.PeerMAC = model.MAC{}
			}
			if random.IntN(8) == 0 {
				st.Zone = 0
			}
		})
		if maybe() {
			vip := netip.AddrFrom4([4]byte{192, 168, byte(10 + i), 200})
			l.Put(&model.FloatingIP{ID: "shared-" + name, RouterName: name, ShareAddress: true, FloatingIP: now().Router(name).SNATIP(), FixedIP: vip})
		}
	}
	for i := range 3 {
		n := handlertest.Network(model.NetworkVXLAN, fmt.Sprint("alone", i), fmt.Sprint(400+i), fmt.Sprintf("10.98.%d.0/24", i))
		n.DNSDomain, n.CIDR6 = "internal", prefix(fmt.Sprintf("2001:db8:98:%d::/64", i))
		p := handlertest.Port(byte(0xb0+i), n.ID, fmt.Sprintf("10.98.%d.9", i), "cb")
		if maybe() {
			p.AllowedAddresses = []netip.Prefix{n.Prefix()}
		}
		l.Put(n, p)
	}
	alone := handlertest.Router("r5", "alone0", "alone1")
	alone.MAC[5], alone.External, alone.Peer = 0x55, nil, nil
	alone.Routes = []model.Route{{Destination: prefix("10.5.0.0/16"), Nexthop: addr("10.98.0.77")}}
	l.Put(alone)
	return now().View
}
