package tenants

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/probe"
)

// failoverGoal is how soon after its announcement a virtual address must answer.
const failoverGoal = 3 * time.Second

// pair is two VMs on different workers that may use one virtual address, and its clients.
type pair struct {
	*site
	address   netip.Addr
	a, b      *host
	neighbour *host // in their network
	clients   []client
}

type client struct {
	path string
	*host
	target netip.Addr
}

func (s *site) addPair(l layout) *pair {
	s.t.Helper()
	red := s.addTenant("red", l)
	p := &pair{site: s, address: red.first.address(100)}
	virtual := allowed(p.address.String() + "/32")
	p.a, p.b = s.addVM("a", red.first, w1, 11, virtual), s.addVM("b", red.first, w2, 12, virtual)
	p.neighbour = s.addVM("peer", red.first, w1, 13)
	floating, warnings := s.addFloatingIP("fip", red.router, p.a.name, p.address)
	s.expectNoWarning("a floating IP for an allowed address", warnings)
	p.clients = []client{
		{"from the network on w1", p.neighbour, p.address},
		{"from the network on w2", s.addVM("peer", red.first, w2, 14), p.address},
		{"through the router", s.addVM("routed", red.second, w1, 21), p.address},
		{"through the floating IP", s.ext, floating},
	}
	s.settle()
	return p
}

func (p *pair) expectOwner(owner *host) {
	p.t.Helper()
	for _, c := range p.clients {
		p.expectConnection(c.host, c.target, owner, c.ip)
	}
}

// expectTakeover calls takeOver while no VM has the address, and measures how long after the owner's
// gratuitous ARP each client gets a response.
func (p *pair) expectTakeover(owner *host, takeOver func()) {
	p.t.Helper()
	sent := p.watch("the owner's interface", p.Node(owner.worker).NS, owner.Tap)
	takeOver()
	ctx := p.within(timeout)
	answered, errs := make([]time.Time, len(p.clients)), make([]error, len(p.clients))
	var group sync.WaitGroup
	for i, c := range p.clients {
		group.Go(func() {
			if err := probe.Ping(ctx, c.NS, c.target); err != nil {
				errs[i] = fmt.Errorf("%s: %w", c.path, err)
			}
			answered[i] = time.Now()
		})
	}
	group.Wait()
	p.must(errors.Join(errs...))
	announcements, err := sent.capture.Wait(ctx, 1, probe.IsARP(func(a probe.ARP) bool { return a.SenderIP == p.address && a.TargetIP == p.address }))
	p.must(err)
	for i, c := range p.clients {
		took := answered[i].Sub(announcements[0].Time).Round(time.Millisecond)
		p.t.Logf("%s answers %s %s after its gratuitous ARP", owner.name, c.path, took)
		if took > failoverGoal && !testing.Short() { // the short suite shares its CPUs
			p.t.Errorf("%s: %s, want at most %s", c.path, took, failoverGoal)
		}
	}
	p.expectOwner(owner)
}

func virtualAddress(s *site, l layout) {
	p := s.addPair(l)
	prefix := p.address.String() + "/32"
	for i, owner := range (hosts{p.b, p.a, p.b}) {
		p.expectTakeover(owner, func() {
			s.ip(owner, "addr", "add", prefix, "dev", "eth0")
			s.must(owner.gratuitousARP(p.address)(nil))
		})
		if i == 0 {
			s.expectDrop("gratuitous ARP of a VM that is not allowed the address", p.neighbour.gratuitousARP(p.address), p.a, p.b)
			s.settle()
			p.expectOwner(owner)
		}
		s.ip(owner, "addr", "del", prefix, "dev", "eth0")
	}
}

// startKeepalived runs VRRP over multicast, with two advertisements a second.
func (p *pair) startKeepalived(vm *host, priority int, options ...string) (kill func()) {
	p.t.Helper()
	config := p.writeFile(vm.name+".conf", fmt.Sprintf(`vrrp_instance tenant {
	version 3
	interface eth0
	virtual_router_id 51
	priority %d
	advert_int 0.5
	%s
	virtual_ipaddress {
		%s
	}
}
`, priority, strings.Join(options, "\n"), hostPrefix(p.address)))
	pid := filepath.Join(p.Lab.Dir, vm.name)
	return p.startDaemon(vm, "keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp", "--use-file", config,
		"--pid", pid+".pid", "--vrrp_pid", pid+"-vrrp.pid", "--checkers_pid", pid+"-checkers.pid", "--bfd_pid", pid+"-bfd.pid")
}

func keepalivedFailover(s *site, l layout) {
	p := s.addPair(l)
	master, backup := p.a, p.b
	killMaster := p.startKeepalived(master, 200)
	p.startKeepalived(backup, 100)

	// A backup that hears nothing takes over after less than four intervals.
	_, err := backup.capture.Wait(s.within(timeout), 4, func(packet gopacket.Packet) bool {
		ip, ok := packet.Layer(layers.LayerTypeIPv4).(*layers.IPv4)
		return ok && ip.Protocol == layers.IPProtocolVRRP && ip.DstIP.IsMulticast() && bytes.Equal(ip.SrcIP, master.ip.AsSlice())
	})
	if err != nil {
		s.t.Fatalf("the master's advertisements at the backup: %v", err)
	}
	s.eventually("one master", func() error {
		has := func(vm *host) bool { return strings.Contains(s.output(vm, "ip", "addr"), p.address.String()+"/") }
		if m, b := has(master), has(backup); !m || b {
			return fmt.Errorf("the master has the address: %t, the backup: %t", m, b)
		}
		return nil
	})
	s.settle()
	p.expectOwner(master)

	p.expectTakeover(backup, func() {
		killMaster()
		// As if the VM hung: its link stays up, so only the announcement tells of the change.
		s.ip(master, "addr", "flush", "dev", "eth0")
	})
}

func vmAsRouter(s *site, l layout) {
	n := s.addNetwork("red", l, firstSubnet)
	const prefix = "10.77.0.0/24"
	behind, forbidden := netip.MustParseAddr("10.77.0.5"), netip.MustParseAddr("10.78.0.5")
	vm := s.addVM("router", n, w2, 11, allowed(prefix))
	s.ip(vm, "addr", "add", behind.String()+"/32", "dev", "lo")
	clients := hosts{s.addVM("far", n, w1, 12), s.addVM("near", n, w2, 13)}
	s.settle()
	for _, c := range clients {
		s.ip(c, "route", "add", prefix, "via", vm.ip.String())
		s.expectConnection(c, behind, vm, c.ip)
		s.expectDelivery("from the allowed prefix", vm.udpAs(endpoint{vm.mac, behind}, c.endpoint()), hosts{c}, nil)
		s.expectDrop("from another prefix", vm.udpAs(endpoint{vm.mac, forbidden}, c.endpoint()), c)
	}
}

func reusedAddress(s *site, l layout) {
	red := s.addTenant("red", l)
	former := s.addVM("former", red.first, w1, 11)
	neighbour, routed := s.addVM("peer", red.first, w2, 12), s.addVM("routed", red.second, w2, 21)
	s.expectReach(neighbour, former)
	s.expectReach(routed, former)

	s.deleteVM(former)
	vm := s.addVM("new", red.first, w1, 11)
	s.settle()
	s.expectDelivery("gratuitous ARP", vm.gratuitousARP(vm.ip), hosts{neighbour}, hosts{routed})
	if entry := s.output(neighbour, "ip", "neigh", "show", vm.ip.String()); !strings.Contains(entry, vm.mac.String()) {
		s.t.Errorf("the neighbour has %q, want MAC %s", entry, vm.mac)
	}
	s.expectReach(neighbour, vm)
	s.expectReach(routed, vm)
}
