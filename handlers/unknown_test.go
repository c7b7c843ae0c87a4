package handlers_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// wholeState is a state in which nothing is missing: networks of all kinds behind two
// routers, one with a VLAN outside, and a balancer with a floating IP in each network.
// No two of its objects want the same thing, so none waits for another to go.
func wholeState(t *testing.T) *handlertest.Lab {
	l := handlertest.NewCloud(t, all.Handlers()...)
	for i, hostname := range []string{"gw1", "gw2"} {
		put(l, l.DB.Snapshot().Node(hostname), func(n *model.Node) { n.DataIP = netip.AddrFrom4([4]byte{10, 0, 1, byte(i)}) })
	}
	l.Put(
		handlertest.Network(model.NetworkVLAN, "ext-vlan", "100", "172.17.0.0/24"),
		handlertest.Network(model.NetworkVLAN, "vlan1", "101", "192.168.11.0/24"),
		handlertest.Network(model.NetworkVLAN, "vlan2", "102", "192.168.12.0/24"),
		handlertest.Port(0x41, "vlan1", "192.168.11.41", "c1"), handlertest.Port(0x42, "vlan2", "192.168.12.42", "c2"),
	)
	l.Edit("r1", func(r *model.Router) { r.Internal = []string{"flat1", "net1", "vlan1"} })
	r2 := handlertest.Router("r2", "net2", "vlan2")
	r2.MAC[5], r2.External = 0x0b, &model.External{IPText: "172.17.0.100", NetworkID: "ext-vlan"}
	l.Put(r2)
	l.Complete("r2", "gw2", 2)
	for i, b := range [][]string{
		{"r1", "flat1", "192.168.10.200", "192.168.10.31"}, {"r1", "net1", "10.10.0.200", "10.10.0.11", "10.10.0.12"},
		{"r1", "vlan1", "192.168.11.200", "192.168.11.41"}, {"r2", "net2", "10.20.0.200", "10.20.0.21"},
	} {
		lb := &model.LoadBalancer{Name: "lb-" + b[1], NetworkID: b[1], VIP: netip.MustParseAddr(b[2]), Rules: []model.LoadBalancerRule{pageRule("TCP", 80, 80)}}
		for _, m := range b[3:] {
			lb.Members = append(lb.Members, netip.MustParseAddr(m))
		}
		l.Put(lb, &model.FloatingIP{ID: "fip-" + b[1], RouterName: b[0], FixedIP: lb.VIP, FloatingIP: netip.AddrFrom4([4]byte{172, 16, 0, byte(150 + i)})})
		l.Put(&model.LoadBalancerStatus{Name: lb.Name, Life: lb.Created, GroupID: flow.GroupIDMin + uint32(i)})
	}
	return l
}

// sending is all that moves packets: rules that do something with them, each bucket of
// a group, and announcements, which make others send. Net-R2 and Net-R3 do what Snat-P and
// Snat-T do, and take their place.
func sending(t *testing.T, db state.Snapshot) map[string]bool {
	out := map[string]bool{}
	desired.Compute(db.View, func(_ flow.Owner, set flow.Set) {
		for _, g := range set.Groups {
			for _, b := range g.Buckets {
				one := g
				one.Buckets = []flow.Bucket{b}
				out[fmt.Sprintf("%x %s", uint64(g.Switch), one)] = true
			}
		}
		set.Groups = nil
		for i, r := range set.Rules {
			if p := r.Match.TunSrc; p.IsValid() { // adjacent nodes share a rule
				set.Rules[i].Actions, set.Rules[i].Goto = nil, 0
				for ip := p.Addr(); p.Contains(ip); ip = ip.Next() {
					out[fmt.Sprintf("%x accepts tunnel packets from %s by %v", uint64(r.Switch), ip, r.Actions)] = true
				}
			}
			if r.Table == flow.TableFlood { // a list with fewer receivers sends less
				set.Rules[i].Actions = nil
				for _, a := range r.Actions {
					out[fmt.Sprintf("%x %s floods by %s", uint64(r.Switch), r.Match, a)] = true
				}
			}
		}
		set.Rules, set.Problems = slices.DeleteFunc(set.Rules, sendsNothing), nil
		for line := range strings.Lines(handlertest.Text(set)) {
			line, _, _ = strings.Cut(line, ",userdata=") // the agent gets the same packets with another record
			out[strings.TrimSpace(asSNAT.Replace(line))] = true
		}
	}, all.Handlers()...)
	if len(out) == 0 {
		t.Fatal("nothing sends packets")
	}
	return out
}

// sendsNothing reports whether a rule drops packets, has kvnet refuse them, only chooses which rule
// for a member of a balancer sends them, or narrows an ARP broadcast to one receiver.
func sendsNothing(r flow.Rule) bool {
	return len(r.Actions) == 0 && r.Goto == 0 || r.Goto == flow.TableDrops || r.Table == flow.TableDrops ||
		r.Table == flow.TableGwSlots || r.Table == flow.TableServices && r.Goto == flow.TableEgress && r.Match.ARPTPA.IsValid() ||
		r.Goto == flow.TableGwMetered && slices.Contains(r.Actions, flow.Action(flow.Load{Field: flow.FieldReg1, Value: 1}))
}

var asSNAT = strings.NewReplacer(
	fmt.Sprintf("priority=%d,", flow.PriorityRouted), fmt.Sprintf("priority=%d,", flow.PriorityStatefulSNAT),
	fmt.Sprintf("priority=%d,", flow.PriorityRoutedTunnel), fmt.Sprintf("priority=%d,", flow.PriorityForwarding))

// marks are texts by which rules show that they send packets to an object or for it.
func marks(db state.Snapshot, o model.Object) (texts []string) {
	toVM := func(p *model.Port) { texts = append(texts, "set_field:"+p.MAC.String()+"->eth_dst") }
	switch o := o.(type) {
	case *model.Node:
		if o.Type == model.NodeGateway {
			return []string{fmt.Sprintf("%x table=", uint64(o.IntegrationDPID())), fmt.Sprintf("%x table=", uint64(o.TunnelDPID()))}
		}
		texts = []string{"set_field:" + o.DataIP.String() + "->tun_dst"}
		for p := range db.PortsByDevice(o.IntegrationDPID()) {
			if db.Network(p.NetworkID).Type.IsTunnel() {
				toVM(p)
			}
		}
	case *model.Network:
		for p := range db.PortsByNetwork(o.ID) {
			toVM(p)
		}
		if id, _ := handlers.VLANTag(db.View, o.ID); id != 0 {
			texts = append(texts, fmt.Sprintf("dl_vlan=%d,", id), fmt.Sprintf("set_field:%d->vlan_vid", 0x1000|id))
		}
		for r := range db.RoutersByExternal(o.ID) {
			texts = append(texts, "nat(src="+r.SNATIP().String()+")", "arp_tpa="+r.SNATIP().String()+",arp_op=1,", "announces "+r.SNATIP().String()+" ")
		}
	case *model.Port:
		toVM(o)
	case *model.Router:
		texts = []string{o.MAC.String()}
	case *model.RouterStatus: // workers answer for the router without a gateway
		mac := db.Router(o.Name).MAC.String()
		texts = []string{"dl_dst=" + mac, "dl_src=" + mac}
	case *model.LoadBalancer:
		texts = []string{o.VIP.String()}
	case *model.LoadBalancerStatus:
		texts = []string{db.LoadBalancer(o.Name).VIP.String()}
	case *model.FloatingIP:
		texts = []string{o.FloatingIP.String()}
	}
	return texts
}

// expectOnlyLess fails the test if something sends packets that did not before, or
// if a mark is still there.
func expectOnlyLess(t *testing.T, what string, before, after map[string]bool, marks []string) {
	t.Helper()
	for line := range after {
		if !before[line] {
			t.Errorf("without %s there is suddenly\n\t%s", what, line)
		}
	}
	for _, m := range marks {
		has := func(lines map[string]bool) (found string) {
			for line := range lines {
				if strings.Contains(line, m) {
					found = line
				}
			}
			return found
		}
		if has(before) == "" {
			t.Errorf("nothing ever had %s: the test of %s shows nothing", m, what)
		}
		if line := has(after); line != "" {
			t.Errorf("without %s there is still\n\t%s", what, line)
		}
	}
}

func TestWhatIsTakenAwayGetsNoPackets(t *testing.T) {
	whole := wholeState(t).DB.Snapshot()
	before := sending(t, whole)
	for _, k := range slices.Concat(model.WantedKinds, model.DecidedKinds) {
		for _, key := range whole.Keys(k) {
			l := wholeState(t)
			l.Delete(k, key)
			expectOnlyLess(t, fmt.Sprint(k, " ", key), before, sending(t, l.DB.Snapshot()), marks(whole, whole.Get(k, key)))
		}
	}
}

func TestWhatLacksAPartGetsNoPackets(t *testing.T) {
	whole := wholeState(t).DB.Snapshot()
	before := sending(t, whole)
	node := func(hostname string, change func(*model.Node)) func(*handlertest.Lab) {
		return func(l *handlertest.Lab) {
			n := *whole.Node(hostname)
			change(&n)
			l.Put(&n)
		}
	}
	network := func(id string, change func(*model.Network)) func(*handlertest.Lab) {
		return func(l *handlertest.Lab) {
			n := *whole.Network(id)
			change(&n)
			l.Put(&n)
		}
	}
	router := func(change func(*model.Router)) func(*handlertest.Lab) {
		return func(l *handlertest.Lab) { l.Edit("r1", change) }
	}
	noSegment := func(n *model.Network) { n.SegmentID = "" }
	const toA = "set_field:fa:16:3e:00:00:11->eth_dst"
	for name, c := range map[string]struct {
		take  func(*handlertest.Lab)
		marks []string
	}{
		"the place of a port":                {func(l *handlertest.Lab) { l.Put(handlertest.Port(0x11, "net1", "10.10.0.11", "")) }, []string{toA}},
		"the data address of a worker":       {node("w1", func(n *model.Node) { n.DataIP = netip.Addr{} }), []string{toA}},
		"the integration bridge of a worker": {node("w1", func(n *model.Node) { n.IntegrationBridge = "" }), []string{toA}},
		"the tunnel bridge of a gateway":     {node("gw1", func(n *model.Node) { n.TunnelBridge = "" }), []string{toA}},
		"the way out of a gateway":           {node("gw1", func(n *model.Node) { n.GatewayBridgeName = nil }), []string{"nat(src=172.16.0.100)"}},
		"the segment of a tunnel network":    {network("net1", noSegment), []string{toA}},
		"the segment of a VLAN network":      {network("vlan1", noSegment), marks(whole, whole.Network("vlan1"))},
		"the segment of a VLAN outside":      {network("ext-vlan", noSegment), marks(whole, whole.Network("ext-vlan"))},
		"a network behind a router":          {router(func(r *model.Router) { r.Internal = []string{"flat1", "net1"} }), marks(whole, whole.Network("vlan1"))},
		"all networks behind a router":       {router(func(r *model.Router) { r.Internal = nil }), []string{"nat(src=172.16.0.100)"}},
		"the MAC of a router":                {router(func(r *model.Router) { r.MAC = model.MAC{} }), marks(whole, whole.Router("r1"))},
	} {
		l := wholeState(t)
		c.take(l)
		expectOnlyLess(t, name, before, sending(t, l.DB.Snapshot()), c.marks)
	}
}
