package tenants

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"syscall"

	"kvnet/integration/internal/workload"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// mobileVM is a VM that can migrate.
type mobileVM struct {
	*host
	mobile  *lab.Mobile
	network *network
}

// addMobile takes the options that change a port.
func (s *site) addMobile(n *network, worker string, last int, options ...vmOption) *mobileVM {
	s.t.Helper()
	name, mac, ip := s.newName("mobile"), s.newMAC(), n.address4(last)
	mobile, err := s.AddMobile(s.ctx, lab.HostConfig{Name: name, MAC: mac.String(), Address: ip.String() + "/24", Gateway: n.address4(1).String()})
	s.must(err)
	s.must(mobile.IP(s.ctx, "link", "set", "eth0", "mtu", "1400"))
	vm := &mobileVM{s.newHost(&lab.Host{NS: mobile.NS, Name: name}, mac.String(), ip.String()), mobile, n}
	if n.ipv6 {
		vm.host = s.withIPv6(vm.host, n.address(1))
	}
	s.plugMobile(vm, worker)
	spec := vmSpec{port: portBody(name, n, mac, ip)}
	for _, option := range options {
		option(&spec)
	}
	s.create("port", mac.String(), spec.port)
	s.must(mobile.Run(s.ctx, s.Node(worker)))
	vm.worker = worker
	s.t.Cleanup(func() { s.must(mobile.Unplug(s.ctx, s.Node(vm.worker))) })
	return vm
}

func (s *site) plugMobile(vm *mobileVM, worker string) {
	s.t.Helper()
	s.WaitBridge(s.ctx, worker, vm.network.bridge, true)
	tap, err := vm.mobile.Plug(s.ctx, s.Node(worker), vm.network.bridge)
	s.must(err)
	if vm.network.tag != 0 {
		s.must(s.Node(worker).Vsctl(s.ctx, "set", "port", tap, fmt.Sprintf("tag=%d", vm.network.tag)))
	}
}

// migrate moves a VM to a worker, and removes its interface from the former one.
func (s *site) migrate(vm *mobileVM, worker string) {
	s.t.Helper()
	s.beginMigration(vm, worker)
	s.finishMigration(vm, worker)
}

// beginMigration gives a VM an interface on another worker, where it does not run yet.
func (s *site) beginMigration(vm *mobileVM, worker string) {
	s.t.Helper()
	s.plugMobile(vm, worker)
	s.settle()
}

func (s *site) finishMigration(vm *mobileVM, worker string) {
	s.t.Helper()
	s.must(vm.mobile.Run(s.ctx, s.Node(worker)))
	s.sendMarkers()
	s.must(vm.mobile.Unplug(s.ctx, s.Node(vm.worker)))
	vm.worker = worker
	s.settle()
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
	s.t.Helper()
	var paths []workload.Path
	for _, client := range clients {
		paths = append(paths, workload.Path{
			Name: client.name + " to " + server.name, Client: client.NS, To: to, Servers: []*netns.NS{server.NS}, TargetPort: workloadPort,
			Kinds: []workload.Kind{workload.ClientFirst, workload.ServerFirst},
		})
	}
	for round := range 2 {
		traffic, err := workload.Start(s.ctx, workload.Config{}, paths...)
		s.must(err)
		s.t.Cleanup(traffic.Stop)
		s.sendMarkers()
		event()
		if err := traffic.Check(workload.Allowance{Gap: timeout}).Err(); err != nil {
			s.t.Errorf("after event %d: %v", round+1, err)
		}
		traffic.Stop()
	}
}

func otherWorker(vm *mobileVM) string {
	if vm.worker == w1 {
		return w2
	}
	return w1
}

func balancedMemberMigrates(s *site, b *balancer) {
	member := s.addMobile(b.members, w1, 21)
	clients := hosts{s.addVM("client", b.clients, w1, 11), s.addVM("client", b.clients, w2, 12)}
	b.withWorkloadRule()
	s.setMembers(b, member.host)
	s.expectSurvival(clients, b.at(balancedWorkloadPort), member.host, func() { s.migrate(member, otherWorker(member)) })
}

func directMemberMigrates(s *site, b *balancer) {
	member := s.addMobile(b.members, w1, 21)
	clients := hosts{s.addVM("client", b.clients, w1, 11), s.addVM("client", b.clients, w2, 12)}
	b.withWorkloadRule()
	s.setMembers(b, member.host)
	s.expectSurvival(clients, netip.AddrPortFrom(member.ip, workloadPort), member.host, func() { s.migrate(member, otherWorker(member)) })
}

// resetsReachMember checks that the member's worker drops only the resets that a second copy causes.
func resetsReachMember(s *site, b *balancer) {
	member, client, remote := s.addMember(b, w2, 21), s.addVM("client", b.clients, w1, 11), s.addExternalMachine()
	empty := b.members.address(201)
	name := s.newName("empty")
	body := object{"name": name, "networkId": b.members.id, "rules": b.body["rules"]}
	maps.Copy(body, b.members.vipFields(201))
	s.create("loadbalancer", name, body)
	b.body["rules"] = []object{{"protocol": "TCP", "portRangeMin": 1, "portRangeMax": 65535}}
	public := s.publishBalancer(b, remote)
	s.setMembers(b, member)

	for i, to := range []netip.Addr{b.vip, member.ip, public} {
		from := hosts{client, client, remote}[i]
		s.must(s.hold(from, 0, netip.AddrPortFrom(to, tcpPort)).Reset())
		s.eventually(fmt.Sprintf("the reset for %s closes the member's socket", to), func() error {
			if open := s.output(member, "ss", "-Htn", "state", "established"); open != "" {
				return errors.New(open)
			}
			return nil
		})
	}
	// All ports of the member are served, so these refusals arrive at one.
	for _, to := range []netip.AddrPort{netip.AddrPortFrom(client.ip, 1), netip.AddrPortFrom(remote.ip, 1), netip.AddrPortFrom(empty, tcpPort)} {
		if _, err := probe.OpenTCP(s.within(timeout), member.NS, to); !errors.Is(err, syscall.ECONNREFUSED) {
			s.t.Errorf("from the member to %s: %v, want a refusal", to, err)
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
