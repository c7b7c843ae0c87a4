package tenants

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kvnet/integration/internal/peers"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// Package lan compares the switching itself with a Linux bridge.
func TestPlainNetworks(t *testing.T) {
	t.Parallel()
	const short, long = true, false
	workers := 3
	if testing.Short() {
		workers = 2
	}
	s := newSiteOf(t, lab.BareConfig{Gateways: 1, Workers: workers})
	for _, c := range []struct {
		name  string
		test  func(plainLab)
		short bool
	}{
		{"the commands show a healthy one", plainLab.commands, short},
		{"a quarantine applies, and no other policy", plainLab.quarantine, short},
		{"no frame follows a reused segment or port number", plainLab.reuse, short},
		{"no frame enters from a gateway", plainLab.fromGateway, short},
		{"full frames and link protocols pass", plainLab.unusualFrames, short},
		{"new peers cost no megaflows", plainLab.megaflows, short},
		{"bandwidth limits cover all MACs", plainLab.bandwidth, long},
		{"a full table floods new MACs, and moves known ones", plainLab.fullTable, long},
		{"control frames pass their own meter", plainLab.floodClasses, short},
		{"flooded addresses and ports cost no megaflows", plainLab.floodMegaflows, long},
		{"flooded streams are limited", plainLab.streamLimit, long},
		{"flooded control frames are limited", plainLab.controlLimit, long},
		{"check finds a loop below the flood limits", plainLab.slowLoop, short},
		{"no control frame is lost beside a stream", plainLab.controlBesideStreams, long},
		{"a change on another worker floods no frame", plainLab.changesElsewhere, short},
		{"a change on another worker throttles no stream", plainLab.streamThroughChanges, long},
		{"a silent machine migrates without servers", plainLab.silentMigration, long},
		{"keepalived fails over in a VLAN without servers", plainLab.keepalived, short},
	} {
		s.run(c.name, c.short, func(s *site) { c.test(s.addPlainLab("red")) })
	}
}

// plainLab is a plain network with the VMs a and near on w1, and far on w2.
type plainLab struct {
	*site
	network      *testsite.Network
	a, near, far *host
}

const innerVLAN = 10

// innerMAC returns the MAC of a machine inside a VM.
func innerMAC(n int) net.HardwareAddr {
	return net.HardwareAddr{0x52, 0x54, 0, byte(n >> 16), byte(n >> 8), byte(n)}
}

func (s *site) addPlainLab(name string) plainLab {
	n := s.AddPlainNetwork(name)
	l := plainLab{s, n, s.AddVM("a", n, w1, 11, testsite.Plain), s.AddVM("near", n, w1, 12, testsite.Plain), s.AddVM("far", n, w2, 13, testsite.Plain)}
	s.Settle()
	return l
}

// announceInner lets a machine in innerVLAN broadcast.
func (s *site) announceInner(vm *host, mac net.HardwareAddr) {
	s.NoError(vm.FrameAs(mac, testsite.BroadcastMAC, innerVLAN)(s.NewToken()))
	s.WaitLearned()
}

func toInner(from *host, mac net.HardwareAddr) testsite.Sender {
	return from.FrameAs(from.MAC, mac, innerVLAN)
}

// expectOutput runs a client command, which may fail, and checks that it prints all texts.
func (l plainLab) expectOutput(command string, texts ...string) string {
	l.T.Helper()
	out, _ := l.Client(l.Servers[0], strings.Fields(command)...).CombinedOutput()
	if err := testsite.Contains(string(out), texts...); err != nil {
		l.T.Errorf("kvnet %s: %v", command, err)
	}
	return string(out)
}

func (l plainLab) stopServer() {
	l.NoError(l.Servers[0].Stop())
	l.T.Cleanup(func() {
		l.NoError(l.Servers[0].Start(l.Ctx))
		l.WaitHealthy(l.Ctx)
	})
}

func (l plainLab) commands() {
	l.ExpectNoWarning("the network and a port", slices.Concat(l.network.Warnings, l.a.Warnings))
	l.ExpectReach(l.a, l.far)
	l.announceInner(l.far, innerMAC(1))
	for _, out := range []string{
		l.expectOutput("describe network "+l.network.ID, "VLAN 10 at "+l.far.Name, innerMAC(1).String(), "untagged at "+l.a.Name),
		l.expectOutput("get network -o wide "+l.network.ID, "plain"),
		l.expectOutput("describe port "+l.a.Name, "plain network"),
	} {
		if strings.Contains(out, "0.0.0.0") || strings.Contains(out, "no route") {
			l.T.Errorf("a placeholder or an idle counter shows:\n%s", out)
		}
	}
	trace := "trace --from " + l.a.Name + " --to "
	if out := l.expectOutput(trace+l.far.Name, "arrives at VM "+l.far.Name, "arrives at VM "+l.a.Name); strings.Contains(out, "drops it") {
		l.T.Errorf("a frame that arrives is also dropped:\n%s", out)
	}
	l.expectOutput(trace+l.near.Name, "arrives at VM "+l.near.Name, "control frames")
	l.expectOutput(trace+l.Markers[0].From.Name, "No frame enters or leaves a plain network", "Result: it does not work")
	l.expectOutput(trace+"10.10.0.13", "knows no addresses")
	// The lab has warnings of its own, such as that of a single gateway.
	if out := l.expectOutput("check --passive"); strings.Contains(out, l.network.ID) || strings.Contains(out, l.a.Name) {
		l.T.Errorf("kvnet check has findings:\n%s", out)
	}

	ordinary := testbed.Network{ID: l.network.ID, CIDR: "10.9.0.0/24", Type: model.NetworkVXLAN, Segment: uint32(l.network.Segment)}
	if r := l.Request(http.MethodPut, server.ObjectPath("network", ordinary.ID), ordinary.Body()); r.Status != http.StatusConflict || !strings.Contains(r.Body, "plain") {
		l.T.Errorf("a change of plain gets %d %s", r.Status, r.Body)
	}

	unbound := l.AddVM("unbound", l.network, w1, 14, testsite.Plain, testsite.Unbound)
	l.UpdatePort(unbound, object{"deviceId": lab.BridgeDPID(w1, lab.BrInt).String()})
	l.Settle()
	l.ExpectDrop("from an unbound port", unbound.UDPTo(testsite.Broadcast), l.a, l.far)
	l.ExpectDelivery("a broadcast", l.a.UDPTo(testsite.Broadcast), hosts{l.far}, hosts{unbound})
	l.expectOutput("check --passive", "a port of a plain network must be bound")
}

func (l plainLab) quarantine() {
	noUDP := l.addPolicy("Deny", 20, hosts{l.a}, object{"direction": "egress", "protocol": "UDP"})
	l.Settle()
	l.ExpectDelivery("past another Deny", l.a.UDPTo(l.far.Endpoint()), hosts{l.far}, nil)
	l.expectOutput("describe firewall-policy "+noUDP, "unfiltered interfaces in plain networks", "no policy but a quarantine")

	stolen := innerMAC(1)
	l.announceInner(l.a, stolen)
	policy := l.addPolicy("Deny", 10, hosts{l.a}, object{"direction": "egress"})
	l.Settle()
	for _, other := range (hosts{l.near, l.far}) {
		l.ExpectDrop("a tagged frame from it", toInner(l.a, other.MAC), other)
		l.ExpectDrop("ARP from it", l.a.GratuitousARP(l.a.Addr), other)
		l.ExpectDrop("a frame for it", other.UDPTo(l.a.Endpoint()), l.a)
		l.ExpectDrop("a broadcast", other.UDPTo(testsite.Broadcast), l.a)
	}
	l.ExpectDelivery("to a MAC that it had taken", toInner(l.near, stolen), hosts{l.far}, hosts{l.a})
	l.expectOutput("trace --from "+l.far.Name+" --to "+l.a.Name, policy+" quarantines VM "+l.a.Name)

	l.deletePolicy(policy)
	l.Settle()
	l.ExpectReach(l.far, l.a)
}

func (l plainLab) reuse() {
	blue := l.addPlainLab("blue")
	mac := innerMAC(1)
	l.announceInner(l.near, mac)
	number := l.Shell(w1, "ovs-vsctl get interface "+l.near.Tap+" ofport")
	l.Unplug(l.near)
	l.Settle()
	l.expectNoLeak("another tenant gets the port number", []crossing{{toInner(l.a, mac), blue.near}, {toInner(blue.near, l.a.MAC), l.a}}, func() {
		l.Shell(w1, "ovs-vsctl set interface "+blue.near.Tap+" ofport_request="+number)
	}, func() {
		l.Settle()
		l.ExpectReach(blue.far, blue.near)
	})

	// The port keeps its location in its new network.
	l.announceInner(l.a, mac)
	l.UpdatePort(l.a, object{"networkId": blue.network.ID})
	l.Settle()
	l.ExpectDelivery("in its new network", toInner(blue.far, mac), hosts{l.a}, nil)
	l.ExpectDrop("to a port that has left", toInner(l.far, mac), l.a)

	green := l.AddNetwork("green", vxlanOnBrInt, testsite.FirstSubnet)
	ordinary := hosts{l.AddVM("green", green, w1, 21), l.AddVM("green", green, w2, 22)}
	l.Settle()
	networks := []*testsite.Network{l.network, blue.network, green}
	vms := []hosts{{l.far}, {blue.a, blue.far}, ordinary}
	free := 100 + l.Next()
	for round, senders := range vms {
		var crossings []crossing
		for _, stranger := range slices.Concat(slices.Concat(vms[:round], vms[round+1:])...) {
			for _, sender := range senders {
				crossings = append(crossings, crossing{sender.UDPTo(testsite.Broadcast), stranger})
			}
		}
		l.expectNoLeak("three networks pass on their segments", crossings, func() {
			// No network can take a segment that is in use, so the first one steps aside.
			l.rewriteNetwork(networks[0], object{"segmentId": strconv.Itoa(free)})
			for i, n := range slices.Backward(networks) {
				l.rewriteNetwork(n, object{"segmentId": strconv.Itoa(networks[(i+round+1)%len(networks)].Segment)})
			}
		}, func() {
			l.Settle()
			l.ExpectReach(blue.near, blue.far)
			l.ExpectReach(ordinary[0], ordinary[1])
		})
	}
}

func (l plainLab) fromGateway() {
	var dataIP string
	for _, n := range l.NodeBody().Nodes {
		if n.Hostname == w1 {
			dataIP = n.DataIP
		}
	}
	throughTunnel := func(node string) testsite.Sender {
		return func(payload []byte) error {
			_, err := l.Node(node).Ofctl(l.Ctx, nil, "packet-out", lab.BrTun, fmt.Sprintf(
				"in_port=controller packet=ffffffffffff52540000000188b5%x actions=set_field:%d->tun_id,set_field:%s->tun_dst,output:vxlan", payload, l.network.Segment, dataIP))
			return err
		}
	}
	l.ExpectDelivery("from a worker", throughTunnel(w2), hosts{l.a}, nil)
	l.ExpectDrop("from a gateway", throughTunnel(gw1), l.a)
}

func (l plainLab) unusualFrames() {
	mtu := l.network.Body["mtu"].(int)
	for _, vm := range (hosts{l.a, l.far}) {
		l.RunIP(vm, "link", "set", "eth0", "mtu", strconv.Itoa(mtu))
		l.Shell(vm.Worker, "ip link set "+vm.Tap+" mtu 1500")
	}
	l.ExpectDelivery("a full frame with a tag", func(payload []byte) error {
		return toInner(l.a, l.far.MAC)(slices.Concat(payload, make([]byte, mtu-len(payload))))
	}, hosts{l.far}, nil)
	for name, last := range map[string]byte{"spanning tree": 0, "LACP": 2, "LLDP": 0xe} {
		l.ExpectDelivery("to the MAC of "+name, l.a.FrameAs(l.a.MAC, net.HardwareAddr{1, 0x80, 0xc2, 0, 0, last}), hosts{l.near, l.far}, hosts{l.a})
	}
	l.announceInner(l.near, testsite.BroadcastMAC)
	l.ExpectDelivery("a broadcast, after one from that MAC", toInner(l.a, testsite.BroadcastMAC), hosts{l.near, l.far}, nil)
}

func (l plainLab) megaflows() {
	l.ExpectReach(l.a, l.far)
	const count = 40
	token := l.NewToken()
	for i := range count {
		from := endpoint{MAC: innerMAC(1), IP: peers.Address(peers.Prefix4, i)}
		to := endpoint{MAC: l.far.MAC, IP: peers.Address(peers.Prefix4, count+i)}
		l.NoError(l.NewDatagram(l.a, to).SendAs(from, token))
	}
	l.SendMarkers()
	for _, worker := range l.Workers {
		flows, err := l.Node(worker).Megaflows(l.Ctx)
		l.NoError(err)
		flows = slices.DeleteFunc(flows, func(f string) bool { return !strings.Contains(f, "src="+innerMAC(1).String()) })
		if arrived := len(l.far.Received(token)); arrived != count || len(flows) > 2 {
			l.T.Errorf("%d of %d packets have arrived, with these flows on %s:\n%s", arrived, count, worker, flows)
		}
	}
}

func (l plainLab) bandwidth() {
	inner := *l.a
	inner.MAC = innerMAC(1)
	l.ExpectReach(l.near, l.far)
	l.ExpectDelivery("an announcement", inner.UDPTo(testsite.Broadcast), hosts{l.near, l.far}, nil)
	l.checkDirections(func(b object) { l.UpdatePort(l.a, object{"bandwidth": b}) },
		[]stream{l.stream("from its worker", l.near, inner.Endpoint(), l.a), l.stream("from another", l.far, inner.Endpoint(), l.a)},
		[]stream{l.stream("to its worker", &inner, l.near.Endpoint(), l.near), l.stream("to another", &inner, l.far.Endpoint(), l.far)},
		l.stream("a broadcast that it also gets", l.far, testsite.Broadcast, l.near))
}

func (l plainLab) fullTable() {
	blue := l.addPlainLab("blue")
	known := innerMAC(0)
	l.announceInner(l.near, known)
	const sent = model.MaxLearnedMACs + 100
	for i := 1; i <= sent; i++ {
		l.NoError(l.a.FrameAs(innerMAC(i), testsite.BroadcastMAC, innerVLAN)(l.NewToken()))
		if i%50 == 0 {
			l.SendMarkers()
		}
	}
	l.WaitLearned()
	if n := strings.Count(l.DumpTable(w1, lab.BrInt, flow.TablePlainMACs), fmt.Sprintf("reg4=0x40%06x", l.network.Segment)); n != model.MaxLearnedMACs {
		l.T.Errorf("the switch has learned %d MACs, want %d", n, model.MaxLearnedMACs)
	}
	l.expectOutput("check --passive", "MACs is full on w1")
	l.ExpectDelivery("to a MAC without room", toInner(l.far, innerMAC(sent)), hosts{l.a, l.near}, nil)
	l.announceInner(l.far, known)
	l.ExpectDelivery("to a MAC that has moved", toInner(l.a, known), hosts{l.far}, hosts{l.near})
	l.announceInner(blue.a, known)
	l.ExpectDelivery("in another tenant's network", toInner(blue.far, known), hosts{blue.a}, hosts{blue.near, l.far})
}

// sendSteadily calls send so many times a second, until stop is called.
func (s *site) sendSteadily(perSecond int, send func(i int) error) (stop func()) {
	ctx, cancel := context.WithCancel(s.Ctx)
	var sender sync.WaitGroup
	sender.Go(func() {
		start := time.Now()
		for sent := 0; ctx.Err() == nil; time.Sleep(time.Millisecond) {
			for due := int(time.Since(start).Seconds() * float64(perSecond)); sent < due && ctx.Err() == nil; sent++ {
				if err := send(sent); err != nil {
					s.T.Errorf("send frame %d: %v", sent, err)
					return
				}
			}
		}
	})
	stop = func() {
		cancel()
		sender.Wait()
	}
	s.T.Cleanup(stop)
	return stop
}

func (l plainLab) silentMigration() {
	vm := l.addMobile(l.network, w1, 14, testsite.Plain)
	l.beginMigration(vm, w2)
	source := l.Watch("the source", vm.mobile.NS, "to-"+w1)
	target := l.Watch("the target", vm.mobile.NS, "to-"+w2)
	mac := innerMAC(1)
	l.announceInner(source, mac)
	expectAt := func(when string, want, not hosts) {
		for _, sender := range (hosts{l.a, l.far}) {
			l.ExpectDelivery(when+", from "+sender.Worker, toInner(sender, mac), want, not)
		}
	}
	expectAt("before the handover", hosts{source}, hosts{target, l.near})
	l.stopServer()
	l.NoError(vm.mobile.Run(l.Ctx, l.Node(w2)))
	l.T.Cleanup(func() { l.NoError(vm.mobile.Unplug(l.Ctx, l.Node(w2))) })
	expectAt("after the handover", hosts{target}, hosts{l.near})
	linkLocal := endpoint{MAC: mac, IP: netip.MustParseAddr("fe80::1")}
	l.ExpectDelivery("its link-local IPv6", target.UDPAs(linkLocal, endpoint{MAC: l.a.MAC, IP: linkLocal.IP.Next()}), hosts{l.a}, nil)
}

func (l plainLab) keepalived() {
	testenv.Need(l.T, testenv.KernelDatapath) // only the kernel of make test-shipped is sure to have VLAN interfaces
	master, backup, client := l.far, l.a, l.near
	for i, vm := range (hosts{master, backup, client}) {
		l.NoError(vm.Batch(l.Ctx, fmt.Sprintf("link add link eth0 name inner up type vlan id %d\naddress add 10.77.0.%d/24 dev inner\n", innerVLAN, 11+i)))
	}
	p := &pair{site: l.site, address: netip.MustParseAddr("10.77.0.100"), link: "inner"}
	expectMaster := func(master, backup *host) {
		l.Eventually(master.Name+" is the only master", func() error {
			has := func(vm *host) bool { return strings.Contains(l.Output(vm, "ip", "address"), p.address.String()+"/") }
			if !has(master) || has(backup) {
				return errors.New("it is not")
			}
			return nil
		})
		l.WaitLearned()
		l.ExpectConnection(client, p.address, master, netip.MustParseAddr("10.77.0.13"))
		l.ExpectDelivery("to the virtual MAC", toInner(client, vrrpMAC(l.network)), hosts{master}, hosts{backup})
	}
	l.stopServer()
	killMaster := p.startKeepalived(master, 200, "use_vmac vmac")
	p.startKeepalived(backup, 100, "use_vmac vmac")
	expectMaster(master, backup)
	killMaster()
	l.RunIP(master, "link", "del", "vmac")
	expectMaster(backup, master)
}
