package agent

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"testing"

	"kvnet/internal/test/testseed"
)

// siteLayout is what varies between the workload's sites.
type siteLayout struct {
	// workers has the first worker of each VM. Only some sites have the replica, a second member of web's load balancer.
	workers map[string]string
	// mobile has the VMs that migrate, in two groups for the disturbances that move them in turn.
	mobile    [2][]string
	balancers map[string]balancerOptions
	// openEgress hides a lost conntrack entry at a server, whose response then passes as a new connection.
	openEgress      bool
	denied, revoked []forbiddenFlow
	// sharedPort is the traffic from one source port to one port of web.
	sharedPort sharedPortOptions
}

type balancerOptions struct {
	preserveClientAddress, sessionAffinity, targetPort bool
	// healthCheck is the check's type, or empty.
	healthCheck string
}

// forbiddenFlow names one of workloadSite.routes. Its port says which rule stops it.
type forbiddenFlow struct {
	route string
	port  uint16
}

// stoppedAt has the direction of the rule that stops each forbidden port.
var stoppedAt = map[uint16]string{portDenied: "ingress", portRevoked: "ingress", portDeniedEgress: "egress", portRevokedEgress: "egress"}

// Only the rules of a VM can stop a flow.
var (
	routesBetweenVMs = []string{"neighbour", "routed", "balancer from its network", "balancer from another network", "balancer of the database"}
	routesToVMs      = append([]string{"floating IP", "balancer from outside", "from the provider network"}, routesBetweenVMs...)
	routesFromVMs    = append([]string{"SNAT", "LAN", "provider network"}, routesBetweenVMs...)
)

// drawLayout depends on the seed and on the test's name, so one seed gives each disturbance another site.
func drawLayout(t *testing.T) siteLayout {
	t.Helper()
	r := rand.New(rand.NewPCG(testseed.Get(t), uint64(crc32.ChecksumIEEE([]byte(t.Name())))))
	oneIn := func(n int) bool { return r.IntN(n) == 0 }
	oneOf := func(values ...string) string { return values[r.IntN(len(values))] }
	l := siteLayout{workers: map[string]string{}, balancers: map[string]balancerOptions{}, openEgress: oneIn(4)}

	vms := []string{"consumer", "web", "database", "appliance"}
	if oneIn(2) {
		vms = append(vms, "replica")
	}
	for _, vm := range vms {
		l.workers[vm] = oneOf(w1, w2)
	}
	mobile := 2 + r.IntN(len(vms)-1)
	for i, vm := range r.Perm(len(vms))[:mobile] {
		l.mobile[i%2] = append(l.mobile[i%2], vms[vm])
	}
	for _, name := range []string{"web", "idle", "database"} {
		l.balancers[name] = balancerOptions{
			preserveClientAddress: oneIn(2), sessionAffinity: oneIn(3), targetPort: oneIn(2), healthCheck: oneOf("", "", "TCP", "PING"),
		}
	}

	forbid := func(ingressPort, egressPort uint16, atEgress bool) forbiddenFlow {
		if atEgress {
			return forbiddenFlow{oneOf(routesFromVMs...), egressPort}
		}
		return forbiddenFlow{oneOf(routesToVMs...), ingressPort}
	}
	for range 2 {
		l.denied = append(l.denied, forbid(portDenied, portDeniedEgress, oneIn(2) && !l.openEgress))
		l.revoked = append(l.revoked, forbid(portRevoked, portRevokedEgress, oneIn(2)))
	}
	l.sharedPort = sharedPortOptions{preserveClientAddress: oneIn(2), oldest: r.IntN(3)}
	return l
}

// placeBeside lets a further VM start and migrate with another.
func (l *siteLayout) placeBeside(vm, other string) {
	l.workers[vm] = l.workers[other]
	for i, group := range l.mobile {
		if slices.Contains(group, other) {
			l.mobile[i] = append(group, vm)
		}
	}
}

func (l siteLayout) forbidden() []forbiddenFlow { return slices.Concat(l.denied, l.revoked) }

func (f forbiddenFlow) String() string { return fmt.Sprintf("%q at %s", f.route, stoppedAt[f.port]) }

func (l siteLayout) String() string {
	return fmt.Sprintf("first workers: %v\nmobile VMs: %v\nload balancers: %+v\nopen egress: %t\ndenied: %v\nrevoked: %v\none source port: %+v",
		l.workers, l.mobile, l.balancers, l.openEgress, l.denied, l.revoked, l.sharedPort)
}

// webApart puts web on w2, and the VMs that talk to it on w1.
func webApart(l *siteLayout) {
	l.workers["consumer"] = w1
	l.workers["database"] = w1
	l.workers["web"] = w2
}

// preservedClient has connections that the consumer's port tracks under the VIP, and web's port under its own address.
func preservedClient(l *siteLayout) {
	webApart(l)
	delete(l.workers, "replica")
	l.mobile = [2][]string{{"web", "appliance"}, {"consumer"}}
	options := l.balancers["web"]
	options.preserveClientAddress = true
	l.balancers["web"] = options
	l.openEgress = false
	l.revoked[0] = forbiddenFlow{"balancer from its network", portRevoked}
}

// someLeaveW1 lets two VMs migrate from w1, while the database stays there.
func someLeaveW1(l *siteLayout) {
	for _, vm := range []string{"consumer", "appliance", "database"} {
		l.workers[vm] = w1
	}
	l.mobile = [2][]string{{"consumer"}, {"appliance"}}
}

// preservedNeighbour is preservedClient with both ends on w1.
func preservedNeighbour(l *siteLayout) {
	preservedClient(l)
	l.workers["web"] = w1
}

// clientAndTwoMembers lets the consumer take the replica's worker. Its rules do not allow the members' own port.
func clientAndTwoMembers(l *siteLayout) {
	preservedNeighbour(l)
	l.workers["replica"] = w2
	l.mobile = [2][]string{{"consumer", "web"}, {"replica"}}
	l.balancers["web"] = balancerOptions{preserveClientAddress: true, targetPort: true}
}
