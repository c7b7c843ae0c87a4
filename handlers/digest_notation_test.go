package handlers_test

import (
	"net/netip"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/state"
)

func init() { moreDigestStates = append(moreDigestStates, notationDigestState) }

// notationDigestState has allowed link-local addresses, virtual MACs behind floating IPs, and many former members.
func notationDigestState(t *testing.T, seed int) state.View {
	addr := netip.MustParseAddr
	prefix := netip.MustParsePrefix
	l := guardedPageState(t)
	now := l.DB.Snapshot
	for i, n := range []struct{ id, net, router, address string }{
		{"flat1", "192.168.10.", "r1", "172.16.0.160"},
		{"vlan1", "192.168.11.", "r2", "172.17.0.160"},
		{"vx1", "192.168.12.", "r3", "172.16.0.161"},
	} {
		virtual := addr(n.net + "110")
		mac := model.MAC{0, 0, 0x5e, 0, 1, byte(7 + i)}
		put(l, now().Network(n.id), func(network *model.Network) {
			network.CIDR6 = prefix("2001:db8:1" + string(rune('0'+i)) + "::/64")
			network.GrantedMACs = nil
		})
		for j, bridge := range []string{"cb", "cc"} {
			p := handlertest.Port(byte(0xa0+2*i+j), n.id, n.net+"11"+string(rune('1'+j)), bridge)
			p.VMName = "pair-" + n.id
			p.AllowedMACs = []model.MAC{mac}
			p.AllowedAddresses = []netip.Prefix{netip.PrefixFrom(virtual, 32), prefix("fe80::77/128"), prefix("fe80::1:0/112")}
			if seed%3 == 2 {
				p.AllowedAddresses = append(p.AllowedAddresses, prefix("fe80::/64"))
			}
			l.Put(p)
			if j == 0 {
				l.EditStatus(p.MAC.String(), func(st *model.PortStatus) {
					st.VirtualIPs = []netip.Addr{virtual}
					st.HeldMACs = []model.MAC{mac}
					st.VirtualMACs = []model.VirtualMAC{{IP: virtual, MAC: mac}}
				})
			}
		}
		l.Put(&model.FloatingIP{ID: "pair-" + n.id, RouterName: n.router, FloatingIP: addr(n.address), FixedIP: virtual, VMName: new("pair-" + n.id)})
	}
	if seed%10 != 1 {
		return now().View
	}
	for _, name := range []string{"web", "xweb"} {
		put(l, now().LoadBalancer(name), func(lb *model.LoadBalancer) {
			lb.Members = []netip.Addr{lb.VIP.Prev()}
			lb.Rules = nil
			for port := range int32(64) {
				lb.Rules = append(lb.Rules, pageRule("TCP", 100+2*port, 100+2*port))
			}
		})
		put(l, now().LoadBalancerStatus(name), func(st *model.LoadBalancerStatus) {
			st.Members = []netip.Addr{st.Members[0]}
			for range model.MaxMemberPortMasks / 64 {
				st.Members = append(st.Members, st.Members[len(st.Members)-1].Next())
			}
		})
	}
	return now().View
}
