package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/workload"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/northbound/api"
)

// The audit's oracle runs traffic under an audit group, writes rules from the report alone, and removes the group.

func (s *site) read(path string, into any) {
	s.T.Helper()
	_, body, err := s.Do(s.Ctx, http.MethodGet, path, nil)
	s.NoError(errors.Join(err, json.Unmarshal(body, into)))
}

func (s *site) setField(kind, key, field string, value any) {
	s.T.Helper()
	var object testbed.Object
	s.read(server.ObjectPath(kind, key), &object)
	object[field] = value
	s.Update(kind, key, object)
}

func (s *site) auditOf(mac string) []api.LoggedConnection {
	s.T.Helper()
	var traffic api.Traffic
	s.read("/kvnet/v1/traffic/port/"+mac, &traffic)
	return slices.DeleteFunc(traffic.Connections, func(c api.LoggedConnection) bool { return c.Verdict != "audit" })
}

// replaceAudit gives a port only the rules that its report calls for. anyServer leaves the peers of egress open.
func (s *site) replaceAudit(mac string, anyServer bool) {
	s.T.Helper()
	var rules []testbed.Object
	for _, c := range s.auditOf(mac) {
		s.T.Logf("%s: %s %s/%d %s %v", mac, c.Direction, c.Protocol, c.Port, c.Peer, c.Peers)
		peer := netip.MustParseAddr(c.Peer)
		if anyServer && c.Direction == "egress" {
			c.Peers = &[]string{netip.PrefixFrom(peer, 0).Masked().String()}
		} else if c.Peers == nil {
			c.Peers = &[]string{netip.PrefixFrom(peer, peer.BitLen()).String()}
		}
		for _, prefix := range *c.Peers {
			rule := testbed.Object{"direction": c.Direction, "protocol": c.Protocol}
			if c.Port != 0 {
				rule = portRule(c.Direction, c.Protocol, int(c.Port))
			}
			rule["remoteIpPrefix"] = prefix
			if peer.Is6() {
				rule["etherType"] = "IPv6"
			}
			rules = append(rules, rule)
		}
	}
	id := "needed-" + mac[len(mac)-2:]
	s.Create(s.Ctx, "security-group", testbed.GroupBody(id, rules...))
	s.setField("port", mac, "securityGroups", []string{id})
}

// waitReported sends a marker from vm1 to vm2, and waits until the reports of both workers have it.
func (s *loggedSite) waitReported(marker uint16) {
	s.T.Helper()
	s.WaitInstalled(s.Ctx)
	s.Eventually("a marker in the reports", func() error {
		s.send(s.red.vm1, vm2IP, marker, 1).Close()
		for _, mac := range []string{s.red.mac(1), s.red.mac(2)} {
			if !slices.ContainsFunc(s.auditOf(mac), func(c api.LoggedConnection) bool { return c.Port == marker }) {
				return fmt.Errorf("that of %s lacks it", mac)
			}
		}
		return nil
	})
}

// heartbeat returns a function that floods a datagram from vm2, and waits until vm1 has it.
func (s *loggedSite) heartbeat(to netip.AddrPort) func() error {
	network := "udp4"
	if to.Addr().Is6() {
		network = "udp6"
	}
	var receiver *net.UDPConn
	s.NoError(s.red.vm1.NS.Bind(func() (err error) {
		receiver, err = net.ListenUDP(network, &net.UDPAddr{Port: int(to.Port())})
		return err
	}))
	s.T.Cleanup(func() { receiver.Close() })
	return func() error {
		s.send(s.red.vm2, to.Addr(), to.Port(), 1).Close()
		s.NoError(receiver.SetReadDeadline(time.Now().Add(attempt)))
		if _, err := receiver.Read(make([]byte, 1)); err != nil {
			return fmt.Errorf("a heartbeat to %s: %w", to, err)
		}
		return nil
	}
}

// clients returns a function that uses one port of vm1 from twelve addresses of vm2.
func (s *loggedSite) clients() func() error {
	s.setField("port", s.red.mac(2), "allowedAddresses", []string{"10.10.0.64/26"})
	service := harness.ServeUDP(s.T, s.red.vm1.NS, netip.AddrPortFrom(vm1IP, 53)).Address
	var all []netip.Addr
	for i := range byte(12) {
		all = append(all, netip.AddrFrom4([4]byte{10, 10, 0, 64 + 5*i}))
		s.NoError(s.red.vm2.NS.IP(s.Ctx, "address", "add", all[i].String()+"/32", "dev", "eth0"))
	}
	return func() error {
		for _, ip := range all {
			if err := probe.AskUDPFrom(s.Within(attempt), s.red.vm2.NS, ip, service); err != nil {
				return fmt.Errorf("client %s: %w", ip, err)
			}
		}
		return nil
	}
}

// addNeighbour adds a third VM on w1, which shares its conntrack entries with vm1.
func (s *loggedSite) addNeighbour() *lab.Host {
	n := tenantNetwork("net1", s.red.segment)
	c := n.Guest("vm1-3", s.red.mac(3), "10.10.0.13")
	return s.AddGuest(n, w1, c, n.ID)
}

func TestRulesFromAnAuditBreakNothing(t *testing.T) {
	harness.LongUnless(t, ovs.VirtualClock())
	testenv.Alone(t)
	s := newLoggedSite(t, 1)
	s.StartAgentsOn([]string{w2})
	s.WaitTLSOnly(w2)
	open := testbed.GroupBody("net1", inBothFamilies(testbed.Object{"direction": "egress"}, testbed.Object{"direction": "ingress"})...)
	s.Update("security-group", "net1", open)
	neighbour := s.addNeighbour()
	uses := []func() error{s.clients()}
	for _, to := range []string{"224.0.0.1:5405", "10.10.0.255:5406", "[ff02::1]:5407"} {
		uses = append(uses, s.heartbeat(netip.MustParseAddrPort(to)))
	}
	s.WaitInstalled(s.Ctx)

	// Each flow has its own port, so that no other one's rule can save it.
	var paths []workload.Path
	for _, kind := range []workload.Kind{workload.Bulk, workload.ClientFirst, workload.ServerFirst, workload.OneWay, workload.Subscription} {
		add := func(from, to *lab.Host, ip netip.Addr) {
			address := netip.AddrPortFrom(ip, uint16(8000+len(paths)))
			paths = append(paths, workload.Path{Name: address.String(), Client: from.NS, Servers: []*netns.NS{to.NS}, To: address, Kinds: []workload.Kind{kind}})
		}
		add(s.red.vm2, s.red.vm1, vm1IP)
		add(s.red.vm1, s.red.vm2, inFamily(model.IPv6, vm2IP))
		add(neighbour, s.red.vm1, vm1IP)
	}
	traffic := s.StartWorkload(workload.Config{Checks: 2}, paths...)
	check := func(when string) {
		err := traffic.Check(noLoss).Err()
		for _, use := range uses {
			err = errors.Join(err, use())
		}
		if err != nil {
			t.Fatalf("%s:\n%v", when, err)
		}
	}

	s.setField("security-group", "net1", "audit", true)
	s.waitReported(1)
	check("during the audit")
	s.waitReported(2)
	if slices.ContainsFunc(s.auditOf(s.red.mac(2)), func(c api.LoggedConnection) bool { return c.Direction == "ingress" && c.Port == 5405 }) {
		t.Error("the sender of a flood is reported as its receiver")
	}
	for vm := 1; vm <= 3; vm++ {
		s.replaceAudit(s.red.mac(vm), false)
	}
	s.WaitInstalled(s.Ctx)
	if s.heartbeat(netip.AddrPortFrom(vm1IP, 9))() == nil {
		t.Error("a port that nobody has used is still open")
	}
	check("after the audit")
}

func TestWorkloadSurvivesRulesFromItsAudit(t *testing.T) {
	harness.Long(t)
	testenv.Need(t, testenv.KernelDatapath, testenv.VirtualClock)
	s := newWorkloadSite(t, disturbance{noFabric: true, nodes: oneGateway, steps: make([]step, 2)})
	s.setField("security-group", "team", "audit", true)
	s.settle()
	s.NoError(s.traffic.Check(noLoss).Err())
	time.Sleep(5 * time.Second) // agents report every three
	for _, vm := range s.vms {
		if !vm.isPlain {
			s.replaceAudit(vm.mac, true) // each check has other silent hosts
		}
	}
	s.settle()
	s.NoError(s.traffic.Check(noLoss).Err())
}

func TestAnAuditLogsEachOlderConnectionOnceAndDropsNoPacket(t *testing.T) {
	harness.LongUnless(t, !ovs.InKernel()) // the oracle is the kernel's short test
	t.Parallel()
	s := newLoggedSite(t, 1)
	s.shrinkShare()
	var pool []*net.UDPConn
	for range 200 { // four times what the meter passes at once
		conn := s.send(s.red.vm1, vm2IP, echoPort)
		defer conn.Close()
		pool = append(pool, conn)
	}
	use := func() {
		for i, conn := range pool {
			_, err := conn.WriteToUDPAddrPort([]byte{0}, netip.AddrPortFrom(inFamily(model.Families[i%2], vm2IP), echoPort))
			s.NoError(errors.Join(err, conn.SetReadDeadline(time.Now().Add(timeout))))
			_, err = conn.Read(make([]byte, 1))
			s.NoError(err)
		}
	}
	useUntil := func(what string, done func() bool) {
		s.Eventually(what, func() error {
			if use(); done() {
				return nil
			}
			time.Sleep(time.Second) // the meter refills
			return errors.New("not yet")
		})
	}
	use()
	s.setField("security-group", "net1", "audit", true)
	useUntil("a line for each connection", func() bool {
		return len(slices.DeleteFunc(s.lines(), func(l logLine) bool { return l.Verdict != "audit" || l.DestinationPort != echoPort })) >= len(pool)
	})
	if ovs.VirtualClock() { // a slow machine may stay within the rate
		s.waitLost("audit")
	}

	s.waitLog(s.Agents[w1].Path("agent/names.json"), `"audit"`)
	s.Agents[w1].Kill()
	restart := time.Now()
	s.Agents[w1].Start()
	useUntil("a report of the new agent", func() bool {
		return slices.ContainsFunc(s.auditOf(s.red.mac(1)), func(c api.LoggedConnection) bool { return c.Port == echoPort && c.Time.After(restart) })
	})
	s.waitLog(s.Agents[w1].Path("agent.log"), `"lost":1,"reason":"restart","uncounted":true}`)
	s.waitLines("audit", echoPort, len(pool))

	// The idle ports have no interface, so they get floods together.
	s.send(s.red.vm2, netip.MustParseAddr("10.10.0.255"), echoPort, 1).Close()
	s.waitResponse(s.trafficPath(101), `"direction":"ingress","protocol":"udp","peer":"10.10.0.12"`)
}
