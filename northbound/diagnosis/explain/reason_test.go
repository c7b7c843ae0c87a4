package explain

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// site is a router on gw with network n, in which VM a is bound on w1 and VM b on w2. Tests change it.
type site struct {
	cloud
	network *model.Network
	router  *model.Router
	status  *model.RouterStatus
	nodes   map[string]*model.Node
	a, b    *model.Port
	bound   [2]*model.PortStatus // of a and b
}

func newSite(kind model.NetworkType) *site {
	s := &site{nodes: map[string]*model.Node{}}
	for i, name := range []string{"gw", "w1", "w2"} {
		n := &model.Node{Hostname: name, Type: model.NodeWorker, DataIP: ip(192, 0, 2, i+1), IntegrationBridge: device(0xa0 + i), TunnelBridge: device(0xb0 + i),
			PhysIntfs: []model.PhysicalIntf{{Network: "lan"}, {Network: "storage"}}}
		s.nodes[name] = n
		s.add(n)
	}
	s.nodes["gw"].Type = model.NodeGateway
	s.network = &model.Network{ID: "n", Type: kind, SegmentID: "101", Strict: true, DedicatedBridge: new(false), CIDR: "10.0.1.0/24", GatewayIP: ip(10, 0, 1, 1)}
	s.router, s.status = &model.Router{Name: "r", MAC: model.MAC{0xfa, 0, 0, 0, 0, 1}, Internal: []string{"n"}}, &model.RouterStatus{Name: "r", Life: 1, Gateway: "gw", Zone: 1}
	s.add(s.network, &model.NetworkStatus{ID: "n", Life: 1, Zone: 50001}, &model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true},
		&model.SecurityGroup{ID: "all", Rules: []model.SecurityGroupRule{{Direction: "egress"}, {Direction: "ingress"}}}, &model.SecurityGroup{ID: "none"},
		s.router, s.status)
	for i, p := range []**model.Port{&s.a, &s.b} {
		name := "ab"[i : i+1]
		*p = &model.Port{VMName: name, NetworkID: "n", MAC: model.MAC{2, 0, 0, 0, 1, byte(i + 1)}, IP: ip(10, 0, 1, 11+i), SecurityGroups: []string{"all"}}
		s.bound[i] = &model.PortStatus{MAC: (*p).MAC, Life: 1, NetworkID: "n", DeviceID: device(0xa1 + i), Interface: "tap-" + name, Bridge: model.BridgeIntegration}
		s.workers[i] = &model.NodeStatus{Hostname: fmt.Sprint("w", i+1), Life: 1, InterfacesKnown: true}
		s.add(*p, s.bound[i], s.workers[i])
	}
	return s
}

// unbind puts a VM behind an unbound interface of a worker.
func (s *site) unbind(vm, worker int, tag uint16) {
	st := s.bound[vm]
	s.workers[worker].Unbound = append(s.workers[worker].Unbound, model.UnboundInterface{Name: st.Interface, Bridge: st.Bridge, Tag: tag})
	st.DeviceID, st.Interface, st.Bridge = device(0xa1+worker), "", ""
}

// Objects that are added here count as older than those of the site, because their keys are smaller.
func TestTraceSaysWhereAPacketEndsAndWhy(t *testing.T) {
	const vlan, vxlan = model.NetworkVLAN, model.NetworkVXLAN
	virtual := func(s *site) { s.b.AllowedAddresses = []netip.Prefix{netip.MustParsePrefix("10.0.1.100/32")} }
	for _, c := range []struct {
		name   string
		kind   model.NetworkType
		change func(*site)
		to     string
		works  bool
		want   string
	}{
		{"tunnel network on br-int", vxlan, func(*site) {}, "b", true, "patch port tun-to-int to br-int of w2"},
		{"two unbound ports on a worker", vlan, func(s *site) { s.unbind(0, 0, 101); s.unbind(1, 0, 101) }, "b", true, "behind an unbound interface of w1"},
		{"unbound port of a tunnel network", vxlan, func(s *site) { s.unbind(1, 1, 0) }, "b", true, "arrives at VM b on w2"},
		{"no interface with the tag", vlan, func(s *site) { s.unbind(1, 1, 102) }, "b", false, "br-int of w2 has no interface for VM b"},
		{"learning bridges", vlan, func(s *site) {
			for i, w := range s.workers {
				s.unbind(i, i, 101)
				w.InterfacesKnown, w.Unbound = false, nil
			}
		}, "b", true, "forwards it by its MAC"},
		{"migration", vxlan, func(s *site) {
			s.bound[1].Targets = []model.Plug{{DeviceID: device(0xa1), Interface: "tap-b", Bridge: model.BridgeIntegration}}
		}, "b", true, "arrives at VM b on w2"},
		{"unread node", vxlan, func(s *site) { s.workers[1].Unconfirmed = true }, "b", true, "br-int of w2 may be out of date: its node's OVSDB"},
		{"pod", vxlan, func(s *site) {
			s.a.VMName = "pod:a"
			s.a.Origin = model.Origin{Kind: model.OriginPod, Name: "a", Part: "net1"}
		}, "b", true, "covers only net1 of pod a"},
		{"virtual address", vxlan, func(s *site) { virtual(s); s.bound[1].VirtualIPs = []netip.Addr{ip(10, 0, 1, 100)} }, "10.0.1.100", true, "arrives at VM b"},
		{"unannounced virtual address", vxlan, virtual, "10.0.1.100", false, "VM b has it in allowedAddresses, but has not announced it"},
		{"silent holder", vxlan, virtual, "10.0.1.100", false, "Real traffic finds it by ARP"},
		{"learned address", vxlan, func(s *site) {
			s.bound[1].VirtualIPs = []netip.Addr{s.b.IP}
			s.b.IP = netip.Addr{}
		}, "b", true, "arrives at VM b"},
		{"substitute MAC", vlan, func(s *site) { s.add(&model.Router{Name: "older", MAC: model.MAC{0xfa, 0, 0, 0, 0, 1}}) }, "10.0.1.1", true, "Router r uses the MAC 6a:"},
		{"taken address", vlan, func(s *site) { s.add(&model.Port{NetworkID: "n", MAC: model.MAC{2}, IP: s.a.IP}) }, "b", false, "(port security): VM a may not send from 10.0.1.11"},
		{"egress group", vlan, func(s *site) { s.a.SecurityGroups = []string{"none"} }, "b", false, "(egress groups): no rule of security group none lets ICMP out"},
		{"ingress group", vlan, func(s *site) { s.b.SecurityGroups = []string{"none"} }, "b", false, "(ingress groups): no rule of security group none lets ICMP in"},
		{"taken VLAN id", vlan, func(s *site) { s.add(&model.Network{ID: "a", Type: vlan, SegmentID: "101"}) }, "b", false, "the older network a has 101"},
		{"named physical network", vlan, func(s *site) { s.network.PhysicalNetwork = "storage" }, "b", true, "physical network storage, VLAN 101"},
		{"other uplink at the receiver", vlan, func(s *site) { s.nodes["w2"].PhysIntfs = []model.PhysicalIntf{{Network: "storage"}, {Network: "lan"}} },
			"b", false, "comes from physical network lan, but on w2 network n uses storage"},
		{"other uplink at the gateway", vlan, func(s *site) { s.nodes["gw"].PhysIntfs = []model.PhysicalIntf{{Network: "storage"}, {Network: "lan"}} },
			"10.0.1.1", false, "router r accepts frames only from its own networks: the packet comes from physical network lan"},
		{"long name of a combined node's uplink", vlan, func(s *site) {
			s.combine()
			s.nodes["w1"].PhysIntfs = []model.PhysicalIntf{{Network: "datacenter-lan"}}
		}, "10.0.1.1", true, "VLAN 101, to br-gw of w1"},
		{"no uplink at the sender", vlan, func(s *site) {
			s.network.PhysicalNetwork, s.nodes["w1"].PhysIntfs = "storage", s.nodes["w1"].PhysIntfs[:1]
		}, "b", false, "network n has no uplink on w1"},
		{"no uplink at the receiver", vlan, func(s *site) {
			s.network.PhysicalNetwork, s.nodes["w2"].PhysIntfs = "storage", s.nodes["w2"].PhysIntfs[:1]
		}, "b", false, "w2 has no uplink to it"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSite(c.kind)
			c.change(s)
			got, err := Trace(t.Context(), s.sources(t), api.TraceQuery{From: "a", To: c.to, Protocol: model.ProtocolICMP})
			text := append([]string{got.Request.End}, got.Notes...)
			for _, step := range got.Request.Steps {
				text = append(text, step.Does)
			}
			if all := strings.Join(text, "\n"); err != nil || got.Works != c.works || !strings.Contains(all, c.want) {
				t.Errorf("works %t, error %v, want %t and %q in\n%s\n%+v", got.Works, err, c.works, c.want, all, got.Answer)
			}
		})
	}
}

// combine makes w1, the worker of a, the router's gateway.
func (s *site) combine() { s.nodes["w1"].EnableGateway, s.status.Gateway = true, "w1" }

func TestOnlyLocalVMsReachACombinedNodeWhoseUplinkIsDown(t *testing.T) {
	s := newSite(model.NetworkVLAN)
	s.combine()
	s.nodes["w1"].PhysIntfs[0].Intf = "eth1"
	sources, db := s.sources(t), state.New()
	if err := db.Replace(1, s.objects); err != nil {
		t.Fatal(err)
	}
	db.HostsObserved([]state.Observation{{Hostname: "w1", Interfaces: []model.Interface{{Hostname: "w1", Name: "eth1", Bridge: "br-lan"}}}})
	sources.DB = db.Snapshot()
	for _, c := range [][3]string{
		{"a", "10.0.1.1", "arrives at VM a"},
		{"a", "b", "interface eth1 of w1, the uplink to physical network lan, is down"},
		{"b", "10.0.1.1", "interface eth1 of w1, the uplink to physical network lan, is down"},
	} {
		got, err := Trace(t.Context(), sources, api.TraceQuery{From: c[0], To: c[1], Protocol: model.ProtocolICMP})
		if err != nil || !strings.Contains(got.Request.End, c[2]) {
			t.Errorf("from %s to %s: %q, %v, want %q", c[0], c[1], got.Request.End, err, c[2])
		}
	}
}

func TestTunnelPacketsFromUnknownSourcesAndSegmentsHaveAReason(t *testing.T) {
	s := newSite(model.NetworkVXLAN)
	f := newFabric(t.Context(), s.sources(t))
	b := f.tunnel(s.nodes["w2"])
	in, _ := b.Port(flow.NamedPort("vxlan"))
	for want, p := range map[string]trace.Packet{
		"source 192.0.2.99 is neither the dataIp nor":  {TunID: 101, TunSrc: ip(192, 0, 2, 99)},
		"no port in a VXLAN network with segment id 7": {TunID: 7, TunSrc: s.nodes["w1"].DataIP},
	} {
		p.EthSrc, p.EthDst, p.Protocol, p.Src, p.Dst = s.a.MAC, s.b.MAC, flow.ProtoUDP, s.a.IP, s.b.IP
		if got := f.end(leg{path: trace.New(f).Trace(b, in, p)[0]}, p); !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestNoLivePacketIsSentFromAGuessedInterface(t *testing.T) {
	for interfaces, refused := range map[int]bool{1: false, 2: true} {
		s := newSite(model.NetworkVXLAN)
		for vm := range interfaces {
			s.unbind(vm, 0, 0)
		}
		f := newFabric(t.Context(), s.sources(t))
		from, p, err := resolve(f.DB, api.TraceQuery{From: "a", To: "b", Protocol: model.ProtocolICMP})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.probeOf(f.exchanges(from, p)[0][0]); (err != nil) != refused {
			t.Errorf("%d unbound interfaces: error %v", interfaces, err)
		}
	}
}
