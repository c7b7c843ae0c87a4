package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
	"kvnet/northbound/api"
)

const noWayOut = "no way out"

// findings returns those of kvnet check that have a text.
func (s *site) findings(text string) (found []api.Finding, err error) {
	var checkup api.Checkup
	method := http.MethodGet
	if s.testPackets {
		method = http.MethodPost
	}
	status, body, err := s.Do(s.Ctx, method, "/kvnet/v1/check", nil)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("%d %s", status, body)
	}
	if err == nil {
		err = json.Unmarshal(body, &checkup)
	}
	for _, f := range checkup.Findings {
		if strings.Contains(f.Found, text) {
			found = append(found, f)
		}
	}
	return found, err
}

// waitFindings waits until kvnet check has a number of findings with a text.
func (s *site) waitFindings(text string, want int) (found []api.Finding) {
	s.T.Helper()
	s.Eventually(fmt.Sprintf("%d findings with %q", want, text), func() (err error) {
		if found, err = s.findings(text); err == nil && len(found) != want {
			all, _ := s.findings("")
			err = fmt.Errorf("kvnet check has %+v", all)
		}
		return err
	})
	return found
}

func (s *site) waitResponse(path, want string) {
	s.T.Helper()
	s.Eventually(path, func() error {
		_, body, err := s.Do(s.Ctx, http.MethodGet, path, nil)
		return errors.Join(err, testsite.Contains(string(body), want))
	})
}

// hostFault takes a host's way out.
type hostFault struct {
	name, cause string
	// plant and clear are scripts for the host.
	plant, clear string
	short        bool
}

func dropIn(family, hook, match string) string {
	return fmt.Sprintf("nft 'add table %s fault; add chain %[1]s fault c { type filter hook %s priority 0; }; add rule %[1]s fault c %[3]s drop'", family, hook, match)
}

var (
	forwardingOff = hostFault{"forwarding", "does not forward IPv4", "sysctl -qw net.ipv4.ip_forward=0", "sysctl -qw net.ipv4.ip_forward=1", true}
	hostFaults    = []hostFault{
		forwardingOff,
		{"carrier", "eth2 has no carrier", cable("down"), cable("up"), true},
		{"policy", "firewall drops the packets", "iptables-nft -P FORWARD DROP", "iptables-nft -P FORWARD ACCEPT", true},
		{"route", "no IPv4 default route", "ip route del default", "ip route add default via " + lab.PeerIP, false},
		{"next hop", "does not respond to ARP", dropIn("netdev", "ingress device eth2", ""), "nft delete table netdev fault", false},
		{"prerouting", "firewall drops the packets", dropIn("ip", "prerouting", "ip saddr 169.254.0.0/16"), "nft delete table ip fault", false},
		{"responses", "drops the responses", dropIn("ip", "forward", "oifname kvnet-egress"), "nft delete table ip fault", false},
	}
)

// cable sets the other end of eth2.
func cable(state string) string {
	return `read -r index ns < <(ip -o link show eth2 | sed -E 's/.*@if([0-9]+):.*link-netns ([^ ]+).*/\1 \2/')
		ip -n $ns link set $(ip -n $ns -o link | sed -nE "s/^$index: ([^@]+)@.*/\1/p") ` + state
}

// requireFailover plants a fault under a router, and returns how long the router takes to move.
func (s *egressSite) requireFailover(f hostFault) time.Duration {
	red := s.tenants[0]
	s.requireSource(red, red.vm1)
	faulty := s.gateway(red)
	pings, err := probe.StartPing(red.vm1.NS, internet, 100*time.Millisecond)
	s.NoError(err)
	defer pings.Stop()
	s.Shell(faulty, f.plant)
	defer s.Shell(faulty, f.clear)
	planted := time.Now()
	testenv.Until(s.T, "the router moves", func() bool { return s.gateway(red) != faulty })
	took := time.Since(planted)
	s.requireSource(red, red.vm1, faulty)
	if found := s.waitFindings(f.cause, 1)[0]; found.Key != faulty {
		s.T.Errorf("the fault is on %s: %+v", faulty, found)
	}
	return took
}

func TestRoutersLeaveAHostWithoutAWayOut(t *testing.T) {
	testenv.Alone(t)
	testenv.NeedPrograms(t, "iptables-nft")
	s, _ := newEgressSite(t)
	red := s.tenants[0]
	capture, err := probe.StartCapture(s.outside(), "eth0")
	s.NoError(err)
	// settle outlasts the leader's delay for an uplink that is back.
	settle := func() {
		s.waitFindings(noWayOut, 0)
		time.Sleep(5 * time.Second)
	}

	t.Run("all hosts", func(t *testing.T) {
		s := s.in(t)
		s.requireSource(red, red.vm1)
		gateway := s.gateway(red)
		for _, node := range s.Nodes() {
			s.Shell(node, forwardingOff.plant)
			defer s.Shell(node, forwardingOff.clear)
		}
		s.waitFindings(noWayOut, 2)
		s.waitResponse("/kvnet/v1/describe/router/router1", "no way out through it: the host "+forwardingOff.cause)
		s.waitResponse(fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=80", red.mac(1), internet), "no way out of "+gateway)
		time.Sleep(3 * time.Second) // a move would be due by now
	})
	settle()
	if log, _ := os.ReadFile(s.LogFile()); strings.Count(string(log), "router changed its gateway") != len(s.tenants) {
		t.Errorf("a fault of all hosts has moved a router:\n%s", log)
	}
	for i, f := range hostFaults {
		t.Run(f.name, func(t *testing.T) {
			if testing.Short() && !f.short {
				t.Skip("a long case")
			}
			if i > 0 {
				settle()
			}
			took := s.in(t).requireFailover(f)
			t.Logf("the router moved after %s", took.Round(10*time.Millisecond))
			if took > 5*time.Second {
				t.Error("that is more than 5 s")
			}
		})
	}

	unnamed := capture.Matching(func(p gopacket.Packet) bool {
		ip, _ := p.Layer(layers.LayerTypeIPv4).(*layers.IPv4)
		return ip != nil && !ip.SrcIP.Equal(internet.AsSlice()) && !ip.DstIP.Equal(internet.AsSlice())
	})
	if _, err := capture.Stop(); len(unnamed) > 0 || err != nil {
		t.Errorf("the hosts have sent %v: %v", unnamed, err)
	}
}

func TestANamedAddressShowsAFaultBeyondTheNextHop(t *testing.T) {
	harness.Long(t)
	silent := netip.MustParseAddr("203.0.113.77")
	s, _ := newEgressSite(t, fmt.Sprintf("--egress-probe=%s,%s", silent, internet))
	s.waitFindings(noWayOut, 0)
	s.requireFailover(hostFault{
		cause: "no response to pings",
		plant: dropIn("netdev", "ingress device eth2", "ip saddr "+internet.String()), clear: "nft delete table netdev fault",
	})
	s.waitFindings(noWayOut, 0)

	// A probe of a dead address does not overrule a real response.
	for _, node := range s.Nodes() {
		s.Agents[node].Kill()
	}
	s.StartAgentsOn(s.Nodes(), "--node-egress", "--egress-probe="+silent.String())
	s.waitFindings(noWayOut, 2)
	s.Eventually("a live trace works", func() error {
		_, body, err := s.Do(s.Ctx, http.MethodPost, fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=80", s.tenants[0].mac(1), internet), nil)
		return errors.Join(err, testsite.Contains(string(body), `"works":true`))
	})
}
