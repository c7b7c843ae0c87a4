package kubelets

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"kvnet/integration/kubernetes/internal/testcluster"
)

// The guest is in the network near. One router joins it to far.
var near, far = tenant{"near", 30}, tenant{"far", 40}

const (
	balancedRouter = `
---
apiVersion: kubevirt.io/v1
kind: VirtualRouter
metadata: {name: balanced}
spec: {name: balanced, mac: "02:00:00:00:01:30", internal: [near, far]}
`
	echoPort = 7
)

// vip is that of the load balancer whose only member has the address last.
func (n tenant) vip(last byte) netip.AddrPort {
	return netip.AddrPortFrom(n.address(100+last), servicePort)
}

func (n tenant) address(last byte) netip.Addr {
	return netip.AddrFrom4([4]byte{10, n.segment, 0, last})
}

// balancedVM is a VM with a load balancer of its own.
func (n tenant) balancedVM(role string, last byte) string {
	return n.vm(role, fmt.Sprintf(`interfaces: '[{"network":"%s","ipAddress":"%s"}]'`, n.name, n.address(last))) + fmt.Sprintf(`
---
apiVersion: kubevirt.io/v1
kind: LoadBalancer
metadata: {name: %[1]s-%[2]s}
spec:
  name: %[1]s-%[2]s
  networkId: %[1]s
  vip: %[3]s
  members: [%[4]s]
  preserveClientAddress: true
  rules: [{protocol: TCP, portRangeMin: %[5]d, portRangeMax: %[5]d, targetPort: %[6]d}]
`, n.name, role, n.vip(last).Addr(), n.address(last), servicePort, echoPort)
}

// testBalancedGuest migrates a guest that is both a member and a client of load balancers. Its peers are in its own
// network and in another one, and each is once on the source and once on the target.
func testBalancedGuest(t *testing.T, c *testcluster.Cluster) {
	const guestHost, peerHost = 11, 12
	manifests := near.network() + far.network() + balancedRouter +
		near.balancedVM("guest", guestHost) + near.balancedVM("peer", peerHost) + far.balancedVM("peer", peerHost)
	c.Apply(t, manifests)
	t.Cleanup(func() {
		if _, err := c.Feed(manifests, "kubectl delete -f -"); err != nil {
			t.Error(err)
		}
	})
	guest := c.StartGuest(t, "kvnet", "near-guest", "w1")
	peers := map[tenant]*testcluster.VM{near: c.StartVM(t, "kvnet", "near-peer", "w1"), far: c.StartVM(t, "kvnet", "far-peer", "w2")}
	c.Run(t, "kubectl wait --for condition=Ready --timeout 3m loadbalancers.kubevirt.io near-guest near-peer far-peer")

	for _, target := range []string{"w2", "w1"} {
		var checks []func()
		for n, peer := range peers {
			for _, busy := range []bool{false, true} {
				toGuest, err := dial(peer.NS, "tcp", near.vip(guestHost))
				if err != nil {
					t.Fatal(err)
				}
				what := fmt.Sprintf("to %s, peer in %s, busy: %t", target, n.name, busy)
				checks = append(checks,
					holdEcho(t, "member migrates "+what, toGuest, busy),
					holdEcho(t, "client migrates "+what, acceptFromGuest(t, guest, peer, n.vip(peerHost)), busy))
			}
		}
		guest.Migrate(t, target)
		c.Until(t, testcluster.Kvnet+"describe port "+guest.MAC+" | grep -i binding", target)
		for _, check := range checks {
			check()
		}
	}
}

// acceptFromGuest has the guest connect to a VIP and echo, and returns the member's end.
func acceptFromGuest(t *testing.T, guest, member *testcluster.VM, vip netip.AddrPort) net.Conn {
	t.Helper()
	var listener *net.TCPListener
	if err := member.NS.Do(func() (err error) {
		listener, err = net.ListenTCP("tcp4", &net.TCPAddr{Port: echoPort})
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	_, err := guest.Exec(fmt.Sprintf("nc %s %d -e cat &", vip.Addr(), vip.Port()))
	if err = errors.Join(err, listener.SetDeadline(time.Now().Add(testcluster.Limit))); err != nil {
		t.Fatal(err)
	}
	conn, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if seen := netip.MustParseAddrPort(conn.RemoteAddr().String()).Addr(); seen != guest.IP {
		t.Errorf("%s sees the guest as %s, want %s", member.Name, seen, guest.IP)
	}
	return conn
}

// holdEcho keeps a connection to an echo idle or in use. check requires that it still works, and closes it.
func holdEcho(t *testing.T, what string, conn net.Conn, busy bool) (check func()) {
	t.Helper()
	t.Cleanup(func() { _ = conn.Close() })
	echo(t, conn, what)
	stop, result := make(chan struct{}), make(chan error, 1)
	go func() {
		var tick <-chan time.Time
		if busy {
			tick = time.Tick(50 * time.Millisecond)
		}
		var err error
		for last := false; !last && err == nil; {
			select {
			case <-tick:
			case <-stop:
				last = true
			case <-t.Context().Done():
				return
			}
			err = tryEcho(conn, what)
		}
		result <- err
	}()
	return func() {
		t.Helper()
		close(stop)
		if err := errors.Join(<-result, conn.Close()); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
}
