package agent

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/model"
)

// cutControl keeps a node from the server, while it goes on forwarding.
func (s *site) cutControl(node string) (reconnect func()) {
	return s.rejectServer(node, s.Servers[0].Host, "meta l4proto tcp")
}

// cutOVSDB leaves the node's switches connected.
func (s *site) cutOVSDB(node string) (reconnect func()) {
	return s.rejectServer(node, s.Servers[0].Host, "tcp dport { 6650, 6651 }") // without and with TLS
}

func (s *site) rejectServer(node, host, match string) (reconnect func()) {
	s.T.Helper()
	nft := func(script string) { s.NoError(s.Node(node).NS.Command(s.Ctx, "nft", script).Run()) }
	nft(fmt.Sprintf(`add table inet cut
		add chain inet cut in { type filter hook input priority 0; }
		add rule inet cut in ip saddr %s %s reject with tcp reset`, host, match))
	return func() { nft("delete table inet cut") }
}

func newReuseSite(t *testing.T, gateways int, flags ...string) *site {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Gateways: gateways, Workers: 2}, 1, flags...)
	s.waitComplete(s.Nodes()...)
	s.Create(s.Ctx, "security-group", testbed.GroupBody("open", testbed.Object{"direction": "ingress"}, testbed.Object{"direction": "egress"}))
	return s
}

func (s *site) addVLAN(id string, vlan uint32) testbed.Network {
	n := testbed.Network{ID: id, CIDR: "10.20.0.0/24", Type: model.NetworkVLAN, Segment: vlan, MTU: 1400}
	s.Create(s.Ctx, "network", n.Body())
	return n
}

func guestMAC(host int) string { return fmt.Sprintf("fa:16:3e:20:00:%02x", host) }

func (s *site) addGuest(n testbed.Network, host int, worker string) *lab.Host {
	c := n.Guest(fmt.Sprint("guest", host), guestMAC(host), n.Address(host).String())
	return s.AddGuest(n, worker, c, "open")
}

// addGuests adds two VMs that reach each other, and returns the first, which is on w1.
func (s *site) addGuests(n testbed.Network, host int, second string) *lab.Host {
	s.T.Helper()
	vm := s.addGuest(n, host, w1)
	s.addGuest(n, host+1, second)
	s.NoError(probe.Ping(s.Within(timeout), vm.NS, n.Address(host+1)))
	return vm
}

func (s *site) removeWithGuests(n testbed.Network, host int) {
	s.Delete("port", guestMAC(host))
	s.Delete("port", guestMAC(host+1))
	s.Delete("network", n.ID)
}

// expectApart pings for as long as the leader takes to report that something waits for w2.
func (s *site) expectApart(from *lab.Host, to netip.Addr, change func()) {
	s.T.Helper()
	stream, err := probe.StartPing(from.NS, to, 20*time.Millisecond)
	s.NoError(err)
	change()
	s.waitResponse("/kvnet/v1/flows", "not confirmed by w2")
	if result := stream.Stop(); len(result.Lost) != result.Sent {
		s.T.Errorf("pings of another tenant: %s", result)
	}
}

func TestAVLANWaitsOnlyForANodeThatHasIt(t *testing.T) {
	s := newReuseSite(t, 0)
	red := s.addVLAN("red", 20)
	s.addGuests(red, 10, w2)
	local := s.addVLAN("local", 30)
	s.addGuests(local, 20, w1)
	reconnect := s.cutControl(w2)

	s.removeWithGuests(red, 10)
	again := s.addVLAN("red", 20)
	vm := s.addGuest(again, 30, w1)
	s.expectApart(vm, red.Address(11), func() { s.addGuest(again, 31, w1) })
	s.waitFindings("it may have old rules", 1)

	s.NoError(s.Server.Stop())
	s.NoError(s.Server.Start(s.Ctx))
	s.removeWithGuests(local, 20)
	s.addGuests(s.addVLAN("next", 30), 40, w1)

	reconnect()
	s.NoError(probe.Ping(s.Within(timeout), vm.NS, again.Address(31)))
}

// Without its last tunnel network, a node's br-tun has no desired rules.
func TestTheLastSegmentOfANodeWaitsForIt(t *testing.T) {
	s := newReuseSite(t, 0)
	red := s.addTenant(1)
	s.cutControl(w2)
	s.Delete("port", red.mac(1))
	s.Delete("port", red.mac(2))
	s.Delete("network", "net1")
	s.Eventually("a finding about the segment", func() error {
		found, err := s.findings("it may have old rules")
		return errors.Join(err, testsite.Contains(fmt.Sprint(found), "segment 1"))
	})
}

func TestARestoredVLANWaitsForANodeThatIsCutOff(t *testing.T) {
	s := newReuseSite(t, 0)
	red := s.addVLAN("red", 20)
	vm := s.addGuests(red, 10, w1)
	green := s.addVLAN("green", 30)
	s.addGuests(green, 20, w2)
	restore := s.BackUp()
	s.removeWithGuests(red, 10)
	blue := s.addVLAN("blue", 20)
	s.addGuests(blue, 30, w2)
	reconnect := s.cutControl(w2)

	s.expectApart(vm, blue.Address(31), restore)
	s.waitFindings("unknown since the restore", 1)
	s.addGuests(green, 40, w1) // a running network waits for nobody

	reconnect()
	s.NoError(probe.Ping(s.Within(timeout), vm.NS, red.Address(11)))
	s.waitFindings("unknown since the restore", 0)
}

func TestAFloatingIPWaitsForTheGatewayOfItsFormerTenant(t *testing.T) {
	s := newReuseSite(t, 1)
	red := s.addTenant(1)
	blue := s.addTenant(2)
	s.addRouter(red)
	s.Create(s.Ctx, "router", testbed.RouterBody("blue", "fa:16:3e:01:00:02", "external", "172.16.0.20", "net2"))
	address := netip.MustParseAddr("172.16.0.50")
	create := func(router, vm string) {
		s.Create(s.Ctx, "floating-ip", testbed.Object{
			"id": "web", "routerName": router, "networkName": "external", "floatingIp": address, "vmName": vm, "fixedIp": vm1IP,
		})
	}
	reaches := func(vm *lab.Host, port uint16) {
		harness.ServeTCP(t, vm.NS, netip.AddrPortFrom(vm1IP, port))
		s.Eventually("the floating IP", func() error {
			_, err := probe.AskTCP(s.Within(time.Second), s.Lab.Host(lab.External).NS, 0, netip.AddrPortFrom(address, port))
			return err
		})
	}
	create("router", "vm1-1")
	reaches(red.vm1, 80)

	reconnect := s.cutControl(gw1)
	s.Delete("floating-ip", "web")
	create("blue", "vm2-1")
	s.waitResponse("/kvnet/v1/flows", "previous holder of address 172.16.0.50 (not confirmed by gw1)")
	s.waitResponse("/kvnet/v1/hold-downs", `{"value":"address 172.16.0.50","nodes":["gw1"]}`)
	if n, _, err := s.Metric(s.Ctx, `kvnet_hold_downs{node="gw1"}`); n != 1 || err != nil {
		t.Errorf("the metric counts %v hold-downs for gw1, want 1: %v", n, err)
	}
	reconnect()
	reaches(blue.vm1, 81)
}

func TestARefusedRuleKeepsNoZoneFromOtherTenants(t *testing.T) {
	s := newReuseSite(t, 1, "--snat-zone-base=16381") // two zones
	red := s.addTenant(1)
	blue := s.addTenant(2)
	s.Create(s.Ctx, "network", testbed.External.Body())
	var rules []testbed.Object
	for i := range model.MaxSecurityGroupRules {
		rules = append(rules, testbed.Object{
			"direction": "ingress", "protocol": "TCP", "portRangeMin": 22, "portRangeMax": 22, "remoteIpPrefix": fmt.Sprintf("198.51.100.%d/32", i),
		})
	}
	var groups []string
	for n := range 32 { // their merged rule is too large
		groups = append(groups, fmt.Sprint("ssh", n))
		s.Create(s.Ctx, "security-group", testbed.GroupBody(groups[n], rules...))
	}
	s.Update("port", red.mac(2), testbed.PortBody("vm1-2", "net1", red.mac(2), vm2IP.String(), "", groups...))
	s.waitResponse("/kvnet/v1/flows", `"refused"`)
	for range 3 {
		s.Create(s.Ctx, "router", testbed.RouterBody("blue", "fa:16:3e:01:00:02", "external", "172.16.0.20", "net2"))
		s.NoError(probe.Ping(s.Within(timeout), blue.vm1.NS, internet))
		s.Delete("router", "blue")
	}
}
