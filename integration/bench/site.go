package bench

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"

	"kvnet/agentapi/pki"
	"kvnet/integration/bench/internal/sim"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/server"
)

// site is real servers with switches that this process simulates.
type site struct {
	*Bench
	dir      string
	env      []string // of the servers
	leader   *server.Server
	servers  []*server.Server
	schema   *sim.Schema
	hosts    map[string]*sim.Host // by node
	switches []*sim.Switch        // those without a host
	gateways []string             // those of the hosts
	cleanups []func() error

	// egressWorkers is how many workers, from the first, are gateways on the node egress. 0: the gateways are dedicated.
	egressWorkers int
	ca            *pki.Authority
	credentials   []*tls.Config // of each agent
	agents        *sim.Agents   // nil until they run
}

// sitePrefix has the addresses of a site's servers and hosts. It excludes fleetAddress, which must stay unreachable.
const (
	sitePrefix = "10.208.0.0/12"
	siteBase   = 10<<24 | 208<<16
)

// hostAddress leaves gaps, so that no prefix covers two nodes. The gateways come first.
func hostAddress(i int) netip.Addr { return address(siteBase, 257+3*i) }

// withSite calls f with a site that has no server yet, and then removes the site.
func (b *Bench) withSite(f func(*site) error) error {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64)) // GOMEMLIMIT is meant for the servers
	defer debug.SetGCPercent(debug.SetGCPercent(25))                // the rules are large, and cost the collector nothing
	dir, err := os.MkdirTemp("", "kvnet-bench-")
	if err != nil {
		return fmt.Errorf("make a folder: %w", err)
	}
	shared := *b
	shared.Out = &lockedWriter{to: b.Out}
	s := &site{Bench: &shared, dir: dir, hosts: map[string]*sim.Host{}}
	if err = f(s); err != nil && s.leader != nil {
		err = fmt.Errorf("%w\nthe log of %s ends with:\n%s", err, s.leader.Name, s.leader.LogTail())
	}
	s.stopAgents()
	for _, member := range s.servers {
		err = errors.Join(err, member.Kill(), member.CheckLog())
	}
	for _, h := range s.hosts {
		h.Close()
	}
	for _, cleanup := range s.cleanups {
		err = errors.Join(err, cleanup())
	}
	return errors.Join(err, os.RemoveAll(dir))
}

func (s *site) newServer() (*server.Server, error) {
	name := fmt.Sprint("server-", len(s.servers)+1)
	member, err := server.New(server.Config{Binary: s.Binary, Dir: filepath.Join(s.dir, name), Name: name, SecurityGroups: server.Default, Env: s.env})
	if err == nil {
		s.servers = append(s.servers, member)
	}
	return member, err
}

// startAlone starts a server on loopback.
func (s *site) startAlone(ctx context.Context) (err error) {
	if s.leader, err = s.newServer(); err != nil {
		return err
	}
	return s.leader.Start(ctx)
}

// startCluster makes all addresses of sitePrefix local, and starts a server that others can join. It does not manage bridges yet.
func (s *site) startCluster(ctx context.Context) error {
	interfaces, err := net.Interfaces()
	if err != nil {
		return fmt.Errorf("list the interfaces: %w", err)
	}
	if slices.ContainsFunc(interfaces, func(i net.Interface) bool { return i.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp }) {
		return errors.New("simulated hosts need a network namespace that has only loopback")
	}
	if err := netns.IP(ctx, "route", "add", "local", sitePrefix, "dev", "lo"); err != nil {
		return err
	}
	s.cleanups = append(s.cleanups, func() error {
		return netns.IP(context.WithoutCancel(ctx), "route", "delete", "local", sitePrefix, "dev", "lo")
	})
	if s.schema, err = sim.LoadSchema(); err != nil {
		return err
	}
	if err := testbed.WriteKey(s.keyFile()); err != nil {
		return err
	}
	if err := s.loadCA(); err != nil {
		return err
	}
	if s.leader, err = s.newMember(); err != nil {
		return err
	}
	return s.leader.Start(ctx)
}

func (s *site) keyFile() string { return filepath.Join(s.dir, "gossip.key") }

// newMember configures a server with an address of its own.
func (s *site) newMember() (*server.Server, error) {
	m, err := s.newServer()
	if err != nil {
		return nil, err
	}
	ip := address(siteBase, len(s.servers)).String()
	m.REST, m.OpenFlow, m.Store, m.Gossip = ip+":8181", ip+":6653", ip+":2380", ip+":7946"
	m.Args = []string{"--advertise", ip, "--gossip-key-file", s.keyFile(), "--allow-default-accounts"}
	return m, nil
}

// manageBridges restarts the only server, which then connects to the hosts.
func (s *site) manageBridges(ctx context.Context) error {
	if err := s.leader.Stop(); err != nil {
		return err
	}
	s.enableBridges(s.leader)
	return s.leader.Start(ctx)
}

// connectSwitches starts the switches of workers that have no OVSDB.
func (s *site) connectSwitches(ctx context.Context, workers int, bridges func(worker string) []*sim.Switch) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	controller := s.leader.OpenFlow
	for w := range workers {
		for _, sw := range bridges(worker(w)) {
			s.switches = append(s.switches, sw)
			running.Go(func() { sw.Connect(ctx, netip.Addr{}, controller) })
		}
	}
	s.cleanups = append(s.cleanups, func() error {
		cancel()
		running.Wait()
		return nil
	})
}

// switchesOf returns the switches of a host that need a controller. They are nil before the leader has created them.
func switchesOf(h *sim.Host) []*sim.Switch {
	switches := []*sim.Switch{h.Switch(lab.BrInt), h.Switch(lab.BrTun)}
	if sw := h.Switch(lab.BrGw); sw != nil {
		switches = append(switches, sw)
	}
	return switches
}

// statuses returns the status of every switch that needs a controller; the zero value for one that does not exist yet.
func (s *site) statuses() (all []sim.Status, err error) {
	switches := slices.Clone(s.switches)
	for _, h := range s.hosts {
		if err := h.Err(); err != nil {
			return nil, err
		}
		switches = append(switches, switchesOf(h)...)
	}
	all = make([]sim.Status, len(switches))
	for i, sw := range switches {
		if sw != nil {
			all[i] = sw.Status()
		}
		if all[i].Err != nil {
			return nil, all[i].Err
		}
	}
	return all, nil
}

// report prints a detail at once, because these cases take minutes.
func (b *Bench) report(format string, args ...any) { fmt.Fprintf(b.Out, "      "+format+"\n", args...) }

// lockedWriter lets concurrent waits report to a writer that is not made for that.
type lockedWriter struct {
	mu sync.Mutex
	to io.Writer
}

func (w *lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.to.Write(p)
}
