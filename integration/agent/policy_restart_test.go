package agent

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/model"
)

// deniedSite has a VM on w1 whose group allows everything, and a Deny for one UDP port. Datagrams to that port and
// to the next keep coming, in both directions and families. Only the switch of w1 stands in their way.
type deniedSite struct {
	*site
	stopSwitch        func()
	closed            []*probe.Service
	attempts, markers []*probe.Stream
}

func newDeniedSite(t *testing.T, servers int) *deniedSite {
	t.Helper()
	const deniedPort, segment = 2500, 1
	s := &deniedSite{site: newSite(t, lab.BareConfig{Workers: 2}, servers, agentListen, tlsOnly)}
	s.dualStack = true
	s.startAgents(s.nodes())
	s.stopSwitch = s.superviseSwitch()
	s.waitComplete(s.nodes()...)
	var rules []testbed.Object
	for _, direction := range []string{"ingress", "egress"} {
		rules = append(rules, testbed.Object{"direction": direction, "protocol": "udp", "portRangeMin": deniedPort, "portRangeMax": deniedPort})
	}
	// The policy is older than the port, so it holds as soon as the VM has any traffic.
	s.Create(s.ctx, "firewall-policy", testbed.Object{
		"name": "deny", "priority": 100, "action": "Deny", "log": "All", "ports": []string{tenant{segment: segment}.mac(1)}, "rules": rules,
	})
	red := s.addTenant(segment)
	t.Cleanup(s.stopStreams)
	for _, f := range model.Families {
		s.keepTrying(red.vm1, red.vm2, netip.AddrPortFrom(inFamily(f, vm2IP), deniedPort))
		s.keepTrying(red.vm2, red.vm1, netip.AddrPortFrom(inFamily(f, vm1IP), deniedPort))
	}
	s.requireDenied("the start")
	s.WaitInstalled(s.ctx)
	return s
}

func (s *deniedSite) keepTrying(from, to *lab.Host, denied netip.AddrPort) {
	s.t.Helper()
	allowed := netip.AddrPortFrom(denied.Addr(), denied.Port()+1)
	s.closed = append(s.closed, harness.ServeUDP(s.t, to.NS, denied))
	harness.ServeUDP(s.t, to.NS, allowed)
	attempts, err := probe.StartUDP(from.NS, denied, ovs.Patience(5*time.Millisecond))
	s.must(err)
	s.attempts = append(s.attempts, attempts)
	markers, err := probe.StartUDP(from.NS, allowed, ovs.Patience(20*time.Millisecond))
	s.must(err)
	s.markers = append(s.markers, markers)
}

// stopStreams stops all at once, because each waits for late responses.
func (s *deniedSite) stopStreams() {
	var stopping sync.WaitGroup
	for _, stream := range slices.Concat(s.attempts, s.markers) {
		stopping.Go(func() { stream.Stop() })
	}
	stopping.Wait()
}

func (s *deniedSite) waitResponses(after string, streams []*probe.Stream) {
	s.t.Helper()
	for i, stream := range streams {
		enough := stream.Answered() + 3
		s.eventually("responses after "+after, func() error {
			if got := stream.Answered(); got < enough {
				return fmt.Errorf("%d of %d from %s", got, enough, s.closed[i].Address.Addr())
			}
			return nil
		})
	}
}

// requireDenied waits until allowed datagrams pass, and fails if a denied one has ever arrived.
func (s *deniedSite) requireDenied(after string) {
	s.t.Helper()
	s.waitResponses(after, s.markers)
	for _, service := range s.closed {
		if n := len(service.Peers()); n > 0 {
			s.t.Fatalf("after %s, %d datagrams have reached %s", after, n, service.Address)
		}
	}
}

// requireDeniedUnderServer is requireDenied once a server has compared the switches' rules with its own.
func (s *deniedSite) requireDeniedUnderServer(after string) {
	s.t.Helper()
	s.waitComplete(s.nodes()...)
	s.WaitInstalled(s.ctx)
	s.requireDenied(after)
}

// requireOpenWithoutPolicy shows that nothing else has stopped the attempts.
func (s *deniedSite) requireOpenWithoutPolicy() {
	s.t.Helper()
	s.Must(s.ctx, http.MethodDelete, server.ObjectPath("firewall-policy", "deny"), nil)
	s.waitResponses("the policy's deletion", s.attempts)
}

func TestADenyHoldsThroughRestarts(t *testing.T) {
	t.Parallel()
	s := newDeniedSite(t, 1)
	s.must(s.Kill())
	s.agents[w1].kill()
	s.requireDenied("the end of server and agent")

	s.stopSwitch()
	s.startSwitch(switchRunning)
	s.requireDenied("the switch's start with saved rules")

	s.must(s.Start(s.ctx))
	s.agents[w1].start()
	s.agents[w1].waitPage("/readyz", "")
	s.requireDeniedUnderServer("the start of server and agent")
	s.requireOpenWithoutPolicy()
}

func TestADenyHoldsThroughCrashesInACluster(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newDeniedSite(t, 3)
	for _, m := range s.Servers {
		s.must(m.Kill())
	}
	var starts errgroup.Group // none is ready without a quorum
	for _, m := range s.Servers {
		starts.Go(func() error { return m.Start(s.ctx) })
	}
	s.must(starts.Wait())
	s.requireDeniedUnderServer("a restart of all servers")

	s.stopSwitch()
	s.startSwitch(switchRunning)
	s.requireDeniedUnderServer("a restart of the switch")

	crashed := s.shell(w1, switchPID)
	s.shell(w1, "kill -KILL "+crashed)
	s.waitOutput(w1, "pid=$("+switchPID+") && [ $pid != "+crashed+" ] && ovs-ofctl -O OpenFlow13 dump-flows br-int || true", "cookie=0x6b")
	s.requireDeniedUnderServer("a crash of the switch")
	s.requireOpenWithoutPolicy()
}

func TestADenyHoldsThroughARestore(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newDeniedSite(t, 1)
	restore := s.backUp()
	restore()
	s.addTenant(2) // shows that the restored server writes rules
	s.requireDeniedUnderServer("the restore")
	s.requireOpenWithoutPolicy()
}
