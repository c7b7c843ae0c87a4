package tenants

import (
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/server"
)

const (
	// slowKbps passes little more than its burst, however long a test takes. No test reaches fastKbps.
	slowKbps, fastKbps = 1, 1_000_000
	slowBurstBytes     = 75_000

	ingressKbps, egressKbps = "ingressKbps", "egressKbps"
)

// TestBandwidth runs each case with each of its layouts, on a dedicated gateway and on a combined node. The short
// suite runs the first layout of the cases that are marked short.
func TestBandwidth(t *testing.T) {
	t.Parallel()
	const short, long = true, false
	for name, nodes := range map[string]lab.BareConfig{"dedicated gateway": {Gateways: 1, Workers: 2}, "combined node": {Workers: 2, Combined: 1}} {
		t.Run(name, func(t *testing.T) {
			harness.LongUnless(t, nodes.Combined > 0)
			s := newSiteOf(t, nodes)
			for _, c := range []struct {
				name    string
				test    func(*site, layout)
				short   bool
				layouts []layout
			}{
				{"a port is limited in each direction", portLimits, short, []layout{vxlanOnBrInt, vxlan, vlan}},
				{"a network's default limits each port apart", defaultLimits, long, []layout{vxlan, flat}},
				{"refused and flooded frames use up no limit", uncountedFrames, long, []layout{vxlanOnBrInt, vlan}},
				{"an unbound port is limited", func(s *site, l layout) { portLimitsOf(s, l, unbound) }, long, []layout{vlan}},
				{"a router's external traffic is limited", routerLimits, short, []layout{vxlanOnBrInt, vlan}},
				{"limits add no recirculation", limitsAndRecirculations, long, []layout{vxlanOnBrInt, vlan}},
				{"a limit follows a migrating VM", migratingLimits, long, []layout{vxlan, vxlanOnBrInt}},
				{"limits survive a restart of the switch", limitsAfterRestart, long, []layout{vxlan}},
			} {
				s.run(c.name, c.short, func(s *site) {
					for i, l := range c.layouts {
						s.run(l.String(), i == 0, func(s *site) { c.test(s, l) })
					}
				})
			}
		})
	}
}

func TestBandwidthOnALearningBridge(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	portLimits(newSite(t, "--guard=false"), vlan)
}

// TestBandwidthOverIPv6 also shows that both families share each limit.
func TestBandwidthOverIPv6(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSiteOf(t, lab.BareConfig{Gateways: 1, Workers: 2}).overIPv6()
	for _, l := range []layout{vxlan, vlan} {
		s.run(l.String(), true, func(s *site) {
			red := s.addTenant("red", l)
			vm, near, far := s.addVM("vm", red.first, w1, 11), s.addVM("near", red.first, w1, 12), s.addVM("far", red.second, w2, 13)
			s.routeExternal6(red)
			s.settle()
			routed := s.stream("to another network", vm, endpoint{red.mac, far.ip}, far)
			external := s.stream("to the internet", vm, endpoint{red.mac, internetIP6}, s.ext)
			snat := s.stream("through SNAT", vm.v4, endpoint{red.mac, internetIP}, s.ext.v4)
			s.checkDirections(func(b object) { s.updatePort(vm, object{"bandwidth": b}) },
				[]stream{s.stream("from a neighbour", near, vm.endpoint(), vm), s.replies(routed), s.replies(external), s.replies(snat)},
				[]stream{s.stream("to a neighbour", vm, near.endpoint(), near), routed, external, snat})
			s.checkDirections(func(b object) { s.updateRouter(red, object{"bandwidth": b}) },
				[]stream{s.replies(external), s.replies(snat)}, []stream{external, snat}, routed)
		})
	}
}

// stream is a way to send datagrams to a host.
type stream struct {
	name string
	to   *host
	// open returns a datagram that may be sent now.
	open func() datagram
}

func (s *site) stream(name string, from *host, via endpoint, to *host) stream {
	return stream{name, to, func() datagram { return s.newDatagram(from, via) }}
}

// replies is the stream of responses to a connection that a host opens.
func (s *site) replies(requests stream) stream {
	return stream{"replies " + requests.name, requests.open().from, func() datagram {
		request, server := s.expectArrival(requests.name, requests.open(), requests.to), *requests.to
		server.ip, _ = netip.AddrFromSlice(request.ip.DstIP) // the upstream router stands for the internet too
		return request.response(&server)
	}}
}

// transfer sends datagrams until there have been more bytes than enough returns, and counts the bytes.
func (s *site) transfer(x stream, enough func() int) (sent, arrived int) {
	s.t.Helper()
	const length, batch = 1300, 30 // a batch fits into the receive buffers of the switches
	d, token := x.open(), s.newToken()
	d.length = length
	for sent <= enough() {
		for range batch {
			s.must(d.send(token))
		}
		sent += batch * length
		s.sendMarkers()
	}
	return sent, len(x.to.received(token)) * length
}

// expectUnlimited checks that each stream carries more than slowKbps would pass, without a loss.
func (s *site) expectUnlimited(when string, streams ...stream) {
	s.t.Helper()
	for _, x := range streams {
		s.expectArrival(when+", "+x.name, x.open(), x.to)
		if sent, arrived := s.transfer(x, func() int { return slowBurstBytes * 3 / 2 }); arrived != sent {
			s.t.Errorf("%s, %s: %d of %d bytes arrived, want all", when, x.name, arrived, sent)
		}
	}
}

// expectSlow checks that the streams together get the burst of slowKbps, and no more than that limit allows. The
// limit must be unused.
func (s *site) expectSlow(when string, streams ...stream) {
	s.t.Helper()
	start, total := time.Now(), 0
	allowed := func() int { return slowBurstBytes + int(time.Since(start).Seconds()+1)*slowKbps*1000/8 }
	for _, x := range streams {
		sent, arrived := s.transfer(x, func() int { return allowed() * 3 / 2 })
		if total += arrived; total > allowed() {
			s.t.Errorf("%s, %s: %d of %d bytes arrived, %d of all streams; want at most %d", when, x.name, arrived, sent, total, allowed())
			return
		}
	}
	if total < slowBurstBytes/2 {
		s.t.Errorf("%s: %d bytes arrived, want most of the burst of %d", when, total, slowBurstBytes)
	}
}

var bandwidthMeter = regexp.MustCompile(`kbps burst stats bands=\s+type=drop rate=(\d+)`)

// expectMeters waits until the bandwidth meters of all switches have exactly these rates, and all rules are in force.
func (s *site) expectMeters(want ...int) {
	s.t.Helper()
	slices.Sort(want)
	s.eventually("the bandwidth meters", func() error {
		var rates []int
		for _, node := range s.Nodes() {
			bridges, err := s.Node(node).Bridges(s.ctx)
			if err != nil {
				return err
			}
			for _, bridge := range bridges {
				text, err := s.Node(node).Ofctl(s.ctx, nil, "dump-meters", bridge)
				if err != nil {
					return err
				}
				for _, m := range bandwidthMeter.FindAllStringSubmatch(text, -1) {
					rate, _ := strconv.Atoi(m[1])
					rates = append(rates, rate)
				}
			}
		}
		if slices.Sort(rates); !slices.Equal(rates, want) {
			return fmt.Errorf("their rates are %v, want %v", rates, want)
		}
		return nil
	})
	s.settle()
}

func limited(bandwidth object) vmOption { return func(v *vmSpec) { v.port["bandwidth"] = bandwidth } }

// checkDirections limits each direction in turn. The other one, and the unaffected streams, must lose nothing.
func (s *site) checkDirections(set func(bandwidth object), in, out []stream, unaffected ...stream) {
	s.t.Helper()
	set(object{ingressKbps: fastKbps, egressKbps: fastKbps})
	s.expectMeters(fastKbps, fastKbps)
	s.expectUnlimited("below the limits", slices.Concat(in, out)...)

	set(object{ingressKbps: slowKbps})
	s.expectMeters(slowKbps)
	s.expectSlow("with an ingress limit", in...)
	s.expectUnlimited("with an ingress limit", slices.Concat(out[:1], unaffected)...)

	set(object{egressKbps: slowKbps})
	s.expectMeters(slowKbps)
	s.expectSlow("with an egress limit", out...)
	s.expectUnlimited("with an egress limit", slices.Concat(in[:1], unaffected)...)

	set(object{})
	s.expectMeters()
	s.expectUnlimited("without limits", in[0], out[0])
}

func portLimits(s *site, l layout) { portLimitsOf(s, l) }

func portLimitsOf(s *site, l layout, options ...vmOption) {
	red, blue := s.addTenant("red", l), s.addTenant("blue", l)
	vm, near, far := s.addVM("vm", red.first, w1, 11, options...), s.addVM("near", red.first, w1, 12), s.addVM("far", red.second, w2, 13)
	twin, peer := s.addVM("twin", blue.first, w1, 11), s.addVM("peer", blue.first, w1, 12)
	out := []stream{
		s.stream("to a neighbour", vm, near.endpoint(), near),
		s.stream("to another network", vm, endpoint{red.mac, far.ip}, far),
		s.stream("as broadcast", vm, broadcast, near),
	}
	in := []stream{
		s.stream("from a neighbour", near, vm.endpoint(), vm),
		s.stream("from another network", far, endpoint{red.mac, vm.ip}, vm),
		s.replies(s.stream("through SNAT", vm, endpoint{red.mac, internetIP}, s.ext)),
	}
	s.checkDirections(func(b object) { s.updatePort(vm, object{"bandwidth": b}) }, in, out,
		s.stream("from another tenant's VM with that address", twin, peer.endpoint(), peer), s.stream("to that VM", peer, twin.endpoint(), twin))
}

func defaultLimits(s *site, l layout) {
	n := s.addNetwork("red", l, firstSubnet, object{"bandwidth": object{egressKbps: slowKbps}})
	a, b := s.addVM("a", n, w1, 11), s.addVM("b", n, w1, 12)
	exempt, faster := s.addVM("exempt", n, w1, 13, limited(object{egressKbps: 0})), s.addVM("faster", n, w2, 14, limited(object{egressKbps: fastKbps}))
	s.expectMeters(slowKbps, slowKbps, fastKbps)
	s.expectSlow("by default", s.stream("from the first port", a, exempt.endpoint(), exempt))
	second := s.stream("from the second port", b, exempt.endpoint(), exempt)
	s.expectSlow("by default", second)
	s.expectUnlimited("with its own value", s.stream("of no limit", exempt, a.endpoint(), a), s.stream("of a higher one", faster, a.endpoint(), a))

	s.deleteVM(a)
	s.expectMeters(slowKbps, fastKbps)
	body := maps.Clone(n.body)
	body["bandwidth"] = object{}
	s.write(http.MethodPut, server.ObjectPath("network", n.id), body)
	s.expectMeters(fastKbps)
	s.expectUnlimited("without the default", second)
}

func uncountedFrames(s *site, l layout) {
	n := s.addNetwork("red", l, firstSubnet)
	friend, stranger := s.addVM("friend", n, w2, 11), s.addVM("other", n, w2, 12)
	group := s.addGroup(s.newName("friends"), object{"direction": "ingress", "remoteIpPrefix": friend.ip.String() + "/32"})
	vm := s.addVM("vm", n, w1, 13, inGroups(group), limited(object{ingressKbps: slowKbps}))
	next := s.addVM("next", n, w1, 14) // follows vm in the flood list
	s.expectMeters(slowKbps)
	if _, arrived := s.transfer(s.stream("refused", stranger, vm.endpoint(), vm), func() int { return 2 * slowBurstBytes }); arrived > 0 {
		s.t.Errorf("%d bytes passed the security group", arrived)
	}
	s.expectUnlimited("before the limit is reached", s.stream("broadcast", friend, broadcast, vm))
	s.expectSlow("after refused and flooded frames", s.stream("unicast", friend, vm.endpoint(), vm))
	s.expectUnlimited("at the limit", s.stream("broadcast to the next port", friend, broadcast, next))
}

// limitRouter sets the bandwidth of a tenant's router.
func (s *site) limitRouter(t *tenant, bandwidth object) {
	s.t.Helper()
	body := testbed.RouterBody(t.name, t.mac.String(), "external", t.snat.String(), t.first.id, t.second.id)
	body["bandwidth"] = bandwidth
	s.write(http.MethodPut, server.ObjectPath("router", t.name), body)
}

func routerLimits(s *site, l layout) {
	red, blue := s.publish(s.addTenant("red", l)), s.publish(s.addTenant("blue", l))
	member := s.addVM("member", red.second, w2, 21)
	floatingVIP, _ := s.addFloatingIP("fip", red.router, "", s.balancerOf(red.second, member))
	s.settle()
	toInternet := func(name string, t publicTenant, vm *host) stream {
		return s.stream(name, vm, endpoint{t.mac, internetIP}, s.ext)
	}
	snat, floating := toInternet("through SNAT", red, red.private), toInternet("through a floating IP", red, red.public)
	gateway := s.expectArrival("through SNAT", snat.open(), s.ext).ethernet.SrcMAC
	balanced := s.stream("to a load balancer", s.ext, endpoint{gateway, floatingVIP}, member)
	out := []stream{snat, floating, s.replies(balanced), s.stream("to another router", red.private, endpoint{red.mac, blue.floating}, blue.public)}
	in := []stream{
		s.stream("to a floating IP", s.ext, endpoint{gateway, red.floating}, red.public), s.replies(snat), balanced,
		s.stream("from another router", blue.private, endpoint{blue.mac, red.floating}, red.public),
	}
	s.checkDirections(func(b object) { s.limitRouter(red.tenant, b) }, in, out,
		s.stream("between its own networks", red.private, endpoint{red.mac, member.ip}, member),
		toInternet("from another tenant", blue, blue.private), s.stream("to another tenant", s.ext, endpoint{gateway, blue.floating}, blue.public))
}

// limitsAndRecirculations takes paths that together pass every rule that applies a limit.
func limitsAndRecirculations(s *site, l layout) {
	red, blue, machine := s.publish(s.addTenant("red", l)), s.publish(s.addTenant("blue", l)), s.addExternalMachine()
	harness.ServeUDP(s.t, blue.public.NS, netip.AddrPortFrom(blue.public.ip, udpPort))
	longest := func() (byPathAndNode []int) {
		for _, from := range (hosts{red.private, machine}) {
			s.expectConnection(machine, blue.floating, blue.public, machine.ip) // so that the gateway knows the machine's MAC
			s.takeMegaflows()
			most := make([]int, len(s.Nodes()))
			for _, counts := range s.countRecirculations("from "+from.name, &pathTrial{from: from, to: pathDestination{address: blue.floating}}) {
				for node, n := range counts {
					most[node] = max(most[node], n)
				}
			}
			byPathAndNode = append(byPathAndNode, most...)
		}
		return byPathAndNode
	}
	s.settle()
	without := longest()
	fast := object{ingressKbps: fastKbps, egressKbps: fastKbps}
	s.limitRouter(red.tenant, fast)
	s.limitRouter(blue.tenant, fast)
	s.updatePort(red.private, object{"bandwidth": fast})
	s.updatePort(blue.public, object{"bandwidth": fast})
	s.expectMeters(slices.Repeat([]int{fastKbps}, 8)...)
	if with := longest(); !slices.Equal(with, without) || slices.Max(with) == 0 {
		s.t.Errorf("recirculations for each path and node: %v with limits, %v without", with, without)
	}
}

func migratingLimits(s *site, l layout) {
	n := s.addNetwork("red", l, firstSubnet)
	vm, peer := s.addMobile(n, w1, 11), s.addVM("peer", n, w1, 12)
	vm.port = portBody(vm.name, n, vm.mac, vm.ip)
	s.updatePort(vm.host, object{"bandwidth": object{ingressKbps: slowKbps, egressKbps: slowKbps}})
	check := func(when string) {
		s.expectMeters(slowKbps, slowKbps)
		s.expectSlow(when, s.stream("to the VM", peer, vm.endpoint(), vm.host))
		s.expectSlow(when, s.stream("from the VM", vm.host, peer.endpoint(), peer))
	}
	check("before the migration")
	s.migrate(vm, w2)
	check("after the migration")
}

func limitsAfterRestart(s *site, l layout) {
	red := s.addTenant("red", l)
	vm, peer := s.addVM("vm", red.first, w1, 11, limited(object{ingressKbps: slowKbps})), s.addVM("peer", red.first, w2, 12)
	s.limitRouter(red, object{egressKbps: slowKbps})
	s.expectMeters(slowKbps, slowKbps)
	for _, node := range slices.Compact([]string{s.gatewayOf(red.router), w1}) {
		s.must(s.Node(node).KillSwitch())
		s.must(s.Node(node).StartSwitch(s.ctx))
		s.must(s.Node(node).RevalidateOften(s.ctx))
	}
	s.expectMeters(slowKbps, slowKbps)
	s.expectSlow("after the restart", s.stream("to the port", peer, vm.endpoint(), vm))
	s.expectSlow("after the restart", s.stream("from the router", peer, endpoint{red.mac, internetIP}, s.ext))
}
