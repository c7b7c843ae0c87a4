package tenants

import (
	"bytes"
	"cmp"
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

	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
)

// failoverGoal is how soon after its announcement a virtual address must answer.
const failoverGoal = 3 * time.Second

// pair is two VMs on different workers that may use one virtual address, and its clients.
type pair struct {
	*site
	link      string // of keepalived; empty: eth0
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
	s.T.Helper()
	red := s.AddTenant("red", l)
	p := &pair{site: s, address: red.First.Address(100)}
	virtual := testsite.Allowed(p.address.String() + "/32")
	p.a, p.b = s.AddVM("a", red.First, w1, 11, virtual), s.AddVM("b", red.First, w2, 12, virtual)
	p.neighbour = s.AddVM("peer", red.First, w1, 13)
	floating, warnings := s.AddFloatingIP("fip", red.Router, p.a.Name, p.address)
	s.ExpectNoWarning("a floating IP for an allowed address", warnings)
	p.clients = []client{
		{"from the network on w1", p.neighbour, p.address},
		{"from the network on w2", s.AddVM("peer", red.First, w2, 14), p.address},
		{"through the router", s.AddVM("routed", red.Second, w1, 21), p.address},
		{"through the floating IP", s.Upstream, floating},
	}
	s.Settle()
	return p
}

func (p *pair) expectOwner(owner *host) {
	p.T.Helper()
	for _, c := range p.clients {
		p.ExpectConnection(c.host, c.target, owner, c.Addr)
	}
}

// expectTakeover calls takeOver while no VM has the address, and measures how long after the owner's
// gratuitous ARP each client gets a response.
func (p *pair) expectTakeover(owner *host, takeOver func()) {
	p.T.Helper()
	sent := p.Watch("the owner's interface", p.Node(owner.Worker).NS, owner.Tap)
	takeOver()
	ctx := p.Within(timeout)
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
	p.NoError(errors.Join(errs...))
	announcements, err := sent.Capture.Wait(ctx, 1, probe.IsARP(func(a probe.ARP) bool { return a.SenderIP == p.address && a.TargetIP == p.address }))
	p.NoError(err)
	for i, c := range p.clients {
		took := answered[i].Sub(announcements[0].Time).Round(time.Millisecond)
		p.T.Logf("%s answers %s %s after its gratuitous ARP", owner.Name, c.path, took)
		if took > failoverGoal && !testing.Short() { // the short suite shares its CPUs
			p.T.Errorf("%s: %s, want at most %s", c.path, took, failoverGoal)
		}
	}
	p.expectOwner(owner)
}

func virtualAddress(s *site, l layout) {
	p := s.addPair(l)
	prefix := p.address.String() + "/32"
	for i, owner := range (hosts{p.b, p.a, p.b}) {
		p.expectTakeover(owner, func() {
			s.RunIP(owner, "addr", "add", prefix, "dev", "eth0")
			s.NoError(owner.GratuitousARP(p.address)(nil))
		})
		if i == 0 {
			s.ExpectDrop("gratuitous ARP of a VM that is not allowed the address", p.neighbour.GratuitousARP(p.address), p.a, p.b)
			s.Settle()
			p.expectOwner(owner)
		}
		s.RunIP(owner, "addr", "del", prefix, "dev", "eth0")
	}
}

// startKeepalived runs VRRP over multicast, with two advertisements a second.
func (p *pair) startKeepalived(vm *host, priority int, options ...string) (kill func()) {
	p.T.Helper()
	config := p.writeFile(vm.Name+".conf", fmt.Sprintf(`vrrp_instance tenant {
	version 3
	interface %s
	virtual_router_id 51
	priority %d
	advert_int 0.5
	%s
	virtual_ipaddress {
		%s
	}
}
`, cmp.Or(p.link, "eth0"), priority, strings.Join(options, "\n"), testsite.HostPrefix(p.address)))
	pid := filepath.Join(p.Lab.Dir, vm.Name)
	return p.startDaemon(vm, "keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp", "--use-file", config,
		"--pid", pid+".pid", "--vrrp_pid", pid+"-vrrp.pid", "--checkers_pid", pid+"-checkers.pid", "--bfd_pid", pid+"-bfd.pid")
}

func keepalivedFailover(s *site, l layout) {
	p := s.addPair(l)
	master, backup := p.a, p.b
	killMaster := p.startKeepalived(master, 200)
	p.startKeepalived(backup, 100)

	// A backup that hears nothing takes over after less than four intervals.
	_, err := backup.Capture.Wait(s.Within(timeout), 4, func(packet gopacket.Packet) bool {
		ip, ok := packet.Layer(layers.LayerTypeIPv4).(*layers.IPv4)
		return ok && ip.Protocol == layers.IPProtocolVRRP && ip.DstIP.IsMulticast() && bytes.Equal(ip.SrcIP, master.Addr.AsSlice())
	})
	if err != nil {
		s.T.Fatalf("the master's advertisements at the backup: %v", err)
	}
	s.Eventually("one master", func() error {
		has := func(vm *host) bool { return strings.Contains(s.Output(vm, "ip", "addr"), p.address.String()+"/") }
		if m, b := has(master), has(backup); !m || b {
			return fmt.Errorf("the master has the address: %t, the backup: %t", m, b)
		}
		return nil
	})
	s.Settle()
	p.expectOwner(master)

	p.expectTakeover(backup, func() {
		killMaster()
		// As if the VM hung: its link stays up, so only the announcement tells of the change.
		s.RunIP(master, "addr", "flush", "dev", "eth0")
	})
}

func vmAsRouter(s *site, l layout) {
	n := s.AddNetwork("red", l, testsite.FirstSubnet)
	const prefix = "10.77.0.0/24"
	behind, forbidden := netip.MustParseAddr("10.77.0.5"), netip.MustParseAddr("10.78.0.5")
	vm := s.AddVM("router", n, w2, 11, testsite.Allowed(prefix))
	s.RunIP(vm, "addr", "add", behind.String()+"/32", "dev", "lo")
	clients := hosts{s.AddVM("far", n, w1, 12), s.AddVM("near", n, w2, 13)}
	s.Settle()
	for _, c := range clients {
		s.RunIP(c, "route", "add", prefix, "via", vm.Addr.String())
		s.ExpectConnection(c, behind, vm, c.Addr)
		s.ExpectDelivery("from the allowed prefix", vm.UDPAs(endpoint{MAC: vm.MAC, IP: behind}, c.Endpoint()), hosts{c}, nil)
		s.ExpectDrop("from another prefix", vm.UDPAs(endpoint{MAC: vm.MAC, IP: forbidden}, c.Endpoint()), c)
	}
}

func reusedAddress(s *site, l layout) {
	red := s.AddTenant("red", l)
	former := s.AddVM("former", red.First, w1, 11)
	neighbour, routed := s.AddVM("peer", red.First, w2, 12), s.AddVM("routed", red.Second, w2, 21)
	s.ExpectReach(neighbour, former)
	s.ExpectReach(routed, former)

	s.DeleteVM(former)
	vm := s.AddVM("new", red.First, w1, 11)
	s.Settle()
	s.ExpectDelivery("gratuitous ARP", vm.GratuitousARP(vm.Addr), hosts{neighbour}, hosts{routed})
	if entry := s.Output(neighbour, "ip", "neigh", "show", vm.Addr.String()); !strings.Contains(entry, vm.MAC.String()) {
		s.T.Errorf("the neighbour has %q, want MAC %s", entry, vm.MAC)
	}
	s.ExpectReach(neighbour, vm)
	s.ExpectReach(routed, vm)
}
