package agent

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/internal/workload"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

const (
	gw1 = lab.Gateway
	w1  = "w1"
	w2  = "w2"

	agentListen = "--agent-listen=0.0.0.0:8184"
	tlsOnly     = "--plaintext=false"
	shortLived  = "--agent-cert-lifetime=10s"
)

var timeout = ovs.Patience(harness.Timeout)

// site is a lab of bare hosts with its servers. The first server takes the test's requests.
type site struct {
	*testsite.Site
	// dualStack gives later tenants IPv6 too.
	dualStack bool
	// testPackets lets kvnet check send them.
	testPackets bool
}

// newSite starts servers with further flags, and creates the nodes. It starts no agent.
func newSite(t testing.TB, c lab.BareConfig, servers int, flags ...string) *site {
	t.Helper()
	return newSiteWithBinary(t, nil, c, servers, flags...)
}

func newSiteWithBinary(t testing.TB, binary func() (string, error), c lab.BareConfig, servers int, flags ...string) *site {
	t.Helper()
	ctx := harness.Context(t, ovs.Patience(10*time.Minute))
	s := &site{Site: testsite.NewEmpty(t, ctx, c, harness.Options{Members: servers, SecurityGroups: server.Default, Args: flags, Binary: binary})}
	s.Must(s.Ctx, http.MethodPost, server.NodePath, s.NodeBody())
	return s
}

func (s *site) waitComplete(nodes ...string) {
	s.T.Helper()
	for _, node := range nodes {
		s.Eventually(node+" is COMPLETE", func() error {
			n, err := s.ReadNode(s.Ctx, node)
			if err == nil && (n.State != "COMPLETE" || strings.Contains(n.Reason, "ovsdb")) {
				err = fmt.Errorf("it is %s: %s", n.State, n.Reason)
			}
			return err
		})
	}
}

func (s *site) waitReason(node, want string) {
	s.T.Helper()
	s.Eventually("the reason of "+node, func() error {
		n, err := s.ReadNode(s.Ctx, node)
		return errors.Join(err, testsite.Contains(n.Reason, want))
	})
}

func (s *site) waitLog(path, want string) {
	s.T.Helper()
	s.Eventually(filepath.Base(path), func() error {
		text, err := os.ReadFile(path)
		if err == nil && !strings.Contains(string(text), want) {
			err = fmt.Errorf("it does not have %q", want)
		}
		return err
	})
}

// tenant is a VXLAN network with a VM on w1 and one on w2.
type tenant struct {
	segment  int
	vm1, vm2 *lab.Host
}

// Every tenant has these addresses.
var (
	vm1IP = netip.MustParseAddr("10.10.0.11")
	vm2IP = netip.MustParseAddr("10.10.0.12")
)

const tenantPrefix6 = "2001:db8:1::/64"

// inFamily returns the address of a family that the VM with an IPv4 address has.
func inFamily(f model.Family, ip netip.Addr) netip.Addr {
	if f == model.IPv4 {
		return ip
	}
	b := netip.MustParsePrefix(tenantPrefix6).Addr().As16()
	copy(b[12:], ip.AsSlice())
	return netip.AddrFrom16(b)
}

func (t tenant) mac(vm int) string { return fmt.Sprintf("fa:16:3e:00:%02x:%02x", t.segment, vm) }

func tenantNetwork(id string, segment int) testbed.Network {
	return testbed.Network{ID: id, CIDR: "10.10.0.0/24", Type: model.NetworkVXLAN, Segment: uint32(segment), MTU: 1400, PoolEnd: 250}
}

func (s *site) addTenant(segment int) tenant {
	s.T.Helper()
	t, n := tenant{segment: segment}, tenantNetwork(fmt.Sprint("net", segment), segment)
	body, rules := n.Body(), []testbed.Object{{"direction": "ingress"}, {"direction": "egress"}}
	if s.dualStack {
		body["cidr6"] = tenantPrefix6
		rules = append(rules, []testbed.Object{{"direction": "ingress", "etherType": "IPv6"}, {"direction": "egress", "etherType": "IPv6"}}...)
	}
	s.Create(s.Ctx, "network", body)
	s.Create(s.Ctx, "security-group", testbed.GroupBody(n.ID, rules...))
	addVM := func(number int, worker string, ip netip.Addr) *lab.Host {
		c := n.Guest(fmt.Sprintf("vm%d-%d", segment, number), t.mac(number), ip.String())
		vm := s.AddGuest(n, worker, c, n.ID)
		if s.dualStack {
			s.NoError(vm.NS.IP(s.Ctx, "address", "add", inFamily(model.IPv6, ip).String()+"/64", "dev", "eth0", "nodad"))
		}
		return vm
	}
	t.vm1, t.vm2 = addVM(1, w1, vm1IP), addVM(2, w2, vm2IP)
	s.NoError(probe.Ping(s.Within(timeout), t.vm1.NS, vm2IP))
	if s.dualStack {
		s.NoError(probe.Ping(s.Within(timeout), t.vm1.NS, inFamily(model.IPv6, vm2IP)))
	}
	return t
}

var internet = netip.MustParseAddr(lab.InternetIP)

// addRouter connects a tenant to the outside by SNAT.
func (s *site) addRouter(t tenant) {
	s.T.Helper()
	s.Create(s.Ctx, "network", testbed.External.Body())
	s.Create(s.Ctx, "router", testbed.RouterBody("router", "fa:16:3e:01:00:01", "external", "172.16.0.10", fmt.Sprint("net", t.segment)))
	s.NoError(probe.Ping(s.Within(timeout), t.vm1.NS, internet))
}

// startTraffic starts a workload across the tunnel and through the router. The result ends it, and checks that nothing was lost.
func (s *site) startTraffic(t tenant) (requireNoLoss func()) {
	s.T.Helper()
	testenv.RequireAlone(s.T)
	path := func(server *lab.Host, ip netip.Addr) workload.Path {
		return workload.Path{
			Name: "to " + server.Name, Client: t.vm1.NS, To: netip.AddrPortFrom(ip, 8000), Servers: []*netns.NS{server.NS},
			Kinds: []workload.Kind{workload.Ping, workload.ClientFirst, workload.ServerFirst}, Interval: 20 * time.Millisecond,
		}
	}
	traffic := s.StartWorkload(workload.Config{}, path(t.vm2, vm2IP), path(s.Lab.Host(lab.External), internet))
	return func() {
		s.T.Helper()
		defer traffic.Stop()
		report := traffic.Check(workload.Allowance{})
		s.T.Log(report)
		if err := report.Err(); err != nil {
			s.T.Error(err)
		}
	}
}

// binaryWith is server.Binary with one more environment variable, which parallel tests do not get.
func binaryWith(t *testing.T, assignment string) func() (string, error) {
	return func() (string, error) {
		binary, err := server.Binary()
		if err != nil {
			return "", err
		}
		wrapper := filepath.Join(t.TempDir(), "kvnet")
		return wrapper, os.WriteFile(wrapper, fmt.Appendf(nil, "#!/bin/sh\n%s exec '%s' \"$@\"\n", assignment, binary), 0o755)
	}
}

// waitExpired waits until a certificate has expired.
func waitExpired(cert *x509.Certificate) { time.Sleep(time.Until(cert.NotAfter) + time.Second) }
