package tenants

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"syscall"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/internal/workload"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// mobileVM is a VM that can migrate.
type mobileVM struct {
	*host
	mobile  *lab.Mobile
	network *testsite.Network
}

// addMobile takes the options that change a port.
func (s *site) addMobile(n *testsite.Network, worker string, last int, options ...testsite.VMOption) *mobileVM {
	s.T.Helper()
	name, mac, ip := s.NewName("mobile"), s.NewMAC(), n.Address4(last)
	mobile, err := s.AddMobile(s.Ctx, lab.HostConfig{Name: name, MAC: mac.String(), Address: ip.String() + "/24", Gateway: n.Address4(1).String()})
	s.NoError(err)
	s.NoError(mobile.IP(s.Ctx, "link", "set", "eth0", "mtu", "1400"))
	vm := &mobileVM{s.NewHost(&lab.Host{NS: mobile.NS, Name: name}, mac.String(), ip.String()), mobile, n}
	if n.IPv6 {
		vm.host = s.WithIPv6(vm.host, n.Address(1))
	}
	s.plugMobile(vm, worker)
	spec := testsite.VMSpec{Port: testsite.PortBody(name, n, mac, ip)}
	for _, option := range options {
		option(&spec)
	}
	s.Add("port", mac.String(), spec.Port)
	s.NoError(mobile.Run(s.Ctx, s.Node(worker)))
	vm.Worker = worker
	s.T.Cleanup(func() { s.NoError(mobile.Unplug(s.Ctx, s.Node(vm.Worker))) })
	return vm
}

func (s *site) plugMobile(vm *mobileVM, worker string) {
	s.T.Helper()
	s.WaitBridge(s.Ctx, worker, vm.network.Bridge, true)
	tap, err := vm.mobile.Plug(s.Ctx, s.Node(worker), vm.network.Bridge)
	s.NoError(err)
	if vm.network.Tag != 0 {
		s.NoError(s.Node(worker).Vsctl(s.Ctx, "set", "port", tap, fmt.Sprintf("tag=%d", vm.network.Tag)))
	}
}

// migrate moves a VM to a worker, and removes its interface from the former one.
func (s *site) migrate(vm *mobileVM, worker string) {
	s.T.Helper()
	s.beginMigration(vm, worker)
	s.finishMigration(vm, worker)
}

// beginMigration gives a VM an interface on another worker, where it does not run yet.
func (s *site) beginMigration(vm *mobileVM, worker string) {
	s.T.Helper()
	s.plugMobile(vm, worker)
	s.Settle()
}

func (s *site) finishMigration(vm *mobileVM, worker string) {
	s.T.Helper()
	s.NoError(vm.mobile.Run(s.Ctx, s.Node(worker)))
	s.SendMarkers()
	s.NoError(vm.mobile.Unplug(s.Ctx, s.Node(vm.Worker)))
	vm.Worker = worker
	s.Settle()
}

// The servers of a workload listen at workloadPort, to which workloadRule forwards balancedWorkloadPort.
const (
	workloadPort         = 7000
	balancedWorkloadPort = 7001
)

func workloadRule() object {
	return object{"protocol": "TCP", "portRangeMin": balancedWorkloadPort, "portRangeMax": balancedWorkloadPort, "targetPort": workloadPort}
}

func (b *balancer) withWorkloadRule() {
	rules, _ := b.body["rules"].([]object)
	b.body["rules"] = append(rules, workloadRule())
}

// expectSurvival has a workload of idle connections outlive an event. It does so twice, for both directions of a move.
func (s *site) expectSurvival(clients hosts, to netip.AddrPort, server *host, event func()) {
	s.T.Helper()
	var paths []workload.Path
	for _, client := range clients {
		paths = append(paths, workload.Path{
			Name: client.Name + " to " + server.Name, Client: client.NS, To: to, Servers: []*netns.NS{server.NS}, TargetPort: workloadPort,
			Kinds: []workload.Kind{workload.ClientFirst, workload.ServerFirst},
		})
	}
	for round := range 2 {
		traffic, err := workload.Start(s.Ctx, workload.Config{}, paths...)
		s.NoError(err)
		s.T.Cleanup(traffic.Stop)
		s.SendMarkers()
		event()
		if err := traffic.Check(workload.Allowance{Gap: timeout}).Err(); err != nil {
			s.T.Errorf("after event %d: %v", round+1, err)
		}
		traffic.Stop()
	}
}

func otherWorker(vm *mobileVM) string {
	if vm.Worker == w1 {
		return w2
	}
	return w1
}

func balancedMemberMigrates(s *site, b *balancer) {
	member := s.addMobile(b.members, w1, 21)
	clients := hosts{s.AddVM("client", b.clients, w1, 11), s.AddVM("client", b.clients, w2, 12)}
	b.withWorkloadRule()
	s.setMembers(b, member.host)
	s.expectSurvival(clients, b.at(balancedWorkloadPort), member.host, func() { s.migrate(member, otherWorker(member)) })
}

func directMemberMigrates(s *site, b *balancer) {
	member := s.addMobile(b.members, w1, 21)
	clients := hosts{s.AddVM("client", b.clients, w1, 11), s.AddVM("client", b.clients, w2, 12)}
	b.withWorkloadRule()
	s.setMembers(b, member.host)
	s.expectSurvival(clients, netip.AddrPortFrom(member.Addr, workloadPort), member.host, func() { s.migrate(member, otherWorker(member)) })
}

// resetsReachMember checks that the member's worker drops only the resets that a second copy causes.
func resetsReachMember(s *site, b *balancer) {
	member, client, remote := s.addMember(b, w2, 21), s.AddVM("client", b.clients, w1, 11), s.addExternalMachine()
	empty := b.members.Address(201)
	name := s.NewName("empty")
	body := object{"name": name, "networkId": b.members.ID, "rules": b.body["rules"]}
	maps.Copy(body, b.members.VIPFields(201))
	s.Add("loadbalancer", name, body)
	b.body["rules"] = []object{{"protocol": "TCP", "portRangeMin": 1, "portRangeMax": 65535}}
	public := s.publishBalancer(b, remote)
	s.setMembers(b, member)

	for i, to := range []netip.Addr{b.vip, member.Addr, public} {
		from := hosts{client, client, remote}[i]
		s.NoError(s.hold(from, 0, netip.AddrPortFrom(to, testsite.TCPPort)).Reset())
		s.Eventually(fmt.Sprintf("the reset for %s closes the member's socket", to), func() error {
			if open := s.Output(member, "ss", "-Htn", "state", "established"); open != "" {
				return errors.New(open)
			}
			return nil
		})
	}
	// All ports of the member are served, so these refusals arrive at one.
	for _, to := range []netip.AddrPort{netip.AddrPortFrom(client.Addr, 1), netip.AddrPortFrom(remote.Addr, 1), netip.AddrPortFrom(empty, testsite.TCPPort)} {
		if _, err := probe.OpenTCP(s.Within(timeout), member.NS, to); !errors.Is(err, syscall.ECONNREFUSED) {
			s.T.Errorf("from the member to %s: %v, want a refusal", to, err)
		}
	}
}

func balancedClientMigrates(s *site, b *balancer) {
	client, member, later := s.addMobile(b.clients, w1, 11), s.addMember(b, w1, 21), s.addMember(b, w2, 22)
	b.withWorkloadRule()
	s.setMembers(b, member)
	s.expectSurvival(hosts{client.host}, b.at(balancedWorkloadPort), member, func() {
		s.setMembers(b, later, member)
		s.migrate(client, otherWorker(client))
		s.setMembers(b, member)
	})
}
