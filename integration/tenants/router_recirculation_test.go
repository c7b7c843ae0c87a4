package tenants

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

// maxRecirculations is what the userspace datapath allows a packet on one host before Open vSwitch 3.3.
const maxRecirculations = 6

// The load balancers of the test also serve 1,024 ports from servedPorts on.
const servedPorts = 20480

// pathSource is a client, and what the gateway does with its packets.
type pathSource struct {
	name string
	*host
	fromServedPort bool // of a load balancer that it is a member of
	floating       bool // it has a floating IP
	external       bool // it reaches only external addresses
	short          bool
}

// pathDestination is an address at which clients reach a host.
type pathDestination struct {
	name     string
	address  netip.Addr
	port     uint16 // for TCP and UDP; 0: tcpPort and udpPort, and it answers pings
	external bool
	short    bool
	// ownSNAT says that the address is that of the clients' router.
	ownSNAT bool
}

// placement names the workers of the clients and of the servers.
type placement struct{ clients, servers string }

// serverPlace is where a destination's VM is, as the clients see it.
type serverPlace struct {
	where   string
	tenant  *testsite.Tenant
	network *testsite.Network
	worker  string
}

// pathEnds builds the ends of all paths through a router. To cover a new feature, add its sources or
// destinations here. All VMs have security groups. Each destination is the only member of a load balancer,
// because its replies then take the longest path.
func (s *site) pathEnds(l layoutPair, on placement) ([]pathSource, []pathDestination) {
	red, blue := s.addMixedTenant("red", l), s.addMixedTenant("blue", l)
	rules := []object{
		{"protocol": "TCP", "portRangeMin": testsite.TCPPort, "portRangeMax": testsite.TCPPort},
		{"protocol": "TCP", "portRangeMin": servedPorts, "portRangeMax": servedPorts + 1023},
		{"protocol": "UDP", "portRangeMin": testsite.UDPPort, "portRangeMax": testsite.UDPPort},
		{"protocol": "ICMP"},
	}
	balance := func(t *testsite.Tenant, n *testsite.Network, last int, members ...*host) (vip, floating netip.Addr) {
		name, vip := s.NewName("lb"), n.Address(last)
		var addresses []netip.Addr
		for _, m := range members {
			addresses = append(addresses, m.Addr)
		}
		s.Add("loadbalancer", name, object{"name": name, "vip": vip, "networkId": n.ID, "members": addresses, "rules": rules})
		floating, _ = s.AddFloatingIP("fip", t.Router, "", vip)
		return vip, floating
	}

	plain, public := s.AddVM("plain", red.First, on.clients, 11), s.AddVM("public", red.First, on.clients, 12)
	member, publicMember := s.AddVM("member", red.First, on.clients, 13), s.AddVM("both", red.First, on.clients, 14)
	s.floatingIPOf(red, public)
	s.floatingIPOf(red, publicMember)
	balance(red, red.First, 200, member, publicMember)
	preserving, seesClients := s.NewName("lb"), s.AddVM("member", red.First, on.clients, 15)
	s.Add("loadbalancer", preserving, object{"name": preserving, "vip": red.First.Address(199), "networkId": red.First.ID,
		"members": []netip.Addr{seesClients.Addr}, "rules": rules, "preserveClientAddress": true})
	harness.ServeUDP(s.T, seesClients.NS, netip.AddrPortFrom(seesClients.Addr, testsite.UDPPort))
	sources := []pathSource{
		{name: "VM", host: plain},
		{name: "VM with a floating IP", host: public, floating: true},
		{name: "member", host: member, short: true},
		{name: "member, from a served port", host: member, fromServedPort: true, short: true},
		{name: "member with a floating IP", host: publicMember, floating: true, short: true},
		{name: "member with a floating IP, from a served port", host: publicMember, floating: true, fromServedPort: true},
		{name: "member that sees clients' addresses", host: seesClients, short: true},
		{name: "external host", host: s.addExternalMachine(), external: true},
	}

	internet := netip.MustParseAddr(lab.InternetIP)
	harness.ServeUDP(s.T, s.Upstream.NS, netip.AddrPortFrom(internet, testsite.UDPPort))
	destinations := []pathDestination{{name: "internet", address: internet, short: true}}
	if l.first.IsTunnel() {
		destinations = append(destinations, pathDestination{name: "VIP that preserves client addresses", address: red.First.Address(199), short: true})
	}
	for i, d := range slices.CompactFunc([]serverPlace{
		{"in the same network", red, red.First, on.servers},
		{"routed", red, red.Second, on.servers},
		{"routed, on the same worker", red, red.Second, on.clients},
		{"behind another router", blue, blue.First, on.servers},
	}, func(a, b serverPlace) bool { return a.network == b.network && a.worker == b.worker }) {
		vm := s.AddVM("server", d.network, d.worker, 21+i)
		harness.ServeUDP(s.T, vm.NS, netip.AddrPortFrom(vm.Addr, testsite.UDPPort))
		vip, floatingVIP := balance(d.tenant, d.network, 201+i, vm)
		if d.tenant == red {
			destinations = append(destinations,
				pathDestination{name: "VM " + d.where, address: vm.Addr, short: d.network == red.Second && d.worker == on.servers},
				pathDestination{name: "VIP " + d.where, address: vip, short: true})
		}
		destinations = append(destinations,
			pathDestination{name: "floating IP of a VM " + d.where, address: s.floatingIPOf(d.tenant, vm), external: true, short: d.tenant == blue},
			pathDestination{name: "floating IP of a VIP " + d.where, address: floatingVIP, external: true, short: d.tenant == blue})
		// So all SNAT paths are those of a router that forwards ports.
		forwarded := s.addForward(d.tenant, d.network, 211+i, netip.AddrPortFrom(d.tenant.SNAT, uint16(2221+i)), s.addServer(d.network, d.worker, 31+i)).at
		destinations = append(destinations,
			pathDestination{name: "forwarded port " + d.where, address: forwarded.Addr(), port: forwarded.Port(), external: true, ownSNAT: d.tenant == red, short: i == 0 || d.tenant == blue})
	}
	return sources, destinations
}

// pathTrial is the traffic from one source to one destination.
type pathTrial struct {
	from  *host
	ports [2]uint16 // of the client; 0: a new one
	to    pathDestination
	tcp   [2]*probe.Connection // one for each end to reset
	// serviceOf finds the server of a connection.
	serviceOf func(*probe.Connection) *probe.Service
	// fragmentsAreNew says that fragments get another source address than whole datagrams. Towards a forwarded port
	// of its own router, those of a VM with a floating IP come from that address.
	fragmentsAreNew bool
	// uncounted says that its packets only have to arrive.
	uncounted bool
}

func (t *pathTrial) at(port uint16) netip.AddrPort {
	return netip.AddrPortFrom(t.to.address, cmp.Or(t.to.port, port))
}

// open connects from each of the ports.
func (t *pathTrial) open(ctx context.Context, connect func(context.Context, *netns.NS, uint16, netip.AddrPort) (*probe.Connection, error)) (err error) {
	for i, port := range t.ports {
		if t.tcp[i], err = connect(ctx, t.from.NS, port, t.at(testsite.TCPPort)); err != nil {
			return err
		}
	}
	return nil
}

// pathSteps are the kinds of packets, in order. Each step includes the replies.
var pathSteps = []struct {
	name string
	send func(context.Context, *pathTrial) error
}{
	{"SYN", func(ctx context.Context, t *pathTrial) error { return t.open(ctx, probe.OpenTCPFrom) }},
	{"established", func(_ context.Context, t *pathTrial) error {
		return errors.Join(t.tcp[0].Echo("ping", timeout), t.tcp[1].Echo("ping", timeout))
	}},
	{"resets", func(ctx context.Context, t *pathTrial) error {
		return errors.Join(resetByClient(ctx, t.tcp[0], t.serviceOf(t.tcp[0])), resetByServer(ctx, t.tcp[1], t.serviceOf(t.tcp[1])))
	}},
	{"same ports", func(ctx context.Context, t *pathTrial) error { return t.open(ctx, reconnect) }},
	{"FIN", func(ctx context.Context, t *pathTrial) error {
		return errors.Join(t.tcp[0].Shutdown(ctx), t.tcp[1].Shutdown(ctx))
	}},
	{"UDP", func(ctx context.Context, t *pathTrial) error {
		return probe.AskUDP(ctx, t.from.NS, 0, t.at(testsite.UDPPort))
	}},
	{"fragments", func(ctx context.Context, t *pathTrial) error {
		lengths := []int{5, 2000} // in userspace, the first datagram to a load balancer must fit in one packet
		if ovs.InKernel() {
			lengths = lengths[1:]
		} else if t.fragmentsAreNew {
			return nil
		}
		return probe.AskUDPAtLength(ctx, t.from.NS, t.at(testsite.UDPPort), lengths...)
	}},
	{"ping", func(ctx context.Context, t *pathTrial) error {
		if t.to.port != 0 {
			return nil
		}
		return probe.Ping(ctx, t.from.NS, t.to.address)
	}},
}

// takeMegaflows returns what each node has cached since the last call.
func (s *site) takeMegaflows() map[string]ovs.Megaflows {
	s.T.Helper()
	ovs.WaitForUpcalls()
	all := map[string]ovs.Megaflows{}
	for _, node := range s.Nodes() {
		flows, err := s.Node(node).Megaflows(s.Ctx)
		s.NoError(err)
		if all[node] = flows; len(flows) > 0 {
			s.NoError(s.Node(node).PurgeMegaflows(s.Ctx))
		}
	}
	return all
}

func recirculationBudget(s *site, l layoutPair) {
	testenv.Prefer(s.T, testenv.HostSwitch) // only there are all paths counted
	s.checkRecirculations(l, placement{w1, w2})
}

// TestRouterRecirculationsOnCombinedNode checks paths on which one host runs the stages of a gateway and of a worker.
func TestRouterRecirculationsOnCombinedNode(t *testing.T) {
	t.Parallel()
	harness.LongUnless(t, ovs.InKernel())
	testenv.Prefer(t, testenv.HostSwitch)
	testenv.Repeat(t, testenv.KernelDatapath, testenv.Short)
	s := newSiteOf(t, lab.BareConfig{Workers: 2, Combined: 1})
	s.setIPv4Option(s.Upstream.NS, "ip_forward", "0")
	for i, c := range []struct {
		name string
		placement
		layouts []layoutPair
	}{
		{"clients and servers", placement{w1, w1}, recirculationLayouts},
		{"clients", placement{w1, w2}, recirculationLayouts[:1]},
		{"servers", placement{w2, w1}, recirculationLayouts[:1]},
	} {
		s.run(c.name+" on the router's node", i == 0, func(s *site) {
			for j, l := range c.layouts {
				s.run(l.String(), j == 0, func(s *site) { s.checkRecirculations(l, c.placement) })
			}
		})
	}
}

var recirculationLayouts = []layoutPair{{vxlanOnBrInt, vxlanOnBrInt}, {vxlan, vxlan}, {vlan, vlan}, {vxlanOnBrInt, vlan}}

// checkRecirculations sends each kind of packet from each source to each destination, and counts the
// recirculations in the flows that the datapaths have cached. With -v it prints the counts.
func (s *site) checkRecirculations(l layoutPair, on placement) {
	s.checkPaths(s.pathEnds(l, on))
}

func (s *site) checkPaths(sources []pathSource, destinations []pathDestination) {
	s.Settle()
	s.takeMegaflows()

	var report strings.Builder
	table := tabwriter.NewWriter(&report, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "from\tto")
	for _, step := range pathSteps {
		fmt.Fprint(table, "\t", step.name)
	}
	most, port := 0, uint16(servedPorts)
	for _, from := range sources {
		for _, to := range destinations {
			if from.external && !to.external || testing.Short() && (!from.short || !to.short) {
				continue
			}
			trial := &pathTrial{from: from.host, to: to, fragmentsAreNew: from.floating && to.ownSNAT}
			// The budget is the userspace datapath's, and counting takes most of the time in the kernel's machine.
			trial.uncounted = ovs.InKernel() && (!from.short || !to.short)
			if from.fromServedPort {
				trial.ports = [2]uint16{port, port + 1}
				port += 2
			}
			fmt.Fprintf(table, "\n%s\t%s", from.name, to.name)
			for _, cost := range s.countRecirculations(fmt.Sprintf("from %s to %s", from.name, to.name), trial) {
				fmt.Fprint(table, "\t", cost.recirculations)
				most = max(most, slices.Max(cost.recirculations))
			}
		}
	}
	s.NoError(table.Flush())
	s.T.Logf("recirculations on %v:\n%s", s.Nodes(), &report)
	if most < 3 { // a load balancer alone looks up, hashes and translates
		s.T.Errorf("no path has more than %d recirculations, so they are not counted", most)
	}
}

// stepCost has the counts on each node for one of pathSteps.
type stepCost struct{ recirculations, conntrackCalls []int }

// countRecirculations returns the cost of each of pathSteps, up to the first that fails.
func (s *site) countRecirculations(path string, trial *pathTrial) (all []stepCost) {
	s.T.Helper()
	trial.ports = cmp.Or(trial.ports, [2]uint16{s.newSourcePort(), s.newSourcePort()})
	trial.serviceOf = s.serviceOf
	if ovs.InKernel() && !testing.Short() && !trial.uncounted {
		s.takeMegaflows() // those of uncounted paths
	}
	for _, step := range pathSteps {
		ctx, cancel := context.WithTimeout(s.Ctx, timeout)
		err := step.send(ctx, trial)
		cancel()
		var flows map[string]ovs.Megaflows
		if trial.uncounted {
			ovs.WaitForUpcalls()
		} else {
			flows = s.takeMegaflows()
		}
		var cost stepCost
		for _, node := range s.Nodes() {
			n := flows[node].Recirculations()
			cost.recirculations = append(cost.recirculations, n)
			cost.conntrackCalls = append(cost.conntrackCalls, flows[node].ConntrackCalls())
			if n > maxRecirculations {
				s.T.Errorf("%s, %s: %d recirculations on %s, want at most %d:\n%s", path, step.name, n, node, maxRecirculations, flows[node])
			}
		}
		if all = append(all, cost); err != nil {
			s.T.Errorf("%s, %s: %v", path, step.name, err)
			break
		}
	}
	return all
}

// peeredCost compares the packets for a peer with those for another network of the sender's router, on each node.
func peeredCost(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	hub := s.addTenantIn("hub", layoutPair{l.second, l.first}, hubSubnets)
	client := s.AddVM("client", red.First, w1, 11, testsite.InGroups(testsite.EgressOnly))
	addServer := func(n *testsite.Network, worker string, last int) *host {
		vm := s.AddVM("server", n, worker, last, testsite.InGroups(testsite.IngressOnly))
		harness.ServeUDP(s.T, vm.NS, netip.AddrPortFrom(vm.Addr, testsite.UDPPort))
		return vm
	}
	routedFar := addServer(red.Second, w2, 21)
	member := addServer(hub.First, w2, 23)
	s.balancerOf(hub.First, member)
	routedMember := addServer(red.Second, w2, 23)
	s.balancerOf(red.Second, routedMember)
	comparisons := []struct {
		name           string
		routed, peered *host
	}{
		{"on another worker", routedFar, addServer(hub.First, w2, 21)},
		{"on the same worker", addServer(red.Second, w1, 22), addServer(hub.First, w1, 22)},
		{"a member", routedMember, member},
	}
	s.peer(red, hub)

	costTo := func(server *host) []stepCost {
		s.takeMegaflows()
		return s.countRecirculations("to "+server.Name, &pathTrial{from: client, to: pathDestination{address: server.Addr}})
	}
	for _, c := range comparisons {
		routed := costTo(c.routed)
		peered := costTo(c.peered)
		s.T.Logf("%s, recirculations and conntrack calls on %v: %v", c.name, s.Nodes(), peered)
		for i := range min(len(routed), len(peered)) {
			got, want := peered[i], routed[i]
			if !slices.Equal(got.recirculations, want.recirculations) || !slices.Equal(got.conntrackCalls, want.conntrackCalls) {
				s.T.Errorf("%s, %s: a peered packet costs %+v, and a routed one %+v", c.name, pathSteps[i].name, got, want)
			}
			if slices.Max(got.conntrackCalls) == 0 {
				s.T.Errorf("%s, %s: no conntrack call is counted", c.name, pathSteps[i].name)
			}
		}
	}
}
