package tenants

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testseed"
	"kvnet/northbound/api"
)

// TestBalancerClientsNeverWait changes the members of two load balancers that lead to the same ports. After each change,
// every client gets a response or a refusal, and which one depends only on the load balancer that it has asked.
func TestBalancerClientsNeverWait(t *testing.T) {
	t.Parallel()
	s := newRouterSite(t)
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, family := range []string{"IPv4", "IPv6"} {
		if family == "IPv6" {
			s.overIPv6()
		}
		for i, l := range drawn(s, []layoutPair{{vxlan, geneveBrInt}, {vlan, vlan}, {first: vxlanOnBrInt}}) {
			s.run(family+", "+l.String(), i == 0, func(s *site) {
				s.run("stopped", true, func(s *site) { s.newBalancerOracle(l).stopMembers() })
				s.run("deleted", true, func(s *site) { s.newBalancerOracle(l).deleteMembers() })
				s.run("DOWN in one", !s.IPv6, func(s *site) { s.newBalancerOracle(l).failChecks() })
				s.run("random", !s.IPv6, func(s *site) { s.newBalancerOracle(l).changeAtRandom(random) })
			})
		}
	}
}

// balancerOracle has a tenant with two load balancers, and knows what their clients must get.
type balancerOracle struct {
	*site
	web, admin *modelledBalancer
	running    hosts
	added      int // VMs so far
}

// modelledBalancer is a load balancer with the state of its members.
type modelledBalancer struct {
	*balancer
	checkPort uint16
	checked   bool
	// failedOpen says that no member was healthy before the last change.
	failedOpen bool
	listed     hosts
	healthy    map[*host]*probe.Service // what passes the check
	paths      []*balancedPath
}

// balancedPath is a client with an address of a load balancer, and its connection to each member.
type balancedPath struct {
	client  *host
	address netip.Addr
	held    map[*host]*probe.Connection
	// freed are the client's ports of connections that were reset. New connections take them first.
	freed []uint16
}

func (p *balancedPath) String() string { return fmt.Sprintf("from %s to %s", p.client.Name, p.address) }

// newBalancerOracle begins with two members in both load balancers.
func (s *site) newBalancerOracle(l layoutPair) *balancerOracle {
	s.T.Helper()
	web := s.newBalancer("red", l)
	web.withTargetPorts()
	admin := s.withVIP(web, 201)
	if s.IPv6 {
		s.RouteExternal6(web.Tenant)
	}
	client, insider := s.AddVM("client", web.clients, w1, 11), s.AddVM("insider", web.members, w2, 12)
	clients := hosts{client, insider}
	if web.clients != web.members && l.second.IsTunnel() {
		spoke := s.addTenantIn("spoke", l, spokeSubnets)
		clients = append(clients, s.AddVM("peer", spoke.First, w1, 11))
		s.peer(web.Tenant, spoke)
	}
	model := func(b *balancer, checkPort uint16) *modelledBalancer {
		m := &modelledBalancer{balancer: b, checkPort: checkPort, healthy: map[*host]*probe.Service{}}
		add := func(client *host, address netip.Addr) {
			m.paths = append(m.paths, &balancedPath{client: client, address: address, held: map[*host]*probe.Connection{}})
		}
		for _, c := range clients {
			add(c, b.vip)
		}
		if s.IPv6 {
			add(s.Upstream, b.vip)
		} else {
			public, _ := s.AddFloatingIP("fip", b.Router, "", b.vip)
			add(s.Upstream, public)
			add(client, public)
		}
		return m
	}
	o := &balancerOracle{site: s, web: model(web, 8080), admin: model(admin, 9090)}
	o.addVM()
	o.addVM()
	o.verify("at first")
	return o
}

func (o *balancerOracle) balancers() []*modelledBalancer { return []*modelledBalancer{o.web, o.admin} }

// addVM starts a healthy member of both load balancers.
func (o *balancerOracle) addVM() {
	o.added++
	vm := o.addMember(o.web.balancer, []string{w1, w2}[o.added%2], 20+o.added)
	o.running = append(o.running, vm)
	for _, b := range o.balancers() {
		o.toggleHealth(b, vm)
		o.toggleListed(b, vm)
	}
}

func (o *balancerOracle) toggleHealth(b *modelledBalancer, vm *host) {
	if service := b.healthy[vm]; service != nil {
		o.NoError(service.Close())
		delete(b.healthy, vm)
	} else {
		b.healthy[vm] = harness.ServeTCP(o.T, vm.NS, netip.AddrPortFrom(vm.Addr, b.checkPort))
	}
}

func (o *balancerOracle) toggleListed(b *modelledBalancer, vm *host) {
	if slices.Contains(b.listed, vm) {
		b.listed = withoutHost(b.listed, vm)
	} else {
		b.listed = append(b.listed, vm)
	}
	o.setMembers(b.balancer, b.listed...)
}

func (o *balancerOracle) toggleCheck(b *modelledBalancer) {
	var check any
	if b.checked = !b.checked; b.checked {
		check = refusalCheck(int(b.checkPort))
	}
	o.writeBalancer(b.balancer, object{"healthCheck": check})
}

// stop ends a VM without a shutdown. Its port stays, and still names its worker.
func (o *balancerOracle) stop(vm *host) {
	o.UpdatePort(vm, object{"deviceId": o.integrationBridgeOf(vm.Worker)})
	o.Unplug(vm)
	o.running = withoutHost(o.running, vm)
}

func (o *balancerOracle) delete(vm *host) {
	o.DeleteVM(vm)
	o.running = withoutHost(o.running, vm)
}

func withoutHost(all hosts, h *host) hosts {
	return slices.DeleteFunc(slices.Clone(all), func(other *host) bool { return other == h })
}

// stopMembers stops VMs that are present members of one load balancer, and former ones of the other.
func (o *balancerOracle) stopMembers() {
	for _, vm := range o.running {
		o.toggleListed(o.admin, vm)
		o.stop(vm)
		o.verify(vm.Name + " is stopped")
	}
}

// deleteMembers leaves one load balancer without members, and the other with members that have no port.
func (o *balancerOracle) deleteMembers() {
	for _, vm := range o.running {
		o.delete(vm)
		o.toggleListed(o.admin, vm)
		o.verify(vm.Name + " is deleted")
	}
}

func (o *balancerOracle) failChecks() {
	o.toggleCheck(o.web)
	o.toggleCheck(o.admin)
	for _, vm := range o.running {
		o.toggleHealth(o.admin, vm)
		o.verify(vm.Name + " fails the check of admin")
	}
}

func (o *balancerOracle) changeAtRandom(random *rand.Rand) {
	changes := 24
	if testing.Short() {
		changes = 8
	}
	o.toggleCheck(o.admin)
	for i := range changes {
		if len(o.running) == 0 {
			o.addVM()
		}
		b, vm := o.balancers()[random.IntN(2)], o.running[random.IntN(len(o.running))]
		kinds := []struct {
			name   string
			change func()
		}{
			{"add a VM", o.addVM},
			{"add or remove a member", func() { o.toggleListed(b, vm) }},
			{"change a member's health", func() { o.toggleHealth(b, vm) }},
			{"turn the check on or off", func() { o.toggleCheck(b) }},
			{"stop a VM", func() { o.stop(vm) }},
			{"delete a VM", func() { o.delete(vm) }},
		}
		kind := kinds[random.IntN(len(kinds))]
		kind.change()
		o.verify(fmt.Sprintf("change %d, %s (%s, %s)", i+1, kind.name, b.body["name"], vm.Name))
	}
}

// inUse returns the members that get new connections. It reads nothing of the other load balancer.
func (o *balancerOracle) inUse(b *modelledBalancer) hosts {
	running := slices.DeleteFunc(slices.Clone(b.listed), func(vm *host) bool { return !slices.Contains(o.running, vm) })
	healthy := slices.DeleteFunc(slices.Clone(running), func(vm *host) bool { return b.healthy[vm] == nil })
	if b.checked && len(healthy) > 0 {
		return healthy
	}
	return running
}

// verify checks the open connections of all paths, and new ones.
func (o *balancerOracle) verify(when string) {
	o.T.Helper()
	for _, b := range o.balancers() {
		o.awaitChecks(b)
	}
	o.settleAndPurge()
	for _, b := range o.balancers() {
		for _, p := range b.paths {
			for _, check := range []func(*modelledBalancer, *balancedPath) error{o.checkHeld, o.checkNewTCP, o.checkNewUDP} {
				if err := check(b, p); err != nil {
					o.T.Fatalf("%s: %s: %v", when, p, err)
				}
			}
		}
		b.failedOpen = !slices.ContainsFunc(o.inUse(b), func(vm *host) bool { return b.healthy[vm] != nil })
	}
}

// awaitChecks waits until the states of the running members are up to date.
func (o *balancerOracle) awaitChecks(b *modelledBalancer) {
	o.T.Helper()
	if !b.checked {
		return
	}
	o.Eventually("the health checks notice", func() error {
		var lb api.LoadBalancer
		body := o.Request(http.MethodGet, server.ObjectPath("loadbalancer", fmt.Sprint(b.body["name"])), nil).Body
		o.NoError(json.Unmarshal([]byte(body), &lb))
		for _, m := range lb.MemberStates {
			i := slices.IndexFunc(o.running, func(vm *host) bool { return vm.Addr.String() == *m.IP })
			if i >= 0 && (*m.State == "UNKNOWN" || (*m.State == "UP") != (b.healthy[o.running[i]] != nil)) {
				return errors.New(body)
			}
		}
		return nil
	})
}

// checkHeld expects that a member in use keeps its connections, and so does a former one that runs. All others are reset.
func (o *balancerOracle) checkHeld(b *modelledBalancer, p *balancedPath) error {
	for vm, c := range p.held {
		var want error
		if isFormer := !slices.Contains(b.listed, vm) && slices.Contains(o.running, vm); !isFormer && !slices.Contains(o.inUse(b), vm) {
			want = syscall.ECONNRESET
			delete(p.held, vm)
			p.freed = append(p.freed, c.LocalPort())
		}
		check := func() error {
			if err := c.Echo("ping", timeout); !errors.Is(err, want) {
				return fmt.Errorf("the connection to %s: got %w, want %v", vm.Name, err, want) //nolint:errorlint // want is no cause
			}
			return nil
		}
		if want != nil && b.failedOpen && slices.Contains(o.running, vm) {
			o.Eventually("a member that was in use while DOWN fails another check", check)
		} else if err := check(); err != nil {
			return err
		}
	}
	return nil
}

// checkNewTCP connects until the path has a connection to each member in use.
func (o *balancerOracle) checkNewTCP(b *modelledBalancer, p *balancedPath) error {
	const attempts = 200
	inUse := o.inUse(b)
	for range attempts {
		var port uint16
		if len(p.freed) > 0 {
			port, p.freed = p.freed[0], p.freed[1:]
		}
		c, err := probe.OpenTCPFrom(o.Within(timeout), p.client.NS, port, netip.AddrPortFrom(p.address, otherTCPPort))
		if len(inUse) == 0 && errors.Is(err, syscall.ECONNREFUSED) {
			return nil
		} else if err != nil {
			return fmt.Errorf("with %d members in use: %w", len(inUse), err)
		}
		o.T.Cleanup(func() { _ = c.Reset() }) // it may be closed already
		i := slices.IndexFunc(inUse, func(vm *host) bool { return vm.Service.HasConnection(c.Seen) })
		if i < 0 {
			return fmt.Errorf("the connection from %s has a member that is not in use", c.Seen)
		}
		p.held[inUse[i]] = c
		if !slices.ContainsFunc(inUse, func(vm *host) bool { return p.held[vm] == nil }) {
			return nil
		}
	}
	return fmt.Errorf("a member in use gets none of %d connections", attempts)
}

// checkNewUDP expects an echo, or "port unreachable" if no member is in use.
func (o *balancerOracle) checkNewUDP(b *modelledBalancer, p *balancedPath) error {
	var want error
	if len(o.inUse(b)) == 0 {
		want = syscall.ECONNREFUSED
	}
	if err := o.sendDatagram(p.client, netip.AddrPortFrom(p.address, otherUDPPort)); !errors.Is(err, want) {
		return fmt.Errorf("UDP: got %w, want %v", err, want) //nolint:errorlint // want is no cause
	}
	return nil
}

// sendDatagram sends from a new port until a response or an ICMP error comes, and returns that error.
func (s *site) sendDatagram(client *host, to netip.AddrPort) (err error) {
	var conn *net.UDPConn
	s.NoError(client.Do(func() (err error) {
		conn, err = net.DialUDP("udp", &net.UDPAddr{IP: client.Addr.AsSlice()}, net.UDPAddrFromAddrPort(to))
		return err
	}))
	s.T.Cleanup(func() { _ = conn.Close() }) // until then, no later flow gets its port
	for deadline := time.Now().Add(testsite.Timeout); ; {
		s.NoError(conn.SetDeadline(time.Now().Add(ovs.Patience(500 * time.Millisecond))))
		if _, err = conn.Write([]byte("ping")); err == nil {
			_, err = conn.Read(make([]byte, 16))
		}
		if timedOut, ok := errors.AsType[net.Error](err); !ok || !timedOut.Timeout() || time.Now().After(deadline) {
			return err
		}
	}
}
