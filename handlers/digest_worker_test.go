package handlers_test

import (
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/state"
)

func init() { moreDigestStates = append(moreDigestStates, variedWorkers) }

// variedWorkers adds migrations, virtual MACs, quarantines, a plain network and withdrawn IPv6 to the example.
func variedWorkers(t *testing.T, seed int) state.View {
	random := rand.New(rand.NewPCG(uint64(seed), 1))
	maybe := func() bool { return random.IntN(2) == 0 }
	addr, prefix := netip.MustParseAddr, netip.MustParsePrefix
	l := guardedPageState(t)
	now := l.DB.Snapshot
	put(l, now().Policy(), func(p *model.Policy) { p.Guard = random.IntN(4) > 0 })
	put(l, now().LoadBalancer("xweb"), func(lb *model.LoadBalancer) { lb.SessionAffinity = 60 })
	if random.IntN(4) > 0 {
		l.KnowInterfaces("w2", model.UnboundInterface{Name: "veth1", Bridge: model.BridgeIntegration, Tag: 11, HasID: true},
			model.UnboundInterface{Name: "veth2", Bridge: model.TenantBridge(5001)})
		l.Bind("fa:16:3e:00:00:32", "tap32", model.BridgeIntegration)
	} else if maybe() {
		put(l, now().Node("w2"), func(n *model.Node) { n.PhysIntfs = nil })
	}
	l.Put(&model.Port{NetworkID: "vlan1", MAC: model.MAC{0xfa, 0x16, 0x3e, 0, 0, 0x43}, IP: addr("192.168.11.43")})

	plain := model.PlainNetwork("lab", 1446)
	plain.SegmentID = "4095"
	l.Put(plain)
	for i, bridge := range []string{"cb", "cc", "cb"} {
		p := handlertest.Port(byte(0xa1+i), "lab", "10.0.0.1", bridge)
		p.IP = netip.Addr{}
		l.Put(p)
		l.Bind(p.Key(), "tap"+p.Key()[15:], model.BridgeIntegration)
	}
	for _, mac := range []string{"fa:16:3e:00:00:a2", "fa:16:3e:00:00:32"} {
		l.EditStatus(mac, func(st *model.PortStatus) {
			if maybe() {
				st.Targets = []model.Plug{{DeviceID: now().Node("w1").IntegrationBridge, Interface: "new" + mac[15:], Bridge: model.BridgeIntegration}}
			}
		})
	}
	l.EditStatus("fa:16:3e:00:00:41", func(st *model.PortStatus) {
		st.Targets = []model.Plug{{DeviceID: now().Node("w2").IntegrationBridge, Interface: "new41", Bridge: model.BridgeIntegration}}
	})

	var quarantined []model.MAC
	for p := range now().Ports() {
		put(l, p, func(p *model.Port) {
			p.Bandwidth = model.Bandwidth{IngressKbps: new(1000 * random.Int32N(2)), EgressKbps: new(1000 * random.Int32N(2))}
			if p.NetworkID == "flat1" && maybe() {
				p.Origin.Namespace = "team"
				p.AllowedMACs = nestedMACs[:1]
			}
			if p.NetworkID == "vx1" {
				p.AllowedMACs = nestedMACs[1:2]
				p.AllowedAddresses = []netip.Prefix{prefix("192.168.0.0/16"), prefix("2001:db8:12::/64")}
			}
		})
		if random.IntN(4) == 0 {
			quarantined = append(quarantined, p.MAC)
		}
	}
	l.Put(&model.FirewallPolicy{
		Name: "quarantine", Priority: 1, Action: model.FirewallDeny, Ports: quarantined,
		Rules: []model.FirewallRule{{Direction: "egress"}, {Direction: "ingress"}},
	})

	for _, id := range []string{"flat1", "vx1"} {
		put(l, now().Network(id), func(n *model.Network) {
			n.DNSDomain = "internal"
			if id == "flat1" && maybe() {
				n.CIDR6 = prefix("2001:db8:10::/64")
			}
		})
		put(l, now().NetworkStatus(id), func(st *model.NetworkStatus) {
			st.DNS = &model.DNSStatus{Servers: []netip.Addr{addr("192.0.2.53"), addr("2001:db8::53")}}
			if maybe() {
				kind := []model.AdvertisedKind{model.AdvertisedDHCPv6, model.AdvertisedSLAAC}[random.IntN(2)]
				st.Advertisement = &model.Advertisement{Entries: []model.AdvertisedEntry{
					{Kind: kind, Prefix: prefix("2001:db8:99::/64"), WithdrawnUntil: time.Unix(1, 0)},
					{Kind: model.AdvertisedRoute, Prefix: prefix("::/0"), Router: addr("fe80::9"), WithdrawnUntil: time.Unix(1, 0)},
				}}
			}
		})
	}
	return now().View
}
