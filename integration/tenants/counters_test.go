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
	for i, l := range []layout{vxlanOnBrInt, vlan} {
		s.run(l.String(), i == 0, func(s *site) {
			s.run("traffic", true, func(s *site) { countedTraffic(s, l) })
			s.run("drops", true, func(s *site) { countedDrops(s, l) })
		})
	}
}

func (s *site) traffic(kind string, key any) (t api.Traffic) {
	s.t.Helper()
	s.must(s.Read(s.ctx, fmt.Sprintf("/kvnet/v1/traffic/%s/%s", kind, key), &t))
	return t
}

// counters returns the counters of all objects, by names such as "r1 sent".
func (s *site) counters() map[string]api.TrafficCounter {
	s.t.Helper()
	all := map[string]api.TrafficCounter{}
	for _, kind := range api.TrafficKinds {
		var list api.TrafficList
		s.must(s.Read(s.ctx, "/kvnet/v1/traffic/"+string(kind), &list))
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
func (s *site) expectCounted(d datagram, to *host, names ...string) datagram {
	s.t.Helper()
	const packets, length, burst = 30, 1380, 30 * 1380 // each may cause an ICMPv6 error of 1280 bytes
	request := s.expectArrival(fmt.Sprint(names), d, to)
	before := s.counters()
	d.length = length
	for range packets {
		s.must(d.send(nil))
	}
	slices.Sort(names)
	s.eventually("the counters show a burst", func() error {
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
	s.addVM("twin", twin.clients, w1, 11)
	s.setMembers(twin, s.addVM("twin", twin.members, w2, 21))

	b := s.newBalancer("red", layoutPair{l, l})
	client, peer, member := s.addVM("client", b.clients, w1, 11), s.addVM("peer", b.members, w2, 12), s.addVM("member", b.members, w2, 21)
	s.setMembers(b, member)
	const sent, received, routed = " sent", " received", " routed"
	via := func(from *host, to netip.Addr) datagram { return s.newDatagram(from, endpoint{b.mac, to}) }
	s.expectCounted(via(client, peer.ip), peer, client.name+sent, b.name+routed, peer.name+received)

	lb := fmt.Sprint(b.body["name"])
	requests := func(more ...string) []string {
		return append(more, lb+received, lb+" to "+member.ip.String(), member.name+received)
	}
	replies := func(more ...string) []string {
		return append(more, lb+sent, lb+" from "+member.ip.String(), member.name+sent)
	}
	reply := s.expectCounted(via(client, b.vip), member, requests(client.name+sent)...)
	if l.isTunnel() { // the member's worker routes replies like any packet
		s.expectCounted(reply, client, replies(client.name+received, b.name+routed)...)
	} else {
		s.expectCounted(reply, client, replies(client.name+received)...)
	}

	if s.ipv6 {
		s.routeExternal6(b.tenant)
		s.settle()
	}
	inbound := s.expectCounted(via(client, s.ext.ip), s.ext, client.name+sent, b.name+sent)
	s.expectCounted(inbound, client, b.name+received, client.name+received)
	if s.ipv6 {
		return
	}

	ofVM, _ := s.addFloatingIP("fip", b.router, peer.name, peer.ip)
	ofVIP, _ := s.addFloatingIP("fip", b.router, "", b.vip)
	s.settle()
	reply = s.expectCounted(via(peer, s.ext.ip), s.ext, peer.name+sent, ofVM.String()+sent, b.name+sent)
	s.expectCounted(reply, peer, b.name+received, ofVM.String()+received, peer.name+received)
	reply = s.expectCounted(s.newDatagram(s.ext, endpoint{inbound.to.mac, ofVIP}), member, requests(b.name+received, ofVIP.String()+received)...)
	s.expectCounted(reply, s.ext, replies(ofVIP.String()+sent, b.name+sent)...)

	if l == vlan {
		loose := s.addVM("loose", b.clients, w1, 13, unbound)
		s.settle()
		reply = s.expectCounted(s.newDatagram(loose, client.endpoint()), client, loose.name+sent, client.name+received)
		s.expectCounted(reply, loose, client.name+sent, loose.name+received)
	}
}

type dropCounts = map[string]uint64

// expectDrops waits until an object has exactly these drops.
func (s *site) expectDrops(kind string, key any, want dropCounts) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("the drops of %s %s", kind, key), func() error {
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
func (s *site) addQuietVM(role string, n *network, worker string, last int, options ...vmOption) *host {
	s.t.Helper()
	var port object
	vm := s.addVM(role, n, worker, last, append(options, func(v *vmSpec) { port, v.port = v.port, nil })...)
	s.setIPv6Option(vm, "conf/eth0/disable_ipv6", "1")
	vm.port = port
	s.create("port", vm.mac.String(), port)
	return vm
}

// expectDropsCounted sends packets that are dropped, and checks that each adds one to a reason of a port. The first
// makes the switch learn the counter.
func (s *site) expectDropsCounted(send sender, vm *host, counts dropCounts, reason string) {
	s.t.Helper()
	for _, packets := range []uint64{1, 4} {
		for range packets {
			s.must(send(nil))
		}
		counts[reason] += packets
		s.expectDrops("port", vm.mac, counts)
	}
}

func countedDrops(s *site, l layout) {
	blue, red := s.addTenant("blue", l), s.addTenant("red", l)
	twin, vm := s.addQuietVM("twin", blue.first, w1, 11), s.addQuietVM("vm", red.first, w1, 11)
	closed := s.addQuietVM("closed", red.first, w1, 12, inGroups(s.addGroup(s.newName("none"))))
	slow := s.addQuietVM("slow", red.first, w1, 13, limited(object{ingressKbps: slowKbps}))
	s.updateRouter(red, object{"enableSnat": false})
	s.settle()

	ofVM, ofClosed := dropCounts{}, dropCounts{}
	s.must(vm.udpTo(endpoint{broadcastMAC, red.first.address(255)})(nil)) // the receivers of a flood count no drop
	s.expectDropsCounted(vm.udpAs(endpoint{vm.mac, slow.ip}, closed.endpoint()), vm, ofVM, "portSecurity")
	s.expectDropsCounted(vm.udpAs(twin.endpoint(), closed.endpoint()), vm, ofVM, "portSecurity")
	s.expectDropsCounted(vm.udpTo(closed.endpoint()), closed, ofClosed, "securityGroupIngress")
	s.expectDropsCounted(closed.udpTo(vm.endpoint()), closed, ofClosed, "securityGroupEgress")
	if vm.ip.Is4() {
		from, to := endpoint{vm.mac, netip.MustParseAddr("fe80::11")}, endpoint{closed.mac, netip.MustParseAddr("fe80::12")}
		s.expectDropsCounted(vm.udpAs(from, to), vm, ofVM, "otherProtocol")
	}
	s.expectDropsCounted(vm.udpTo(endpoint{red.mac, red.second.address(99)}), vm, ofVM, "noRoute")
	s.expectDropsCounted(vm.udpTo(endpoint{red.mac, s.ext.ip}), vm, ofVM, "noRoute")
	s.expectDrops("router", red.name, dropCounts{"noRoute": ofVM["noRoute"]})

	lost := func(from, to *host) uint64 {
		sent, arrived := s.transfer(s.stream("over the limit", from, to.endpoint(), to), func() int { return slowBurstBytes * 3 / 2 })
		return uint64(sent-arrived) / 1300
	}
	for _, h := range (hosts{vm, slow}) { // or they respond with ARP and ICMP errors
		s.ip(h, "addr", "flush", "dev", "eth0")
	}
	s.expectDrops("port", slow.mac, dropCounts{"bandwidthIngress": lost(vm, slow)})
	s.updatePort(slow, object{"bandwidth": object{egressKbps: slowKbps}})
	s.expectMeters(slowKbps)
	s.expectDrops("port", slow.mac, dropCounts{"bandwidthEgress": lost(slow, vm)})

	s.expectDrops("port", twin.mac, nil)
	s.expectDrops("router", blue.name, nil)
}

// describedRules compares the rules that a port's description finds by index with those that a full scan finds.
func describedRules(s *site) {
	mac := s.markers[0].from.mac.String()
	s.settle()
	var all api.FlowsReport
	var story api.Story
	s.must(s.Read(s.ctx, "/kvnet/v1/flows", &all))
	s.must(s.Read(s.ctx, "/kvnet/v1/describe/port/"+mac, &story))
	want := slices.DeleteFunc(all.Flows, func(f api.FlowView) bool { return !strings.Contains(f.Owner, mac) })
	if len(want) == 0 || !slices.Equal(story.Flows, want) {
		s.t.Errorf("the description has the rules\n%v\nwant\n%v", story.Flows, want)
	}
}

func countedWithoutGateway(s *site) {
	t := s.addTenant("red", vxlan)
	vm := s.addQuietVM("vm", t.first, w1, 11)
	s.settle()
	s.write(http.MethodDelete, server.NodePath+"/"+gw1, nil)
	s.eventually("the worker counts", func() error {
		s.must(vm.udpTo(endpoint{t.mac, s.ext.ip})(nil))
		for _, x := range []api.Traffic{s.traffic("port", vm.mac), s.traffic("router", t.name)} {
			if !slices.ContainsFunc(x.Drops, func(d api.Drops) bool { return d.Reason == "noRoute" && d.Packets > 0 }) {
				return fmt.Errorf("the %s has the drops %v", x.Kind, x.Drops)
			}
		}
		return nil
	})
}

func countersPerRouter(s *site) {
	blue, red := s.addTenant("blue", vxlan), s.addTenant("red", vxlan)
	vm, scanner := s.addQuietVM("vm", blue.first, w1, 11), s.addQuietVM("scanner", red.first, w1, 11, allowed("0.0.0.0/0"))
	s.updateRouter(red, object{"enableSnat": false})
	s.settle()
	source, limit := netip.MustParseAddr("100.64.0.0"), uint64(flow.CountByIPv4Source.Limit())
	s.eventually("the scanner's router has all its counters", func() error {
		for range 100 {
			source = source.Next()
			s.must(scanner.udpAs(endpoint{scanner.mac, source}, endpoint{red.mac, s.ext.ip})(nil))
		}
		if drops := s.traffic("router", red.name).Drops[0]; drops.Packets != limit {
			return fmt.Errorf("it has %v, want %d", drops, limit)
		}
		return nil
	})
	s.expectDropsCounted(vm.udpTo(endpoint{blue.mac, blue.second.address(99)}), vm, dropCounts{}, "noRoute")
}
