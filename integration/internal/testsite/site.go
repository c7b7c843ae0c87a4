package testsite

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/labdump"
	"kvnet/integration/internal/testagent"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// Timeout bounds the wait for a packet or a response.
var Timeout = ovs.Patience(harness.Timeout / 2)

// Security groups of a site.
const (
	AllowAll    = "all"
	EgressOnly  = "egress"
	IngressOnly = "ingress"
)

// Site is a lab with its servers, as one test sees them. Each method fails the test if it fails.
// Subtests share a site one at a time, because the userspace datapath loses tunnel packets while an interface is being added.
type Site struct {
	*harness.Bare
	*shared
	T testing.TB

	storesConflicts bool // see WithConflicts
}

// shared is the part of a site that outlives a subtest.
type shared struct {
	Ctx         context.Context
	Upstream    *Host            // the upstream router
	IPv6        bool             // see UseIPv6
	Services    []*probe.Service // those at TCPPort of all hosts
	Agents      map[string]*testagent.Process
	AfterSettle func(*Site) // may be nil
	HTTP        *http.Client
	Markers     []MarkerPath
	// RouterGateway is the gateway that new routers name, if it is set.
	RouterGateway string

	serial int // makes names, MACs and segment ids unique
	lastIP int // in the external network
}

// MarkerPath is a client and an echo service on different nodes.
type MarkerPath struct {
	From *Host
	To   netip.AddrPort
}

// NewEmpty starts hosts and servers, and creates no node or other object. The site has neither Upstream nor markers.
func NewEmpty(t testing.TB, ctx context.Context, hosts lab.BareConfig, o harness.Options) *Site {
	t.Helper()
	b := harness.StartBare(t, ctx, hosts, o)
	s := &Site{Bare: b, shared: &shared{Ctx: ctx, Agents: map[string]*testagent.Process{}}, T: t}
	s.HTTP = &http.Client{Transport: &http.Transport{DialContext: b.Server.NS.Dial}}
	t.Cleanup(s.HTTP.CloseIdleConnections)
	return s
}

// New starts a site with nodes, the network "external", three security groups and markers. It needs a gateway and two workers.
func New(t testing.TB, hosts lab.BareConfig, o harness.Options) *Site {
	t.Helper()
	o.SecurityGroups = server.Default
	ctx := harness.Context(t, ovs.Patience(50*time.Minute)) // a site serves a whole table, also under the race detector
	s := NewEmpty(t, ctx, hosts, o)
	s.WriteNodes(ctx)
	for _, node := range s.Nodes() {
		s.NoError(s.Node(node).RevalidateOften(ctx))
	}
	s.Upstream = s.NewHost(s.Lab.Host(lab.External), lab.PeerMAC, lab.PeerIP)
	s.Add("network", "external", testbed.External.Body())
	s.AddGroup(AllowAll, testbed.Object{"direction": "ingress"}, testbed.Object{"direction": "egress"})
	s.AddGroup(EgressOnly, testbed.Object{"direction": "egress"})
	s.AddGroup(IngressOnly, testbed.Object{"direction": "ingress"})
	s.addMarkers()
	return s
}

// addMarkers adds a tenant whose VMs exchange packets over every link between the nodes.
func (s *Site) addMarkers() {
	s.T.Helper()
	echo := func(h *Host) netip.AddrPort {
		return harness.ServeUDP(s.T, h.NS, netip.AddrPortFrom(h.Addr, 7)).Address
	}
	outside := echo(s.Upstream)
	networks := []*Network{s.AddNetwork("marker", VXLAN, "10.98.0"), s.AddNetwork("marker", VLAN, "10.99.0")}
	s.AddRouter("marker", s.NewMAC(), networks...)
	for i, n := range networks {
		a, b := s.AddVM("marker", n, lab.Worker(1), 11), s.AddVM("marker", n, lab.Worker(2), 12)
		s.separateSourcePorts(a, 2*i)
		s.separateSourcePorts(b, 2*i+1)
		s.Markers = append(s.Markers, MarkerPath{a, echo(b)}, MarkerPath{a, outside}, MarkerPath{b, outside})
	}
}

// separateSourcePorts gives the nth marker VM ports that no other has. If two sent from the same one, SNAT would remap
// it, and the rule that remembers that would appear in the middle of some test.
func (s *Site) separateSourcePorts(vm *Host, nth int) {
	s.T.Helper()
	const lowest, each = 32768, 7000
	first := lowest + nth*each
	s.NoError(vm.NS.Do(func() error {
		return os.WriteFile("/proc/sys/net/ipv4/ip_local_port_range", fmt.Append(nil, first, first+each-1), 0o600)
	}))
}

// In returns the same site for a subtest. What the subtest adds is deleted when it ends.
func (s *Site) In(t testing.TB) *Site { return &Site{Bare: s.Bare.In(t), shared: s.shared, T: t} }

// Run runs a subtest. Under -short it runs only if short is set.
func (s *Site) Run(name string, short bool, test func(*Site)) {
	s.T.(*testing.T).Run(name, func(t *testing.T) {
		harness.LongUnless(t, short)
		test(s.In(t))
	})
}

// undo runs f when the test ends. A failed test's rules are saved first, because f changes them.
func (s *Site) undo(f func()) {
	s.T.Cleanup(func() {
		labdump.SaveIfFailed(s.T, s.Lab.Dir)
		f()
	})
}

// Within returns a context that ends after d, or with the test.
func (s *Site) Within(d time.Duration) context.Context { return harness.Context(s.T, d) }

// NoError ends the test if err is not nil.
func (s *Site) NoError(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}

// SendMarkers returns when the packets that were sent before have arrived or been dropped. A switch
// serves its interfaces in turn and each in order, so they cannot be behind two round trips over
// every link.
func (s *Site) SendMarkers() {
	s.T.Helper()
	if len(s.Markers) == 0 {
		s.T.Fatal("only a site from New has markers")
	}
	for range 2 {
		ovs.WaitForUpcalls()
		for _, m := range s.Markers {
			if err := probe.AskUDP(s.Within(Timeout), m.From.NS, 0, m.To); err != nil {
				s.T.Fatalf("marker from %s: %v", m.From.Name, err)
			}
		}
	}
}

// Settle waits until all rules are installed and have stopped changing.
func (s *Site) Settle() {
	s.T.Helper()
	s.WaitSettled(s.Ctx, func([]server.Flow) error {
		s.FlushFlowCaches(s.Ctx)
		s.SendMarkers()
		return nil
	})
	if s.AfterSettle != nil {
		s.AfterSettle(s)
	}
}

// WaitLeader returns the running server that leads, once there is one.
func (s *Site) WaitLeader() (leader *server.Server) {
	s.T.Helper()
	s.Eventually("a leader", func() error {
		for _, leader = range s.Servers {
			if leading, _, err := leader.Metric(s.Ctx, "kvnet_leading"); err == nil && leading == 1 {
				return nil
			}
		}
		return errors.New("no server leads")
	})
	return leader
}
