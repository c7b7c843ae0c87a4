package agent

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

// waitLocalIPs waits until a number of a node's tunnel and BFD ports have a local_ip.
func (s *site) waitLocalIPs(node string, want int) {
	s.T.Helper()
	s.Eventually("the tunnels of "+node, func() error {
		if options := s.Shell(node, "ovs-vsctl --bare --columns=options find interface type=vxlan"); strings.Count(options, "local_ip") != want {
			return fmt.Errorf("%d should have a local_ip: %s", want, options)
		}
		return nil
	})
}

func TestTunnelsSendFromADataIPOnTheLoopback(t *testing.T) {
	testenv.Need(t, testenv.KernelDatapath) // in userspace, a tunnel ends only at the address of a bridge
	testenv.Alone(t)
	s := newSite(t, lab.BareConfig{Gateways: 2, Workers: 2}, 1, agentListen, tlsOnly)
	const ports = 3 // the tunnel, and BFD with each gateway
	s.Shell(w1, "ip address flush dev eth0; ip address add 10.0.0.111/24 dev eth0; ip link set lo up; ip address add 10.0.0.11/32 dev lo")
	s.StartAgentsOn([]string{w1}, "--tunnel-filter=false") // one of its routes becomes asymmetric
	s.StartAgentsOn(append([]string{w2}, s.Gateways...))
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(100)
	s.addRouter(red)
	s.waitLocalIPs(w1, ports)
	for _, gateway := range s.Gateways {
		s.WaitOutput(gateway, "ovs-vsctl --if-exists get interface bfd-0a00000b bfd_status:state", "up")
		s.waitLocalIPs(gateway, 0)
	}
	s.waitLocalIPs(w2, 0)
	s.testPackets = true
	s.waitFindings("tunnel", 0)

	requireNoLoss := s.startTraffic(red)
	s.Agents[w1].Kill()
	s.Agents[w1].Start()
	s.Agents[w1].WaitPage("/readyz", "")
	s.Shell(w1, "ip route replace 10.0.0.0/24 dev eth0 src 10.0.0.11")
	s.waitLocalIPs(w1, 0)
	// Other nodes accept the managementIp, and w2's tunnel filter would drop the dataIp on this path.
	s.Shell(w1, "ip route add 10.0.0.12 via 192.0.2.12")
	time.Sleep(4 * time.Second) // more than a pass of the agent
	s.waitLocalIPs(w1, 0)
	s.NoError(probe.Ping(s.Within(timeout), red.vm2.NS, vm1IP))
	requireNoLoss()

	s.Shell(w1, "ip route replace 10.0.0.12 dev eth0")
	s.waitLocalIPs(w1, ports)
}
