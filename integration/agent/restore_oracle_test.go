package agent

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testseed"
)

// unreadHost is a part of the finding about a host that keeps its rules.
const unreadHost = "has not been read since the store was restored"

// restartingVM gets the next free interface name of w2 at each start, as under libvirt. Its peer stays on w1.
type restartingVM struct {
	*netns.NS
	network testbed.Network
	mac     string
	peer    *lab.Host
}

// All tenants have the same addresses.
const restartingHost = 5

func (s *site) addRestartingVM(tenant int) restartingVM {
	n := tenantNetwork(fmt.Sprint("net", tenant), tenant)
	body := n.Body()
	body["dedicatedBridge"] = false
	s.Create(s.Ctx, "network", body)
	peer := n.Guest(fmt.Sprint("peer", tenant), guestMAC(100+tenant), n.Address(restartingHost+1).String())
	peer.InterfaceID = peer.Name
	s.Create(s.Ctx, "port", testbed.PortBody(peer.Name, n.ID, peer.MAC, n.Address(restartingHost+1).String(), "", "open"))
	name := fmt.Sprint("vm", tenant)
	ns, err := s.AddNamespace(s.Ctx, name)
	s.NoError(err)
	s.Create(s.Ctx, "port", testbed.PortBody(name, n.ID, guestMAC(tenant), n.Address(restartingHost).String(), "", "open"))
	return restartingVM{ns, n, guestMAC(tenant), s.PlugVM(s.Ctx, w1, lab.BrInt, peer)}
}

func (s *site) startInOrder(vms []restartingVM) {
	for i, vm := range vms {
		name := fmt.Sprint("vnet", i)
		s.NoError(lab.Veth(s.Ctx, s.Node(w2).NS, name, vm.NS, "eth0"))
		s.NoError(vm.Batch(s.Ctx, fmt.Sprintf("link set eth0 address %s\naddress add %s/24 dev eth0\n", vm.mac, vm.network.Address(restartingHost))))
		s.NoError(s.Node(w2).AddPort(s.Ctx, lab.BrInt, ovs.Port{Name: name, AttachedMAC: vm.mac, InterfaceID: vm.Name}))
	}
	s.expectOwnPeers(vms)
}

func (s *site) stopAll(vms []restartingVM) {
	for i, vm := range vms {
		s.NoError(s.Node(w2).RemovePort(s.Ctx, fmt.Sprint("vnet", i)))
		s.NoError(vm.IP(s.Ctx, "link", "del", "eth0"))
	}
}

func (s *site) expectOwnPeers(vms []restartingVM) {
	s.T.Helper()
	for _, vm := range vms {
		s.NoError(probe.Ping(s.Within(timeout), vm.peer.NS, vm.network.Address(restartingHost)))
	}
}

// watchForeignPings has all peers ping, and returns a check that no VM has got a packet for another MAC.
func (s *site) watchForeignPings(vms []restartingVM) (requireNone func()) {
	var streams []*probe.Stream
	for _, vm := range vms {
		s.NoError(vm.Command(s.Ctx, "nft", `flush ruleset; add table netdev t; add chain netdev t in { type filter hook ingress device eth0 priority 0; }
			add rule netdev t in meta pkttype other counter`).Run())
		stream, err := probe.StartPing(vm.peer.NS, vm.network.Address(restartingHost), 50*time.Millisecond)
		s.NoError(err)
		streams = append(streams, stream)
	}
	return func() {
		s.T.Helper()
		for i, vm := range vms {
			streams[i].Stop()
			rules, err := vm.Command(s.Ctx, "nft", "list ruleset").Output()
			s.NoError(err)
			if err := testsite.Contains(string(rules), "packets 0 "); err != nil {
				s.T.Fatalf("%s has got the packets of another tenant: %v", vm.Name, err)
			}
		}
	}
}

// waitProgrammed returns when a restored leader has changed the rules of w1, and could have changed those of w2.
func (s *site) waitProgrammed(round int) {
	host := 200 + 2*round
	n := tenantNetwork("net1", 1)
	c := n.Guest(fmt.Sprint("marker", round), guestMAC(host), n.Address(host).String())
	c.InterfaceID = c.Name
	marker := s.PlugVM(s.Ctx, w1, lab.BrInt, c)
	s.Create(s.Ctx, "port", testbed.PortBody(c.Name, n.ID, c.MAC, n.Address(host).String(), "", "open"))
	s.NoError(probe.Ping(s.Within(timeout), marker.NS, n.Address(restartingHost+1)))
	time.Sleep(2 * time.Second) // twice a switch's pause between connections
}

func TestRestartedVMsStayWithTheirTenantsThroughRestores(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	s := newReuseSite(t, 0)
	vms := []restartingVM{s.addRestartingVM(1), s.addRestartingVM(2), s.addRestartingVM(3)}
	s.startInOrder(vms)
	faults := []struct {
		cut        func(node string) (reconnect func())
		losesRules bool
	}{{s.cutOVSDB, false}, {s.cutOVSDB, true}, {s.cutControl, false}}
	if testing.Short() {
		faults = faults[:1]
	}
	for round, i := range random.Perm(len(faults)) {
		t.Log("fault", i)
		restore := s.BackUpAndEdit(func() {
			if faults[i].losesRules {
				s.Shell(w2, "ovs-ofctl -O OpenFlow13 del-flows br-int")
			}
		})
		s.stopAll(vms)
		first := 1 + random.IntN(len(vms)-1)
		vms = slices.Concat(vms[first:], vms[:first])
		s.startInOrder(vms)

		reconnect := faults[i].cut(w2)
		requireNone := s.watchForeignPings(vms)
		restore()
		if random.IntN(2) == 0 { // the next leader must wait too
			s.NoError(s.Server.Stop())
			s.NoError(s.Server.Start(s.Ctx))
		}
		s.waitProgrammed(round)
		requireNone()
		if !faults[i].losesRules {
			s.expectOwnPeers(vms)
		}

		requireNone = s.watchForeignPings(vms)
		reconnect()
		s.waitFindings(unreadHost, 0)
		s.waitComplete(w2)
		s.WaitInstalled(s.Ctx)
		s.expectOwnPeers(vms)
		requireNone()
	}
}
