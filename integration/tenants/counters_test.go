package tenants

import (
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
)

func TestCounters(t *testing.T) {
	t.Parallel()
	s := newRouterSite(t)
	s.runCounterCases()
	s.run("a port's page lists all its rules", true, describedRules)
	s.run("a tenant cannot use up the counters of another", false, countersPerRouter)
	s.run("without a gateway", false, countedWithoutGateway)
}

func TestCountersOverIPv6(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	newRouterSite(t).overIPv6().runCounterCases()
}

func TestCountersOnCombinedNode(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	newSiteOf(t, lab.BareConfig{Workers: 2, Combined: 1}).runCounterCases()
}

func (s *site) runCounterCases() {
	for i, l := range drawn(s, []layout{vxlanOnBrInt, vlan}) {
		s.run(l.String(), i == 0, func(s *site) {
			s.run("traffic", true, func(s *site) { countedTraffic(s, l) })
			s.run("drops", true, func(s *site) { countedDrops(s, l) })
		})
	}
}

func (s *site) traffic(kind string, key any) (t api.Traffic) {
	s.T.Helper()
	s.NoError(s.Read(s.Ctx, fmt.Sprintf("/kvnet/v1/traffic/%s/%s", kind, key), &t))
	return t
}

// counters returns the counters of all objects, by names such as "r1 sent".
func (s *site) counters() map[string]api.TrafficCounter {
	s.T.Helper()
	all := map[string]api.TrafficCounter{}
	for _, kind := range api.TrafficKinds {
		var list api.TrafficList
		s.NoError(s.Read(s.Ctx, "/kvnet/v1/traffic/"+string(kind), &list))
		for _, t := range list.Items {
			name := t.Key
			if t.Name != "" {
				name = t.Name
			}
			all[name+" sent"], all[name+" received"] = t.Sent, t.Received
			if t.Routed != nil {
				all[name+" routed"] = *t.Routed
			}
			for _, m := range t.Members {
				all[name+" from "+m.Address], all[name+" to "+m.Address] = m.Sent, m.Received
			}
		}
	}
	return all
}

// expectCounted sends a burst, which must show once in each of the named counters and in no other. It returns the
// response to it. The burst is far larger than the ARP, ICMP errors and markers around it.
func (s *site) expectCounted(d testsite.Datagram, to *host, names ...string) testsite.Datagram {
	s.T.Helper()
	const packets, length, burst = 30, 1380, 30 * 1380 // each may cause an ICMPv6 error of 1280 bytes
	request := s.expectArrival(fmt.Sprint(names), d, to)
	before := s.counters()
	d.Length = length
	for range packets {
		s.NoError(d.Send(nil))
	}
	slices.Sort(names)
	s.Eventually("the counters show a burst", func() error {
		var grown []string
		for name, c := range s.counters() {
			if bytes := c.Bytes - before[name].Bytes; bytes >= 2*burst {
				return fmt.Errorf("%s has grown by %d bytes, want about %d", name, bytes, burst)
			} else if bytes >= burst && c.Packets-before[name].Packets >= packets {
				grown = append(grown, name)
			}
		}
		if slices.Sort(grown); !slices.Equal(grown, names) {
			return fmt.Errorf("it is in %q, want %q", grown, names)
		}
		return nil
	})
	return request.response(to)
}

func countedTraffic(s *site, l layout) {
	twin := s.newBalancer("blue", layoutPair{l, l}) // has the same addresses, and must count nothing
	s.AddVM("twin", twin.clients, w1, 11)
	s.setMembers(twin, s.AddVM("twin", twin.members, w2, 21))

	b := s.newBalancer("red", layoutPair{l, l})
	client, peer, member := s.AddVM("client", b.clients, w1, 11), s.AddVM("peer", b.members, w2, 12), s.AddVM("member", b.members, w2, 21)
	s.setMembers(b, member)
	const sent, received, routed = " sent", " received", " routed"
	via := func(from *host, to netip.Addr) testsite.Datagram {
		return s.NewDatagram(from, endpoint{MAC: b.MAC, IP: to})
	}
	s.expectCounted(via(client, peer.Addr), peer, client.Name+sent, b.Name+routed, peer.Name+received)

	lb := fmt.Sprint(b.body["name"])
	requests := func(more ...string) []string {
		return append(more, lb+received, lb+" to "+member.Addr.String(), member.Name+received)
	}
	replies := func(more ...string) []string {
		return append(more, lb+sent, lb+" from "+member.Addr.String(), member.Name+sent)
	}
	reply := s.expectCounted(via(client, b.vip), member, requests(client.Name+sent)...)
	if l.IsTunnel() { // the member's worker routes replies like any packet
		s.expectCounted(reply, client, replies(client.Name+received, b.Name+routed)...)
	} else {
		s.expectCounted(reply, client, replies(client.Name+received)...)
	}

	if s.IPv6 {
		s.RouteExternal6(b.Tenant)
		s.Settle()
	}
	inbound := s.expectCounted(via(client, s.Upstream.Addr), s.Upstream, client.Name+sent, b.Name+sent)
	s.expectCounted(inbound, client, b.Name+received, client.Name+received)
	if s.IPv6 {
		return
	}

	ofVM, _ := s.AddFloatingIP("fip", b.Router, peer.Name, peer.Addr)
	ofVIP, _ := s.AddFloatingIP("fip", b.Router, "", b.vip)
	s.Settle()
	reply = s.expectCounted(via(peer, s.Upstream.Addr), s.Upstream, peer.Name+sent, ofVM.String()+sent, b.Name+sent)
	s.expectCounted(reply, peer, b.Name+received, ofVM.String()+received, peer.Name+received)
	reply = s.expectCounted(s.NewDatagram(s.Upstream, endpoint{MAC: inbound.To.MAC, IP: ofVIP}), member, requests(b.Name+received, ofVIP.String()+received)...)
	s.expectCounted(reply, s.Upstream, replies(ofVIP.String()+sent, b.Name+sent)...)

	if l == vlan {
		loose := s.AddVM("loose", b.clients, w1, 13, testsite.Unbound)
		s.Settle()
		reply = s.expectCounted(s.NewDatagram(loose, client.Endpoint()), client, loose.Name+sent, client.Name+received)
		s.expectCounted(reply, loose, client.Name+sent, loose.Name+received)
	}
}

type dropCounts = map[string]uint64

// expectDrops waits until an object has exactly these drops.
func (s *site) expectDrops(kind string, key any, want dropCounts) {
	s.T.Helper()
	s.Eventually(fmt.Sprintf("the drops of %s %s", kind, key), func() error {
		got := dropCounts{}
		for _, d := range s.traffic(kind, key).Drops {
			if d.Packets > 0 {
				got[d.Reason] = d.Packets
			}
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("they are %v, want %v", got, want)
		}
		return nil
	})
}

// addQuietVM adds a VM that sends nothing by itself that would be dropped.
func (s *site) addQuietVM(role string, n *testsite.Network, worker string, last int, options ...testsite.VMOption) *host {
	s.T.Helper()
	var port object
	vm := s.AddVM(role, n, worker, last, append(options, func(v *testsite.VMSpec) { port, v.Port = v.Port, nil })...)
	s.SetIPv6Option(vm, "conf/eth0/disable_ipv6", "1")
	vm.Port = port
	s.Add("port", vm.MAC.String(), port)
	return vm
}

// expectDropsCounted sends packets that are dropped, and checks that each adds one to a reason of a port. The first
// makes the switch learn the counter.
func (s *site) expectDropsCounted(send testsite.Sender, vm *host, counts dropCounts, reason string) {
	s.T.Helper()
	for _, packets := range []uint64{1, 4} {
		for range packets {
			s.NoError(send(nil))
		}
		counts[reason] += packets
		s.expectDrops("port", vm.MAC, counts)
	}
}

func countedDrops(s *site, l layout) {
	blue, red := s.AddTenant("blue", l), s.AddTenant("red", l)
	twin, vm := s.addQuietVM("twin", blue.First, w1, 11), s.addQuietVM("vm", red.First, w1, 11)
	closed := s.addQuietVM("closed", red.First, w1, 12, testsite.InGroups(s.AddGroup(s.NewName("none"))))
	slow := s.addQuietVM("slow", red.First, w1, 13, limited(object{ingressKbps: slowKbps}))
	s.UpdateRouter(red, object{"enableSnat": false})
	s.Settle()

	ofVM, ofClosed := dropCounts{}, dropCounts{}
	s.NoError(vm.UDPTo(endpoint{MAC: testsite.BroadcastMAC, IP: red.First.Address(255)})(nil)) // the receivers of a flood count no drop
	s.expectDropsCounted(vm.UDPAs(endpoint{MAC: vm.MAC, IP: slow.Addr}, closed.Endpoint()), vm, ofVM, "portSecurity")
	s.expectDropsCounted(vm.UDPAs(twin.Endpoint(), closed.Endpoint()), vm, ofVM, "portSecurity")
	s.expectDropsCounted(vm.UDPTo(closed.Endpoint()), closed, ofClosed, "securityGroupIngress")
	s.expectDropsCounted(closed.UDPTo(vm.Endpoint()), closed, ofClosed, "securityGroupEgress")
	if vm.Addr.Is4() {
		from, to := endpoint{MAC: vm.MAC, IP: netip.MustParseAddr("fe80::11")}, endpoint{MAC: closed.MAC, IP: netip.MustParseAddr("fe80::12")}
		s.expectDropsCounted(vm.UDPAs(from, to), vm, ofVM, "otherProtocol")
	}
	s.expectDropsCounted(vm.UDPTo(endpoint{MAC: red.MAC, IP: red.Second.Address(99)}), vm, ofVM, "noRoute")
	s.expectDropsCounted(vm.UDPTo(endpoint{MAC: red.MAC, IP: s.Upstream.Addr}), vm, ofVM, "noRoute")
	s.expectDrops("router", red.Name, dropCounts{"noRoute": ofVM["noRoute"]})

	lost := func(from, to *host) uint64 {
		sent, arrived := s.transfer(s.stream("over the limit", from, to.Endpoint(), to), func() int { return slowBurstBytes * 3 / 2 })
		return uint64(sent-arrived) / 1300
	}
	for _, h := range (hosts{vm, slow}) { // or they respond with ARP and ICMP errors
		s.RunIP(h, "addr", "flush", "dev", "eth0")
	}
	s.expectDrops("port", slow.MAC, dropCounts{"bandwidthIngress": lost(vm, slow)})
	s.UpdatePort(slow, object{"bandwidth": object{egressKbps: slowKbps}})
	s.expectMeters(slowKbps)
	s.expectDrops("port", slow.MAC, dropCounts{"bandwidthEgress": lost(slow, vm)})

	s.expectDrops("port", twin.MAC, nil)
	s.expectDrops("router", blue.Name, nil)
}

// describedRules compares the rules that a port's description finds by index with those that a full scan finds.
func describedRules(s *site) {
	mac := s.Markers[0].From.MAC.String()
	s.Settle()
	var all api.FlowsReport
	var story api.Story
	s.NoError(s.Read(s.Ctx, "/kvnet/v1/flows", &all))
	s.NoError(s.Read(s.Ctx, "/kvnet/v1/describe/port/"+mac, &story))
	want := slices.DeleteFunc(all.Flows, func(f api.FlowView) bool { return !strings.Contains(f.Owner, mac) })
	if len(want) == 0 || !slices.Equal(story.Flows, want) {
		s.T.Errorf("the description has the rules\n%v\nwant\n%v", story.Flows, want)
	}
}

func countedWithoutGateway(s *site) {
	t := s.AddTenant("red", vxlan)
	vm := s.addQuietVM("vm", t.First, w1, 11)
	s.Settle()
	s.Send(http.MethodDelete, server.NodePath+"/"+gw1, nil)
	s.Eventually("the worker counts", func() error {
		s.NoError(vm.UDPTo(endpoint{MAC: t.MAC, IP: s.Upstream.Addr})(nil))
		for _, x := range []api.Traffic{s.traffic("port", vm.MAC), s.traffic("router", t.Name)} {
			if !slices.ContainsFunc(x.Drops, func(d api.Drops) bool { return d.Reason == "noRoute" && d.Packets > 0 }) {
				return fmt.Errorf("the %s has the drops %v", x.Kind, x.Drops)
			}
		}
		return nil
	})
}

func countersPerRouter(s *site) {
	blue, red := s.AddTenant("blue", vxlan), s.AddTenant("red", vxlan)
	vm, scanner := s.addQuietVM("vm", blue.First, w1, 11), s.addQuietVM("scanner", red.First, w1, 11, testsite.Allowed("0.0.0.0/0"))
	s.UpdateRouter(red, object{"enableSnat": false})
	s.Settle()
	source, limit := netip.MustParseAddr("100.64.0.0"), uint64(flow.CountByIPv4Source.Limit())
	s.Eventually("the scanner's router has all its counters", func() error {
		for range 100 {
			source = source.Next()
			s.NoError(scanner.UDPAs(endpoint{MAC: scanner.MAC, IP: source}, endpoint{MAC: red.MAC, IP: s.Upstream.Addr})(nil))
		}
		if drops := s.traffic("router", red.Name).Drops[0]; drops.Packets != limit {
			return fmt.Errorf("it has %v, want %d", drops, limit)
		}
		return nil
	})
	s.expectDropsCounted(vm.UDPTo(endpoint{MAC: blue.MAC, IP: blue.Second.Address(99)}), vm, dropCounts{}, "noRoute")
}
