package kubernetes

import (
	"context"
	"errors"
	"flag"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

var quietTime = flag.Duration("quiet", time.Hour, "how long TestAQuietHour lasts; at least 15m")

const (
	requestInterval = 10 * time.Second
	// quietPeriod is the time between two counts. It exceeds the two minutes for which conntrack keeps a closed connection.
	quietPeriod = 5 * time.Minute
)

// steadyClient connects to one address again and again, and holds one more connection through each period.
type steadyClient struct {
	from *netns.NS
	to   netip.AddrPort
	held *probe.Connection
}

// quietSite is a cluster in which nothing changes.
type quietSite struct {
	tenant
	guests  []*netns.NS
	clients []*steadyClient
}

// TestAQuietHour finds what piles up, or fails only when source ports come round again.
func TestAQuietHour(t *testing.T) {
	testenv.Need(t, testenv.APIServer, testenv.VirtualClock)
	periods := int(*quietTime / quietPeriod)
	if periods < 3 {
		t.Fatalf("-quiet must be at least %s", 3*quietPeriod)
	}
	ctx := harness.Context(t, 2**quietTime)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true})
	k.must(t, ctx, "kubectl apply -f ../../deploy/examples/provider-network.yaml")
	s := &quietSite{tenant: tenant{k, t, ctx, "default"}}
	outside := harness.ServeTCP(t, k.Host(lab.External).NS, netip.AddrPortFrom(PeerIP, 443)).Address
	s.addTeam("blue", outside)
	s.addTeam("red", outside)
	s.stored("/loadbalancer", `"UP"`, `!"UNKNOWN"`, `!"DOWN"`)

	var first map[string]int
	for period := 1; period <= periods; period++ {
		s.runPeriod(period == (periods+1)/2)
		counts := s.count()
		t.Logf("after %s: %v", time.Duration(period)*quietPeriod, counts)
		if first == nil {
			first = counts
		}
		for _, what := range slices.Sorted(maps.Keys(counts)) {
			// Entries and learned rules come and go. A leak of one a minute exceeds this margin within the hour.
			if counts[what] > first[what]+10+first[what]/25 {
				t.Errorf("%s have grown from %d to %d", what, first[what], counts[what])
			}
		}
	}
}

// addTeam applies the example, with two members, a client in the other network, and more Services of the same VMs.
func (s *quietSite) addTeam(namespace string, outside netip.AddrPort) {
	n := s.newTenant(s.ctx, s.t, namespace)
	n.kubectl("apply -f ../../deploy/examples/team-vms.yaml")
	start := func(name, node string) *netns.NS {
		v := n.vm(n.ctx, n.t, namespace, name)
		n.run(v.Start(node))
		n.serve(v)
		s.guests = append(s.guests, v.NS())
		return v.NS()
	}
	start("web-1", "w1")
	web := start("web-2", "w2")
	db := start("db-1", "w2")
	for _, name := range []string{"api", "admin"} {
		n.apply("---\n{apiVersion: v1, kind: Service, metadata: {name: " + name + "}, spec: {type: LoadBalancer, loadBalancerClass: kvnet.io/lb, " +
			"allocateLoadBalancerNodePorts: false, selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}}")
		n.reachable(name)
	}
	public := n.reachable("web")
	var balancer struct{ VIP netip.Addr }
	s.check(s.Servers[0].Read(s.ctx, networking+"/loadbalancer/"+namespace+"%2Fweb", &balancer))
	vip := netip.AddrPortFrom(balancer.VIP, public.Port())
	s.clients = append(s.clients,
		&steadyClient{from: s.Host(lab.External).NS, to: public},
		&steadyClient{from: db, to: public},
		&steadyClient{from: db, to: vip},
		&steadyClient{from: web, to: vip},
		&steadyClient{from: db, to: outside})
}

func (s *quietSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *quietSite) runPeriod(restart bool) {
	for _, c := range s.clients {
		c.held = s.open(c)
	}
	if restart {
		s.withoutLeader(s.request)
	}
	for range quietPeriod / requestInterval {
		time.Sleep(requestInterval)
		s.request()
		_, body, err := s.Servers[0].Do(s.ctx, "GET", networking+"/loadbalancer", nil)
		s.check(err)
		if states := string(body); strings.Contains(states, `"DOWN"`) || !strings.Contains(states, `"UP"`) {
			s.t.Fatalf("not all members are healthy: %s", body)
		}
	}
	for _, c := range s.clients {
		s.check(errors.Join(c.held.Echo("after a pause", time.Second), c.held.Close()))
	}
}

// open leaves no time for a retransmission.
func (s *quietSite) open(c *steadyClient) *probe.Connection {
	ctx, cancel := context.WithTimeout(s.ctx, 900*time.Millisecond)
	defer cancel()
	conn, err := probe.OpenTCP(ctx, c.from, c.to)
	s.check(err)
	s.check(conn.Echo("request", time.Second))
	return conn
}

// request has each client close one connection, and reset another.
func (s *quietSite) request() {
	for _, c := range s.clients {
		s.check(s.open(c).Close())
		s.check(s.open(c).Reset())
	}
}

// count returns the numbers of all that must not grow.
func (s *quietSite) count() map[string]int {
	counts := map[string]int{}
	lines := func(ns *netns.NS, command ...string) int {
		out, err := ns.Command(s.ctx, command[0], command[1:]...).Output()
		s.check(err)
		return strings.Count(string(out), "\n")
	}
	for _, guest := range s.guests {
		counts["the guests' sockets"] += lines(guest, "ss", "-Htn") // without TIME-WAIT
	}
	counts["the server's sockets"] = lines(s.Servers[0].NS, "ss", "-Htun")
	for _, name := range slices.Concat(s.Gateways, s.Workers) {
		node := s.Node(name)
		// Members are chosen at random, so only the sum of the nodes is steady.
		counts["conntrack entries"] += lines(node.NS, "conntrack", "-L")
		rules, err := node.Shell(s.ctx, "ovs-vsctl list-br | xargs -n 1 ovs-ofctl -O OpenFlow13 --no-stats dump-flows")
		s.check(err)
		counts["rules on "+name] = strings.Count(rules, "\n")
	}
	return counts
}
