package explain

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/trace"
)

// cloud is a random state. Its pools are small, so that packets often meet rules.
type cloud struct {
	*rand.Rand
	objects           []model.Object
	senders, services []string
	workers           [2]*model.NodeStatus
	// peered leaves nothing about the peering of n1 and n3 to chance.
	peered bool
}

func pick[T any](c *cloud, from ...T) T { return from[c.IntN(len(from))] }

func (c *cloud) usually() bool { return c.IntN(6) > 0 }

func (c *cloud) add(objects ...model.Object) {
	for _, o := range objects {
		*o.Revisions() = model.Meta{Created: 1, Modified: 1}
	}
	c.objects = append(c.objects, objects...)
}

func ip(a, b, c, d int) netip.Addr {
	return netip.AddrFrom4([4]byte{byte(a), byte(b), byte(c), byte(d)})
}

func route(to string, via netip.Addr) model.Route {
	return model.Route{Destination: netip.MustParsePrefix(to), Nexthop: via}
}

func device(n int) model.DeviceID { return model.DeviceID(model.DPID(n).String()) }

// randomCloud draws a state whose router runs on the dedicated gateway "gw", or on the worker "w1" or "w2".
func randomCloud(r *rand.Rand, gateway string, peered bool) *cloud {
	c := &cloud{Rand: r, peered: peered, senders: []string{outside, "203.0.113.5", "10.0.1.99", "172.16.0.50", "192.168.1.5"}, services: []string{"203.0.113.5", "198.51.100.1", "172.16.0.100", "10.0.2.99", "172.16.0.50", "192.168.1.5", "192.168.2.5"}}
	c.add(&model.Policy{SecurityGroups: pick(c, model.SecurityGroupsOn, model.SecurityGroupsOn, model.SecurityGroupsOff, model.SecurityGroupsONOS), Guard: c.usually()})
	for i, name := range []string{"gw", "w1", "w2"} {
		n := &model.Node{Hostname: name, Type: model.NodeWorker, DataIP: ip(192, 0, 2, i+1), IntegrationBridge: device(0xa0 + i), TunnelBridge: device(0xb0 + i), PhysIntfs: []model.PhysicalIntf{{Network: "lan"}}}
		if i == 0 {
			n.Type, n.GatewayBridgeName = model.NodeGateway, new("wan")
		}
		if i > 0 {
			if name == gateway || !c.usually() {
				n.EnableGateway, n.GatewayBridgeName = true, new("wan")
			}
			c.workers[i-1] = &model.NodeStatus{Hostname: name, Life: 1, InterfacesKnown: c.usually()}
			c.add(c.workers[i-1])
			if !c.usually() {
				n.PhysIntfs = append(n.PhysIntfs, model.PhysicalIntf{Network: "storage"})
			}
		}
		c.add(n)
	}
	peer := ip(172, 16, 0, 1)
	c.add(&model.Network{ID: "ext", Type: pick(c, model.NetworkFLAT, model.NetworkVLAN), SegmentID: "100", CIDR: "172.16.0.0/24", GatewayIP: peer},
		&model.Router{Name: "r", EnableSNAT: c.usually(), RouteExternal: pick(c, false, false, true), MAC: model.MAC{0xfa, 0, 0, 0, 0, 1}, Internal: []string{"n1", "n2"},
			External: &model.External{IPText: "172.16.0.100", NetworkID: "ext"}, Peer: &model.PeerRouter{IP: peer},
			Routes: pick(c, nil, []model.Route{route("192.168.1.0/24", ip(10, 0, 2, pick(c, 12, 12, 99))), route("192.168.0.0/16", ip(172, 16, 0, 50))})},
		&model.RouterStatus{Name: "r", Life: 1, Gateway: gateway, Zone: 1, PeerIP: peer, PeerMAC: model.MAC{0x52, 0x54, 0, 0, 0, 1},
			Routed: []netip.Prefix{netip.MustParsePrefix("10.0.1.0/24")}})
	for n := 1; n <= 2; n++ {
		c.addGroup(n)
		c.addNetwork(n, "r")
		c.addBalancer(n, "r")
	}
	c.addPeer(gateway)
	for _, o := range c.objects {
		limit := model.Bandwidth{IngressKbps: pick(c, nil, new(int32(1000))), EgressKbps: pick(c, nil, new(int32(1000)))}
		switch o := o.(type) {
		case *model.Port:
			o.Bandwidth = limit
		case *model.Router:
			o.Bandwidth = limit
		}
	}
	c.addIPv6()
	if c.IntN(2) == 0 {
		c.distributeFloatingIPs()
	}
	return c
}

// distributeFloatingIPs also makes most workers fit for that.
func (c *cloud) distributeFloatingIPs() {
	for _, o := range c.objects {
		switch o := o.(type) {
		case *model.Network:
			o.DistributedFloatingIPs = o.ID == "ext"
		case *model.Router:
			o.Bandwidth = pick(c, o.Bandwidth, model.Bandwidth{}, model.Bandwidth{})
		case *model.Node:
			if o.RunsVMs() && c.usually() {
				o.EnableGateway, o.GatewayBridgeName = true, new("wan")
			}
		case *model.NodeStatus:
			o.FloatingNetworks = pick(c, nil, []string{"ext"}, []string{"ext"}, []string{"ext"})
			o.ExternalMAC = model.MAC{0xfe, 0, 0, 0, 1, o.Hostname[1]}
		}
	}
}

// drawUnderlay gives the tunnels a family, and the nodes a managementIp of either. It also adds a worker of the other
// family with a port in n1, which harms no other node.
func (c *cloud) drawUnderlay(tunnels model.Family) {
	address := func(f model.Family, host int) netip.Addr {
		return [...]netip.Addr{ip(192, 0, 2, host), netip.MustParseAddr(fmt.Sprint("2001:db8:f1::", host))}[f]
	}
	for _, o := range c.objects {
		switch o := o.(type) {
		case *model.Policy:
			o.TunnelFamily = tunnels
		case *model.Node:
			host := int(o.DataIP.As4()[3])
			o.DataIP, o.ManagementIP = address(tunnels, host), address(pick(c, model.Families[:]...), 100+host)
		}
	}
	c.add(&model.Node{Hostname: "foreign", Type: model.NodeWorker, DataIP: address(1-tunnels, 4), IntegrationBridge: device(0xa4), TunnelBridge: device(0xb4)},
		&model.Port{VMName: "foreign", NetworkID: "n1", MAC: model.MAC{2, 0, 0, 0, 0xff, 4}, IP: ip(10, 0, 1, 98), DeviceID: device(0xa4)})
}

// addPeer adds the router "p" with network n3, and a peering that may be one-sided, wrongly keyed, or too narrow.
func (c *cloud) addPeer(gateway string) {
	peer := &model.Router{Name: "p", MAC: model.MAC{0xfa, 0, 0, 0, 0, 2}, Internal: []string{"n3"}}
	status := &model.RouterStatus{Name: "p", Life: 1, Gateway: pick(c, gateway, gateway, "gw", ""), Zone: 2}
	connect(peer, status, "172.16.0.101")
	c.add(peer, status)
	c.addNetwork(3, "p")
	c.addBalancer(3, "p")
	c.services = append(c.services, "10.0.3.99", "fd00:a:3::1")

	own := model.Peering{Router: "p", Key: "01234567", CIDRs: prefixes("10.0.3.0/24", "fd00:a:3::/64")}
	other := model.Peering{Router: "r", Key: own.Key, CIDRs: prefixes("10.0.0.0/16", "192.168.0.0/16", "fd00::/16")}
	if !c.peered {
		own.CIDRs = pick(c, own.CIDRs, prefixes("10.0.0.0/16", "fd00:a::/32"), prefixes("10.0.3.12/31"))
		other.CIDRs = pick(c, other.CIDRs, prefixes("10.0.1.0/24", "fd00:a:2::/64"), prefixes("10.0.2.12/31", "fd00:b::/32"))
		other.Key = pick(c, own.Key, own.Key, own.Key, "76543210")
	}
	if c.peered || c.usually() {
		peer.Peerings = []model.Peering{other}
	}
	for _, o := range c.objects {
		if r, ok := o.(*model.Router); ok && r.Name == "r" && (c.peered || c.usually()) {
			r.Peerings = []model.Peering{own}
		}
	}
}

// addIPv6 makes most objects dual-stack.
func (c *cloud) addIPv6() {
	c.senders = append(c.senders, "2001:db8::5", "fd00:a:1::99", "fd00:ac:1000::50", "fd00:77::5", "fe80::ff:fe00:10b")
	c.services = append(c.services, "2001:db8::5", "fd00:a:1::1", "fd00:a:2::1", "fd00:a:2::99", "fd00:ac:1000::50", "fd00:77::5", "fe80::ff:fe00:10c", "fe80::a00:101")
	var router *model.Router
	for _, o := range c.objects {
		switch o := o.(type) {
		case *model.Network:
			if o.ID == "ext" {
				o.RoutedPrefixes = []netip.Prefix{netip.MustParsePrefix("fd00:a::/32")}
			}
			if o.ID != "n2" || c.usually() {
				o.CIDR6, o.IPv6Mode = cidr6Of(o.Prefix()), pick(c, model.ModeDHCPv6, model.ModeDHCPv6, model.ModeSLAAC)
			}
			if o.CIDR6.IsValid() && !o.Type.IsTunnel() && !c.usually() {
				o.IPv6Mode = model.ModeExternal
			}
		case *model.Router:
			if o.Name != "r" {
				continue
			}
			router = o
			o.Routes = append(o.Routes, route("fd00:77::/64", netip.MustParseAddr(pick(c, "fd00:a:2::a00:20c", "fd00:ac:1000::50"))))
		case *model.RouterStatus:
			if o.Name == "r" && c.usually() {
				connect6(router, o, netip.MustParsePrefix("fd00:a:1::/64"), netip.MustParsePrefix("fd00:a:2::/64"))
			}
		case *model.LoadBalancer:
			o.VIP6 = model.DerivedVIP6
		case *model.SecurityGroup:
			for _, r := range o.Rules {
				if r.EtherType = new("IPv6"); r.RemoteIPPrefix.IsValid() {
					r.RemoteIPPrefix = cidr6Of(r.RemoteIPPrefix)
				}
				if r.PortRangeMin != nil && *r.PortRangeMin == 8 {
					r.PortRangeMin = new(int32(trace.EchoRequest6))
				}
				o.Rules = append(o.Rules, r)
			}
		}
	}
}

func (c *cloud) addGroup(n int) {
	g := &model.SecurityGroup{ID: fmt.Sprint("g", n)}
	if c.usually() {
		g.Rules = append(g.Rules, model.SecurityGroupRule{Direction: "egress"})
	}
	for range 1 + c.IntN(5) {
		r := model.SecurityGroupRule{Direction: pick(c, "ingress", "ingress", "egress"), Protocol: pick(c, nil, new("TCP"), new("UDP"), new("ICMP"))}
		if r.Protocol != nil && model.HasPorts(*r.Protocol) {
			r.PortRangeMin, r.PortRangeMax = new(pick[int32](c, 79, 80, 81)), new(pick[int32](c, 81, 8080))
		} else if r.Protocol != nil {
			r.PortRangeMin = pick(c, nil, new(int32(8)), new(int32(3)))
		}
		if r.RemoteGroupID = pick(c, nil, nil, new("g1"), new("g2")); r.RemoteGroupID == nil {
			r.RemoteIPPrefix = pick(c, netip.Prefix{}, netip.MustParsePrefix("10.0.1.0/24"), netip.MustParsePrefix("203.0.113.0/24"))
		}
		g.Rules = append(g.Rules, r)
	}
	c.add(g)
}

func (c *cloud) addNetwork(n int, router string) {
	id := fmt.Sprint("n", n)
	network := &model.Network{ID: id, Strict: c.usually(), DedicatedBridge: new(c.IntN(2) == 0), Name: pick(c, id, "lan"), Type: pick(c, model.NetworkFLAT, model.NetworkVLAN, model.NetworkVXLAN, model.NetworkGRE),
		SegmentID: fmt.Sprint(100 + n), CIDR: fmt.Sprintf("10.0.%d.0/24", n), GatewayIP: ip(10, 0, n, 1)}
	if c.peered && n != 2 || n == 3 && c.usually() {
		network.Type = pick(c, model.NetworkVXLAN, model.NetworkGRE)
	}
	c.add(network, &model.NetworkStatus{ID: id, Life: 1, Zone: uint16(50000 + n)})
	for i := 11; i <= 13; i++ {
		p := &model.Port{VMName: fmt.Sprint(id, "-", i), NetworkID: id, MAC: model.MAC{2, 0, 0, 0, byte(n), byte(i)}, IP: ip(10, 0, n, i)}
		c.plugIn(p, network)
		if c.usually() {
			p.SecurityGroups = pick(c, []string{"g1"}, []string{"g2"}, []string{"g1", "g2"})
		}
		c.add(p)
		c.senders, c.services = append(c.senders, p.VMName), append(c.services, p.VMName)
	}
	c.add(&model.FloatingIP{ID: "f" + id, RouterName: router, FloatingIP: ip(172, 16, 0, 10+n), VMName: new(id + "-11"), FixedIP: ip(10, 0, n, 11)})
	c.services = append(c.services, "f"+id, ip(10, 0, n, 1).String())
}

// plugIn puts a port on a worker. Mostly it is bound there; some are unbound, migrate, or have no known worker.
func (c *cloud) plugIn(p *model.Port, n *model.Network) {
	w := c.IntN(2)
	p.DeviceID = device(0xa1 + w)
	switch name := "tap-" + p.VMName; {
	case !c.workers[w].InterfacesKnown:
	case c.IntN(3) > 0:
		st := &model.PortStatus{MAC: p.MAC, Life: 1, NetworkID: n.ID, Named: p.DeviceID, DeviceID: p.DeviceID, Interface: name, Bridge: n.Bridge()}
		if !c.usually() && c.workers[1-w].InterfacesKnown {
			st.Targets = []model.Plug{{DeviceID: device(0xa2 - w), Interface: name, Bridge: n.Bridge()}}
		}
		c.add(st)
	default:
		c.workers[w].Unbound = append(c.workers[w].Unbound, model.UnboundInterface{Name: name, Bridge: n.Bridge(), Tag: n.VLAN()})
		if !n.Type.IsTunnel() && c.IntN(2) == 0 {
			p.DeviceID = ""
		}
	}
}

func (c *cloud) addBalancer(n int, router string) {
	lb := &model.LoadBalancer{Name: fmt.Sprint("lb", n), NetworkID: fmt.Sprint("n", n), VIP: ip(10, 0, n, 250), SessionAffinity: pick[int32](c, 0, 0, 60), Rules: []model.LoadBalancerRule{{Protocol: "ICMP"}}}
	for _, protocol := range []string{"TCP", "UDP"} {
		lb.Rules = append(lb.Rules, model.LoadBalancerRule{Protocol: protocol, PortRangeMin: new(int32(80)), PortRangeMax: new(int32(80)), TargetPort: pick(c, nil, new(int32(8080)))})
	}
	lb.PreserveClientAddress = pick(c, false, true)
	for i := range c.IntN(5) {
		lb.Members = append(lb.Members, ip(10, 0, n, 11+i))
	}
	f := &model.FloatingIP{ID: "f" + lb.Name, RouterName: router, FloatingIP: ip(172, 16, 0, 20+n), FixedIP: lb.VIP, ShareAddress: pick(c, false, true)}
	if f.ShareAddress && router == "r" {
		f.FloatingIP = ip(172, 16, 0, pick(c, 20, 100, 100)) // the last is the router's
	}
	c.add(lb, &model.LoadBalancerStatus{Name: lb.Name, Life: 1, GroupID: flow.GroupIDMin + uint32(n), Members: lb.Members}, f)
	c.services = append(c.services, lb.Name, lb.Name, "f"+lb.Name)
}

func (c *cloud) query() api.TraceQuery {
	return api.TraceQuery{From: pick(c, c.senders...), To: pick(c, c.services...), Protocol: pick(c, "TCP", "TCP", "UDP", "ICMP"), Family: pick(c, model.IPv4, model.IPv4, model.IPv6),
		Port: pick[uint16](c, 79, 80, 80, 80, 81, 8080), SourcePort: pick(c, 80, 600, uint16(1024+c.IntN(60000)), uint16(1024+c.IntN(60000)))}
}

// sources returns the state with an engine that has computed its rules.
func (c *cloud) sources(t *testing.T) Sources {
	db := state.New()
	if err := db.Replace(1, c.objects); err != nil {
		t.Fatal(err)
	}
	e := reconcile.New(reconcile.Config{DB: db, Handlers: all.Handlers(), Logger: slog.New(slog.DiscardHandler), Metrics: reconcile.NewMetrics(prometheus.NewRegistry())})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = e.Run(ctx) })
	for ; !e.Planned(); time.Sleep(time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatal("the engine computes no rules")
		}
	}
	return Sources{DB: db.Snapshot(), Engine: e}
}
