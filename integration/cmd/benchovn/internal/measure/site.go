package measure

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"kvnet/integration/cmd/benchovn/internal/backend"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
)

// timeout bounds one sample.
const timeout = 5 * time.Minute

// The VMs of every lab. They belong to the first tenant.
var (
	client       = backend.Port{Network: 0, Index: 0, Worker: backend.Worker1}
	floating     = backend.Port{Network: 0, Index: 1, Worker: backend.Worker1}
	local        = backend.Port{Network: 0, Index: 2, Worker: backend.Worker1}
	remote       = backend.Port{Network: 0, Index: 3, Worker: backend.Worker2}
	routedLocal  = backend.Port{Network: 1, Index: 0, Worker: backend.Worker1}
	remoteMember = backend.Port{Network: 1, Index: 1, Worker: backend.Worker2}
	routedRemote = backend.Port{Network: 1, Index: 4, Worker: backend.Worker2} // is never a member

	// A twin responds under the name of the other VM, and joins the load balancer with it. With one
	// member there would be nothing to choose.
	twins = map[string]backend.Port{
		routedLocal.Name():  {Network: 1, Index: 2, Worker: backend.Worker1},
		remoteMember.Name(): {Network: 1, Index: 3, Worker: backend.Worker2},
	}

	basePortCounts = []int{4, 5}
	internet       = netip.MustParseAddr(lab.InternetIP)
)

// side says what runs in a lab.
type side struct {
	name         string
	binary       string // of kvnet; empty: OVN
	ipv6         bool   // the networks are dual-stack, and requests use IPv6
	floatingMode backend.FloatingMode
}

func (s side) startBackend(ctx context.Context, l *lab.Bare) (backend.Backend, error) {
	if s.binary == "" {
		return backend.StartOVN(ctx, l, s.floatingMode)
	}
	return backend.StartKvnet(ctx, l, s.binary, s.ipv6, s.floatingMode)
}

// tcp names the network of requests for package net.
func (s side) tcp() string {
	if s.ipv6 {
		return "tcp6"
	}
	return "tcp4"
}

// site is a lab with gateways, two workers and one of the controllers.
type site struct {
	*lab.Bare
	backend.Backend
	side

	nodes       []*lab.Node
	switches    map[string]process // by node
	controllers []process
	member      backend.Port // of the load balancer, beside its twin
	peers       int          // how many have been used
	background  sync.WaitGroup
}

func (s *site) start(ctx context.Context, hosts lab.BareConfig) (err error) {
	if s.floatingMode != backend.Centralized {
		hosts.Combined = 1 // the worker of the VM with the floating IP
	}
	if s.Bare, err = lab.NewBare(ctx, hosts); err != nil {
		return err
	}
	for _, name := range slices.Concat(s.Gateways, s.Workers) {
		s.nodes = append(s.nodes, s.Node(name))
	}
	if s.Backend, err = s.startBackend(ctx, s.Bare); err != nil {
		return err
	}
	if err := s.findProcesses(ctx); err != nil {
		return err
	}
	vms := []backend.Port{client, floating, local, remote, routedLocal, remoteMember, twins[routedLocal.Name()], twins[remoteMember.Name()], routedRemote}
	for _, p := range vms {
		if err := s.addGuest(ctx, p); err != nil {
			return err
		}
	}
	if s.ipv6 {
		if err := s.configureIPv6(ctx, vms); err != nil {
			return err
		}
	}
	for _, name := range []string{local.Name(), remote.Name(), routedLocal.Name(), routedRemote.Name(), remoteMember.Name(), lab.External} {
		for _, h := range s.servers(name) {
			if err := s.serve(h, name); err != nil {
				return err
			}
		}
	}
	s.member = remoteMember
	base := backend.Objects{Networks: []backend.Network{0, 1}, Ports: vms, Floating: &floating, Members: s.members()}
	if err := s.Create(ctx, base); err != nil {
		return err
	}
	for _, p := range allPaths {
		if err := s.serviceOf(p).wait(ctx); err != nil {
			return fmt.Errorf("path %q: %w", p.name, err)
		}
	}
	return s.waitIdle(ctx)
}

func (s *site) close() error {
	if s.Bare == nil {
		return nil
	}
	defer s.background.Wait()
	return s.Close()
}

// servers returns the hosts that respond under a name.
func (s *site) servers(name string) []*lab.Host {
	if twin, ok := twins[name]; ok {
		return []*lab.Host{s.Host(name), s.Host(twin.Name())}
	}
	return []*lab.Host{s.Host(name)}
}

func (s *site) members() []backend.Port { return []backend.Port{s.member, twins[s.member.Name()]} }

func (s *site) guest(p backend.Port) *netns.NS { return s.Host(p.Name()).NS }

// addGuest plugs in the VM of a port.
func (s *site) addGuest(ctx context.Context, p backend.Port) error {
	h, err := s.AddHost(ctx, s.Node(p.Worker), lab.BrInt, p.Guest())
	if err != nil {
		return err
	}
	// By default, an ARP request that comes before the rules delays traffic by a second.
	return h.Do(func() error { return os.WriteFile("/proc/sys/net/ipv4/neigh/eth0/retrans_time_ms", []byte("10"), 0) })
}

// pinNeighbours tells two VMs each other's MAC. Linux repeats ARP requests every 10 ms at best, and the
// time to a first ping would be rounded up to that.
func (s *site) pinNeighbours(ctx context.Context, a, b backend.Port) error {
	pin := func(in, p backend.Port) error {
		return s.guest(in).IP(ctx, "neighbour", "replace", p.IP().String(), "lladdr", p.MAC(), "dev", "eth0", "nud", "permanent")
	}
	return errors.Join(pin(a, b), pin(b, a))
}

// addInterfaces plugs in an interface without a VM for each port on a running worker.
func (s *site) addInterfaces(ctx context.Context, ports []backend.Port) error {
	for _, n := range s.nodes {
		var links strings.Builder
		var args []string
		for _, p := range ports {
			if p.Worker != n.Name {
				continue
			}
			fmt.Fprintf(&links, "link add %[1]s type veth peer name %[1]s-vm\nlink set %[1]s addrgenmode none\nlink set %[1]s up\n", p.Name())
			args = append(args, "--", "add-port", lab.BrInt, p.Name(), "--", "set", "interface", p.Name(),
				"external_ids:iface-id="+p.Name(), fmt.Sprintf("external_ids:attached-mac=%q", p.MAC()))
		}
		if args == nil {
			continue
		}
		if err := n.NS.Batch(ctx, links.String()); err != nil {
			return err
		}
		if err := n.Vsctl(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}
