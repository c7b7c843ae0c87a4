package order

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"os"
	"strconv"
	"sync/atomic"
	"testing"

	"kvnet/handlers"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// sequences is how many random sequences are played; each goes on where the last
// one ended. KVNET_TEST_SEQUENCES sets another number.
func sequences(t *testing.T) int {
	if s := os.Getenv("KVNET_TEST_SEQUENCES"); s != "" {
		n, err := strconv.Atoi(s)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	if testing.Short() {
		return 60
	}
	return 1200
}

func TestAnyOrderEndsInTheSameRules(t *testing.T) {
	testenv.Repeat(t, testenv.RaceDetector, testenv.Short)
	const worlds = 4
	var peered peeredStates
	var distributed atomic.Int32
	t.Cleanup(func() {
		if peered.require(t); distributed.Load() == 0 {
			t.Error("no VM's node has answered for a floating IP")
		}
	})
	for i := range worlds {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			seed := testseed.Get(t) + uint64(i)
			w := newWorld(t, seed)
			for n := range sequences(t) / worlds {
				w.log = w.log[:0]
				w.note("sequence %d", n)
				for range 1 + w.rnd.IntN(12) {
					w.step()
				}
				if (n+1)%peeringInterval == 0 {
					w.peerTwoRouters()
				}
				if n%peeringInterval == peeringInterval/2 {
					w.distributeFloatingIP()
				}
				w.settles(seed)
				w.expectOrder(seed)
				peered.count(w)
				if handlers.DistributionOf(w.db.Snapshot().View, "f0").Home != "" {
					distributed.Add(1)
				}
			}
			if d := w.recomputeDifferences(); d != 0 {
				t.Errorf("the full recompute found %v differences", d)
			}
		})
	}
}

func pick[T any](w *world, xs ...T) T { return xs[w.rnd.IntN(len(xs))] }

func (w *world) addr4(third int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 10, byte(third), byte(10 + w.rnd.IntN(4))})
}

// step does one random thing.
func (w *world) step() {
	switch w.rnd.IntN(23) {
	case 0:
		w.node()
	case 1, 2:
		w.network()
	case 3, 4:
		w.router()
	case 5, 6, 7:
		w.port()
	case 8:
		w.floatingIP()
	case 9, 10, 11:
		w.balancer()
	case 12, 13, 14:
		w.cable()
	case 15, 16, 17, 18:
		w.plug()
	case 19:
		w.meddle()
	case 20:
		w.group()
	case 21, 22:
		w.firewallPolicy()
	}
}

// put writes an object, or deletes it one time in four.
func (w *world) put(o model.Object) {
	if w.rnd.IntN(4) == 0 {
		if w.db.Snapshot().Get(o.Kind(), o.Key()) != nil {
			w.note("delete %s %s", o.Kind(), o.Key())
			w.store.put(w.t, o.Kind(), o.Key(), nil)
		}
		return
	}
	w.drawOptional(o)
	w.write(o)
}

func (w *world) write(o model.Object) {
	w.note("put %s %+v", o.Kind(), o)
	w.store.put(w.t, o.Kind(), o.Key(), o)
}

type host struct {
	name     string
	kind     model.NodeType
	int, tun model.DPID
}

func (n host) node() *model.Node {
	return &model.Node{Hostname: n.name, Type: n.kind, ManagementIP: netip.MustParseAddr("192.0.2.1"),
		IntegrationBridge: model.DeviceID(n.int.String()), TunnelBridge: model.DeviceID(n.tun.String())}
}

// segments are the ids of tunnel networks and VLANs, from firstSegment on.
const firstSegment, segments = 100, 3

// bridge is any bridge of a host. Workers have one for each tunnel network.
func (w *world) bridge() *simulated {
	n := pick(w, nodes...)
	all := []model.DPID{n.int, n.tun}
	if n.name == combined.Hostname {
		all = append(all, combined.GatewayDPID())
	}
	for i := range uint32(segments) {
		if n.kind == model.NodeWorker {
			all = append(all, model.TenantDPID(n.name, firstSegment+i))
		}
	}
	return w.sw(pick(w, all...))
}

var nodes = []host{{"gw1", model.NodeGateway, 0xa1, 0xb1}, {"gw2", model.NodeGateway, 0xa2, 0xb2}, {"w1", model.NodeWorker, 0xc1, 0xd1}, {"w2", model.NodeWorker, 0xc2, 0xd2}}

// combined names the bridge and ports of the worker that is a gateway too, most of the time.
var combined = &model.Node{Hostname: "w1", Type: model.NodeWorker, EnableGateway: true}

var physicalNetworks = []string{"ext", "other", "lan"}

func underlayAddress(f model.Family, host byte) netip.Addr {
	if f == model.IPv6 {
		return netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 0, 0xf1, 15: host})
	}
	return netip.AddrFrom4([4]byte{192, 0, 2, host})
}

func (w *world) node() {
	n := pick(w, nodes...)
	ext := pick(w, "ext", "other")
	o := n.node()
	if w.rnd.IntN(5) > 0 {
		o.DataIP = underlayAddress(pick(w, w.family, w.family, w.family, 1-w.family), byte(20+w.rnd.IntN(3)))
	}
	o.ManagementIP = underlayAddress(pick(w, model.Families[:]...), 1)
	if o.EnableGateway = n.name == combined.Hostname && w.rnd.IntN(3) > 0; o.IsGateway() {
		o.GatewayBridgeName = &ext
	}
	for _, name := range physicalNetworks {
		if w.rnd.IntN(2) == 0 {
			o.PhysIntfs = append(o.PhysIntfs, model.PhysicalIntf{Network: name, Intf: "eth-" + name})
		}
	}
	w.put(o)
}

func (w *world) network() {
	i := w.rnd.IntN(4)
	w.put(&model.Network{
		ID: fmt.Sprintf("n%d", i), Name: "net", Type: pick(w, model.NetworkFLAT, model.NetworkVLAN, model.NetworkVXLAN, model.NetworkGRE),
		SegmentID: fmt.Sprint(firstSegment + w.rnd.IntN(segments)), GatewayIP: netip.AddrFrom4([4]byte{10, 10, byte(i), 1}), CIDR: fmt.Sprintf("10.10.%d.0/24", i),
		PhysicalNetwork: pick(w, "", pick(w, physicalNetworks...)), DedicatedBridge: w.optional(), DHCP: w.optional(), Strict: w.rnd.IntN(2) == 0,
		Bandwidth: w.bandwidth(), EVPN: w.evpn(),
	})
}

// evpn draws few VNIs, so that objects compete for them. Package handlers draws learned routes.
func (w *world) evpn() *model.EVPN {
	prefix := func() []netip.Prefix {
		return []netip.Prefix{netip.PrefixFrom(w.addr4(w.rnd.IntN(4)), pick(w, 16, 24)).Masked()}
	}
	return pick(w, nil, nil, &model.EVPN{VNI: pick[uint32](w, 10100, 10200), RouteTargets: pick(w, nil, []string{"1:1"}), CIDRs: prefix(), RoutedPrefixes: pick(w, nil, prefix())})
}

func (w *world) optional() *bool { return pick(w, nil, new(true), new(false)) }

func (w *world) bandwidth() model.Bandwidth {
	rate := func() *int32 { return pick(w, nil, nil, new(int32(0)), new(int32(1000)), new(int32(2000))) }
	return model.Bandwidth{IngressKbps: rate(), EgressKbps: rate()}
}

func (w *world) router() {
	i := w.rnd.IntN(3)
	r := &model.Router{Name: fmt.Sprintf("r%d", i), EnableSNAT: w.rnd.IntN(5) > 0, MAC: model.MAC{0xfa, 0, 0, 0, 0, pick(w, byte(i+1), byte(i+1), 1)}}
	for n := range 3 {
		if w.rnd.IntN(2) == 0 {
			r.Internal = append(r.Internal, fmt.Sprintf("n%d", n))
		}
	}
	if w.rnd.IntN(5) > 0 {
		r.External = &model.External{IPText: fmt.Sprintf("172.16.0.%d", 100+w.rnd.IntN(3)), NetworkID: pick(w, "n3", "n0")}
	}
	r.Bandwidth, r.EVPN = w.bandwidth(), w.evpn()
	r.RouteExternal = w.rnd.IntN(3) == 0
	old := w.db.Snapshot().Router(r.Name)
	if w.rnd.IntN(6) > 0 {
		r.Peer = &model.PeerRouter{IP: netip.AddrFrom4([4]byte{172, 16, 0, byte(1 + w.rnd.IntN(2))}), Write: uint64(w.rnd.IntN(3))}
		if w.rnd.IntN(4) > 0 {
			r.Peer.MAC = model.MAC{0x52, 0, 0, 0, 0, byte(1 + w.rnd.IntN(3))}
		}
	}
	if w.rnd.IntN(3) == 0 {
		r.Gateway = pick(w, "gw1", "gw2", "w1", "nobody")
		if old != nil {
			r.GatewayWrite = old.GatewayWrite
		}
		r.GatewayWrite++
	}
	w.put(r)
}

func (w *world) portMAC() model.MAC { return model.MAC{2, 0, 0, 0, 0, byte(1 + w.rnd.IntN(8))} }

func (w *world) port() {
	n := w.rnd.IntN(4)
	p := &model.Port{VMName: "vm", NetworkID: fmt.Sprintf("n%d", n), MAC: w.portMAC(), Bandwidth: w.bandwidth()}
	if w.rnd.IntN(6) > 0 {
		p.IP = w.addr4(n)
	}
	if w.rnd.IntN(6) > 0 {
		p.DeviceID = model.DeviceID(pick(w, model.DPID(0xc1), 0xc2, 0xc3).String())
	}
	for range w.rnd.IntN(3) {
		p.AllowedAddresses = append(p.AllowedAddresses, netip.PrefixFrom(pick(w, w.addr4(n), w.vip()), pick(w, 32, 32, 24, 0)).Masked())
	}
	w.put(p)
}

func (w *world) floatingIP() {
	w.put(&model.FloatingIP{ID: fmt.Sprintf("f%d", w.rnd.IntN(3)), RouterName: pick(w, "r0", "r1"), NetworkName: "n3", ShareAddress: w.rnd.IntN(3) > 0,
		FloatingIP: netip.AddrFrom4([4]byte{172, 16, 0, pick[byte](w, 150, 151, 100, 101)}), FixedIP: pick(w, w.vip(), w.vip(), w.addr4(0), netip.Addr{})})
}

func (w *world) vip() netip.Addr { return netip.AddrFrom4([4]byte{10, pick[byte](w, 10, 99), 0, 250}) }

func (w *world) balancer() {
	network := w.rnd.IntN(2)
	lb := &model.LoadBalancer{Name: fmt.Sprintf("l%d", w.rnd.IntN(3)), NetworkID: fmt.Sprintf("n%d", network), VIP: w.vip()}
	for i := range 4 {
		if w.rnd.IntN(2) == 0 {
			lb.Members = append(lb.Members, netip.AddrFrom4([4]byte{10, 10, byte(network), byte(10 + i)}))
		}
	}
	for range w.rnd.IntN(3) {
		r := model.LoadBalancerRule{Protocol: pick(w, "TCP", "udp", "ICMP", "SCTP")}
		if r.Protocol != "ICMP" {
			min := int32(80 + w.rnd.IntN(3))
			max := min + int32(w.rnd.IntN(3))
			r.PortRangeMin, r.PortRangeMax = &min, &max
		}
		lb.Rules = append(lb.Rules, r)
	}
	w.put(lb)
}

// cable connects, cuts off or restarts a switch.
func (w *world) cable() {
	s := w.bridge()
	switch {
	case !s.connected:
		w.note("connect %s", s.DPID())
		w.connect(s)
	case w.rnd.IntN(3) == 0:
		w.note("restart %s", s.DPID())
		w.disconnect(s)
		s.Wipe()
		w.connect(s)
	default:
		w.note("cut off %s", s.DPID())
		w.disconnect(s)
	}
}

// plug adds, removes or renumbers a port of a switch.
func (w *world) plug() {
	s := w.bridge()
	segment := uint32(firstSegment + w.rnd.IntN(segments))
	name := pick(w, "int-to-ext", "int-to-other", "int-to-lan", flow.PortIntToTun, flow.PortTunToInt, "vxlan", "gre",
		model.TunnelPatchPort(segment), model.TenantPatchPort(segment))
	switch s.DPID() {
	case combined.GatewayDPID():
		name = combined.GatewayPatchPort(pick(w, "tun", pick(w, physicalNetworks...)))
	case nodes[2].tun:
		name = pick(w, name, name, combined.GatewayTunnelPortPeer())
	}
	if old, ok := s.ports[name]; ok {
		w.note("unplug %s of %s", name, s.DPID())
		s.RemovePort(old)
		delete(s.ports, name)
		if w.rnd.IntN(3) == 0 {
			return
		}
	}
	s.next++
	w.note("plug %s into %s as %d", name, s.DPID(), s.next)
	s.AddPort(s.next, name, true)
	s.ports[name] = s.next
}

// meddle removes rules by hand.
func (w *world) meddle() {
	s := w.bridge()
	if !s.connected {
		return
	}
	w.note("meddle with %s", s.DPID())
	// A draw for each rule would make all later draws depend on how many the engine has installed by now.
	salt := w.rnd.Uint64()
	s.RemoveFlows(func(r flow.Rule) bool { return crc32.ChecksumIEEE(fmt.Append(nil, salt, r))%3 == 0 })
}
