package packets

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/unchecked"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

// forBalancerWorlds runs a test in FLAT networks and, with tags inside and outside, in VLAN networks.
func forBalancerWorlds(t *testing.T, test func(build func() *balancerWorld)) {
	for name, c := range map[string]struct {
		config   lab.FlatConfig
		internal []network
		members  []vm
		other    vm
	}{
		"FLAT": {lab.FlatConfig{Workers: 2, ControlledPhysical: true}, []network{{id: "flat1", subnet: "192.168.10"}, {id: "flat2", subnet: "192.168.20"}}, flatMembers, vmC},
		"VLAN": {lab.FlatConfig{Workers: 2, ExternalVLAN: externalVLAN}, []network{vlan1, vlan2}, vlanMembers, vmVC},
	} {
		t.Run(name, func(t *testing.T) {
			harness.LongUnless(t, name == "FLAT")
			test(func() *balancerWorld {
				plain := newWorldOf(t, c.config, harness.Options{}, c.internal...)
				plain.connect(append(c.members[:len(c.members):len(c.members)], c.other)...)
				return newBalancerWorld(plain, c.members, c.other)
			})
		})
	}
}

func TestLBUnderTraffic(t *testing.T) {
	testenv.Alone(t)
	repeatInTunnels(t)
	forBalancerWorlds(t, func(build func() *balancerWorld) {
		w := build()
		w.run("LB-8", (*balancerWorld).lb8)
		w.run("LB-12", (*balancerWorld).lb12)
		w.run("updates under traffic", (*balancerWorld).updatesUnderTraffic)
		w.run("networks that come and go under traffic", (*balancerWorld).networksUnderTraffic)
		w.run("members that come and go under traffic", (*balancerWorld).membersUnderTraffic)
	})
}

// The other cases of LB-1 to LB-15 and what belongs to them. Those that a tunnel affects also run in VXLAN networks.
func TestLB(t *testing.T) {
	repeatInTunnels(t)
	t.Parallel()
	type testCase struct {
		name string
		test func(*balancerWorld)
	}
	cases := []testCase{
		{"LB-1", (*balancerWorld).lb1},
		{"LB-2", (*balancerWorld).lb2},
		{"LB-3", (*balancerWorld).lb3},
		{"LB-4", (*balancerWorld).lb4},
		{"LB-5", (*balancerWorld).lb5},
		{"LB-6", (*balancerWorld).lb6},
		{"LB-7", (*balancerWorld).lb7},
		{"LB-9", (*balancerWorld).lb9},
		{"LB-10", (*balancerWorld).lb10},
		{"LB-11", (*balancerWorld).lb11},
		{"LB-13", (*balancerWorld).lb13},
		{"LB-14", (*balancerWorld).lb14},
		{"LB-15", (*balancerWorld).lb15},
		{"floating IP that is bound before and after", (*balancerWorld).boundBeforeAndAfter},
		{"floating IP that is deleted while it is bound", (*balancerWorld).deletedWhileBound},
		{"floating IP that moves between balancers", (*balancerWorld).movesBetweenBalancers},
		{"two floating IPs of one VIP", (*balancerWorld).twoFloatingIPs},
		{"two balancers that share a member and a port", (*balancerWorld).sharedMember},
		{"another port of the members", (*balancerWorld).targetPort},
		{"session affinity", (*balancerWorld).sessionAffinity},
		{"nobody to take a connection", (*balancerWorld).refusal},
		{"group that was edited by hand", (*balancerWorld).editedGroup},
		{"client behind a narrow link", (*balancerWorld).narrowLink},
		{"long datagrams", (*balancerWorld).longDatagrams},
	}
	forBalancerWorlds(t, func(build func() *balancerWorld) {
		testenv.Split(cases, build, func(w *balancerWorld, c testCase) { w.run(c.name, c.test) })
	})
	if *inside != "FLAT" {
		return
	}
	t.Run("VXLAN", func(t *testing.T) {
		t.Parallel()
		w := newBalancerWorld(newSNATWorldOf(t, ofType("VXLAN", flatNetworks), vmA, vmB, vmD, vmC), flatMembers, vmC)
		w.run("LB-11", (*balancerWorld).lb11)
		w.run("client behind a narrow link", (*balancerWorld).narrowLink)
		w.run("long datagrams", (*balancerWorld).longDatagrams)
	})
}

// Connections from outside to the floating IP spread over the members, which see
// the client's address.
func (w *balancerWorld) lb1() {
	w.serveFirst(w.balancer())
	w.expectSpread(w.askOutside(many, firstFIP), many/4, w.members[:2]...)
	if reply, err := probe.RequestARP(w.within(soon), w.ext.NS, "eth0", peerMAC, peerIP, firstFIP); err != nil || reply.SenderMAC != outside {
		w.t.Errorf("the floating IP is at %+v, %v, want %s", reply, err, outside)
	}
}

// Datagrams spread by the clients' addresses: the switch leaves the ports of UDP
// out of its hash.
func (w *balancerWorld) lb2() {
	w.serveFirst(w.balancer())
	before := w.counts()
	for i := range 40 {
		client := netip.AddrFrom4([4]byte{172, 16, 0, byte(20 + i)})
		if err := w.ext.IP(w.ctx, "addr", "add", client.String()+"/32", "dev", "lo"); err != nil {
			w.t.Fatal(err)
		}
		w.t.Cleanup(func() {
			if err := w.ext.IP(context.Background(), "addr", "del", client.String()+"/32", "dev", "lo"); err != nil {
				w.t.Error(err)
			}
		})
		if err := probe.AskUDPFrom(w.within(soon), w.ext.NS, client, netip.AddrPortFrom(firstFIP, 53)); err != nil {
			w.t.Fatal(err)
		}
	}
	w.expectSpread(w.since(before), 5, w.members[:2]...)
}

// Pings of the floating IP are answered from it.
func (w *balancerWorld) lb3() {
	w.serveFirst(w.balancer())
	if err := w.ping(w.within(soon), w.ext.NS, firstFIP); err != nil {
		w.t.Error(err)
	}
}

// Connections stay with their members, whoever comes and goes, and also with a member that is
// removed while its VM runs.
func (w *balancerWorld) lb4() {
	b := w.balancer()
	w.serveFirst(b)
	var connections []*probe.Connection
	for range 20 {
		connections = append(connections, w.open(firstFIP))
	}
	for _, members := range [][]vm{w.members[:2], w.members, w.members[1:], w.members[2:], w.members[:2]} {
		b.setMembers(members...)
		w.update(b)
		w.waitGroups(gw1, b.members)
		for i, c := range connections {
			if err := c.Echo(fmt.Sprint("message to ", i), soon); err != nil {
				w.t.Errorf("with the members %v connection %d: %v", b.members, i, err)
			}
		}
	}
}

// open makes a connection from outside that lasts.
func (w *balancerWorld) open(address netip.Addr) *probe.Connection {
	w.t.Helper()
	c, err := probe.OpenTCP(w.within(soon), w.ext.NS, netip.AddrPortFrom(address, 80))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = c.Close() })
	return c
}

// A port that is not balanced is silent.
func (w *balancerWorld) lb5() {
	w.serveFirst(w.balancer())
	capture := w.capture(w.ext)
	w.expectSilence(netip.AddrPortFrom(firstFIP, 81))
	if frames := capture.Matching(func(p gopacket.Packet) bool {
		tcp, ok := p.Layer(layers.LayerTypeTCP).(*layers.TCP)
		return anyIPv4ButMarkers(p) && (!ok || tcp.SrcPort != 80) // connections of earlier cases may still be closing
	}); len(frames) > 0 {
		w.t.Errorf("something answered:\n%s", describe(frames))
	}
}

// A member that is added gets connections, one that is removed gets none any more, and its rules
// stay, because connections may be left.
func (w *balancerWorld) lb6() {
	b := w.balancer()
	w.serveFirst(b)
	all := w.balancer(w.members...).members
	for _, members := range [][]vm{w.members, w.members[1:]} {
		b.setMembers(members...)
		w.update(b)
		w.waitGroups(gw1, b.members)
		w.waitRules("the members' rules", func(rules []ovs.Flow) error {
			var got []string
			for _, f := range rules {
				if ip, ok := f.Field("nw_src"); ok && f.Table == 30 {
					got = append(got, ip)
				}
			}
			slices.Sort(got)
			if !slices.Equal(got, all) {
				return fmt.Errorf("of %v, want %v", got, all)
			}
			return nil
		})
		w.expectSpread(w.askOutside(many, firstFIP), many/10, members...)
	}
}

// A member whose port comes after the balancer is included.
func (w *balancerWorld) lb7() {
	late := w.members[2]
	w.delete("port", late.mac)
	w.create(w.balancer(w.members...))
	w.bind("f1", firstFIP, w.balancer().vip)
	w.waitGroups(gw1, w.balancer().members)
	w.writePort(http.MethodPost, server.NetworkingPath+"/port", late, lab.BridgeDPID(late.worker, lab.BrInt).String())
	w.waitGroups(gw1, w.balancer(w.members...).members)
	w.waitFloating(gw1, firstFIP)
	w.expectSpread(w.askOutside(many, firstFIP), many/10, w.members...)
}

func (w *balancerWorld) writePort(method, path string, v vm, device string) {
	w.t.Helper()
	w.Must(w.ctx, method, path, map[string]any{
		"vmName": v.name, "networkId": v.network, "macAddress": v.mac, "ipAddress": v.ip, "deviceId": device,
	})
}

// Equal updates lose no packet. A balancer that is deleted and made again at once
// serves again when the second call is answered, with one group.
func (w *balancerWorld) lb8() {
	harness.Long(w.t) // it measures the length of a gap
	b := w.balancer()
	w.serveFirst(b)
	traffic := w.startOutside()
	for range 20 {
		w.update(b)
	}
	traffic.expectNoLoss(w.t)

	w.delete("loadbalancer", b.name)
	w.Must(w.ctx, http.MethodPost, server.NetworkingPath+"/loadbalancer", b.body())
	w.expectBack()
	w.startOutside().expectNoLoss(w.t)
	w.waitGroups(gw1, b.members)
	w.expectSpread(w.askOutside(many, firstFIP), many/4, w.members[:2]...)
}

// expectBack has the first floating IP pinged each millisecond. The balancer's rules may be
// a moment behind the answers to its writes, so the first pings may be answered by those from
// before it was deleted. Then the gateway and the member's worker each have a gap, and there is none after them.
func (w *balancerWorld) expectBack() {
	w.t.Helper()
	ping, err := probe.StartPing(w.ext.NS, firstFIP, time.Millisecond)
	if err != nil {
		w.t.Fatal(err)
	}
	const enough = 50
	defer func() {
		if ping.Answered() < enough {
			w.explainStall(ping)
		}
	}()
	harness.Eventually(w.t, soon, "pings are answered", func() error {
		if ping.Answered() < enough {
			return fmt.Errorf("%d", ping.Answered())
		}
		return nil
	})
	r := ping.Stop()
	gaps := 0
	for i, lost := range r.Lost {
		if i == 0 || lost != r.Lost[i-1]+1 {
			gaps++
		}
	}
	w.t.Logf("the balancer was away for %d ms", len(r.Lost))
	allowed := 2
	if ovs.InKernel() {
		allowed = 1
	}
	if gaps > allowed || len(r.Lost) > 500 {
		w.t.Errorf("%s", r)
	}
}

// explainStall logs what each switch holds for a stream that gets no responses, and ends the stream. If purging a
// switch's megaflows brings responses back, its cache was stale and its rules are right.
func (w *balancerWorld) explainStall(stream *probe.Stream) {
	w.t.Helper()
	for _, node := range slices.Concat(w.Gateways, w.Workers) {
		for _, command := range []string{"dpctl/dump-conntrack", "dpctl/dump-flows", "revalidator/purge", "revalidator/wait"} {
			out, err := w.Node(node).Appctl(w.ctx, command)
			w.t.Logf("%s, %s: %d responses so far, error: %v\n%s", node, command, stream.Answered(), err, out)
		}
	}
	r := stream.Stop()
	w.t.Logf("%d requests, %d responses, error: %v", r.Sent, r.Answered, r.Err)
}

// startOutside starts traffic from outside to the first floating IP.
func (w *balancerWorld) startOutside() traffic {
	w.t.Helper()
	// A new rule is in force when ovs-vswitchd has looked through what it keeps of the
	// old ones for packets that passed before, which may be after it shows the rule.
	if err := w.ping(w.within(soon), w.ext.NS, firstFIP); err != nil {
		w.t.Fatal(err)
	}
	if err := w.askUDP(w.within(soon), w.ext.NS, 0, netip.AddrPortFrom(firstFIP, 53)); err != nil {
		w.t.Fatal(err)
	}
	ping, err := probe.StartPing(w.ext.NS, firstFIP, pulse)
	if err != nil {
		w.t.Fatal(err)
	}
	udp, err := probe.StartUDP(w.ext.NS, netip.AddrPortFrom(firstFIP, 53), pulse)
	if err != nil {
		w.t.Fatal(err)
	}
	x := traffic{ping, udp}
	x.waitFlowing(w.t)
	return x
}

// A balancer that is deleted takes the rules of its floating IP along.
func (w *balancerWorld) lb9() {
	w.serveFirst(w.balancer())
	w.delete("loadbalancer", "lb1")
	w.expectNothingLeft()
	w.expectNoARP(firstFIP)
	w.expectSilence(netip.AddrPortFrom(firstFIP, 80))
}

// A rule with another protocol does nothing, least of all to what isn't for the
// balancer.
func (w *balancerWorld) lb10() {
	b := w.balancer()
	b.rules = []map[string]any{{"protocol": "SCTP"}, {"protocol": ""}}
	w.create(b)
	w.bind("f1", firstFIP, b.vip)
	w.waitGroups(gw1, b.members)
	w.waitFloating(gw1, firstFIP)
	w.expectOutside(w.members[1])
	_, waiting, err := w.Flows(w.ctx, "", "lb/lb1")
	if err != nil || len(waiting) != 2 {
		w.t.Errorf("it waits for %v, %v, want a line for each protocol", waiting, err)
	}
}

// What a member sends and gets beside the balancer is its own, also at the port that the balancer
// serves: by its own floating IP, from another network, and from that port.
func (w *balancerWorld) lb11() {
	w.serveFirst(w.balancer())
	member := w.members[0]
	w.giveSecondFIP(member)
	w.expectSpread(w.askOutside(10, secondFIP), 10, member)
	address := netip.MustParseAddr(member.ip)
	w.expectSpread(w.ask(10, w.Host(w.other.name), netip.MustParseAddr(w.other.ip), netip.AddrPortFrom(address, 80)), 10, member)
	w.expectSpread(w.askOutside(many, firstFIP), many/4, w.members[:2]...)

	for _, v := range w.members[:2] {
		for _, to := range []netip.Addr{peerIP, netip.MustParseAddr(w.other.ip)} {
			if err := w.ping(w.within(soon), w.Host(v.name).NS, to); err != nil {
				w.t.Errorf("%s pings %s: %v", v.name, to, err)
			}
		}
	}
}

// giveSecondFIP gives a member a floating IP of its own.
func (w *balancerWorld) giveSecondFIP(member vm) {
	own := floatingIP("f2", "r1", secondFIP, member.ip)
	own["vmName"] = member.name
	w.t.Cleanup(func() { w.remove("floating-ip", "f2") })
	w.Must(w.ctx, http.MethodPost, server.NetworkingPath+"/floating-ip", own)
	w.waitRules("the member's floating IP", func(rules []ovs.Flow) error {
		if !slices.ContainsFunc(rules, func(f ovs.Flow) bool { return f.Has("nw_dst=" + secondFIP.String()) }) {
			return fmt.Errorf("no rule for %s", secondFIP)
		}
		return nil
	})
}

// A new start of the server changes nothing of a balancer, the group's id least
// of all; what the new server deletes is gone.
func (w *balancerWorld) lb12() {
	w.serveFirst(w.balancer())
	id := w.groups(gw1)[0].ID
	w.restart(w.t, func() { w.letIn(w.names()...) }, time.Second)
	if g := w.groups(gw1); len(g) != 1 || g[0].ID != id {
		w.t.Errorf("the groups are %v, want the one with id %s", g, id)
	}
	w.expectSpread(w.askOutside(40, firstFIP), 4, w.members[:2]...)
	w.delete("loadbalancer", "lb1")
	w.expectNothingLeft()
}

// A member's port whose node is not known leaves the others as they are.
func (w *balancerWorld) lb13() {
	lost := w.members[2]
	path := server.ObjectPath("port", lost.mac)
	w.writePort(http.MethodPut, path, lost, "of:00000000000000ff")
	w.t.Cleanup(func() { w.writePort(http.MethodPut, path, lost, lab.BridgeDPID(lost.worker, lab.BrInt).String()) })
	// Where provider networks lead, no node has to be known.
	reached := w.members
	if w.bridges[lost.network] != "" {
		reached = w.members[:2]
	}
	w.create(w.balancer(w.members...))
	w.bind("f1", firstFIP, w.balancer().vip)
	w.waitGroups(gw1, w.balancer(reached...).members)
	w.waitFloating(gw1, firstFIP)
	w.expectSpread(w.askOutside(many, firstFIP), many/10, reached...)
}

// The balancer may come before its router and before its network is behind one.
func (w *balancerWorld) lb14() {
	b := w.balancer()
	w.delete("router", "r1")
	w.create(b)
	w.createRouter()
	w.bind("f1", firstFIP, b.vip)
	w.waitGroups(gw1, b.members)
	w.waitFloating(gw1, firstFIP)
	w.expectSpread(w.askOutside(many, firstFIP), many/4, w.members[:2]...)

	internal := w.router["internal"]
	w.updateRouter(map[string]any{"internal": []string{w.other.network}})
	w.expectNothingLeft()
	w.updateRouter(map[string]any{"internal": internal})
	w.waitGroups(gw1, b.members)
	w.waitFloating(gw1, firstFIP)
	w.expectSpread(w.askOutside(many, firstFIP), many/4, w.members[:2]...)
	w.waitSNAT(snatIP)
}

// Balancers of two routers on one gateway have one VIP: each floating IP leads to
// its own router's members.
func (w *balancerWorld) lb15() {
	internal := w.router["internal"]
	w.updateRouter(map[string]any{"internal": []string{w.members[0].network}})
	w.secondRouter(gw1, w.other.network)
	w.t.Cleanup(func() {
		w.remove("floating-ip", "f2")
		w.remove("router", "r2")
		w.updateRouter(map[string]any{"internal": internal})
		w.expectOutside(w.other)
	})
	w.serveFirst(w.balancer())
	b := w.second(w.other)
	b.vip, b.network = w.balancer().vip, w.other.network
	losers := 0
	if w.vlans[b.network] != 0 || w.bridges[b.network] != "" {
		w.create(b)
	} else { // both networks are on one wire, so REST refuses the VIP
		losers = 1
		w.t.Cleanup(func() { w.remove("loadbalancer", b.name) })
		if err := unchecked.Create(w.ctx, w.Server, unchecked.Object{Kind: "loadbalancer", Body: b.body()}); err != nil {
			w.t.Fatal(err)
		}
	}
	w.bindOf("r2", "f2", secondFIP, b.vip)
	w.waitGroups(gw1, w.balancer().members, b.members)
	w.waitFloating(gw1, secondFIP)
	w.expectSpread(w.askOutside(many, firstFIP), many/4, w.members[:2]...)
	w.expectSpread(w.askOutside(10, secondFIP), 10, w.other)

	// FLAT networks without an interface of their own look the same, so only one of
	// the two VIPs is answered inside: the loser shows, and heals.
	w.expectConflicts("lb/lb1", 0)
	w.expectConflicts("lb/lb2", losers)
	w.delete("loadbalancer", "lb1")
	w.expectConflicts("lb/lb2", 0)
	reply, err := probe.RequestARP(w.within(soon), w.Host(w.other.name).NS, "eth0", mustMAC(w.other.mac), netip.MustParseAddr(w.other.ip), netip.MustParseAddr(b.vip))
	if err != nil || reply.SenderMAC != mustMAC(secondRouterMAC) {
		w.t.Errorf("the VIP is at %+v, %v, want %s", reply, err, secondRouterMAC)
	}
}

const secondRouterMAC = "fa:00:00:00:00:0b"

// secondRouter creates r2.
func (w *balancerWorld) secondRouter(gateway string, internal ...string) {
	w.t.Helper()
	w.t.Cleanup(func() { w.remove("router", "r2") })
	body := testbed.RouterBody("r2", secondRouterMAC, "ext-net", "172.16.0.102", internal...)
	body["enableSnat"], body["gateway"] = false, gateway
	w.Create(w.ctx, "router", body)
	harness.Eventually(w.t, soon, "r2 knows its peer", func() error {
		r, err := w.Router(w.ctx, "r2")
		if err == nil && (!sameMAC(r.Peer.MAC, lab.PeerMAC) || r.Gateway != gateway) {
			err = fmt.Errorf("its peer is %q, its gateway %q", r.Peer.MAC, r.Gateway)
		}
		return err
	})
}
