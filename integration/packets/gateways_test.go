package packets

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/unchecked"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

const (
	gw1, gw2 = lab.Gateway, "gw2"
	// failOver is what may pass from a gateway's death to the first packet
	// through the other one.
	failOver = time.Second
)

// farFirst is what may pass until the far side's next try reaches a VM through the other
// gateway. The pauses between its tries double.
const farFirst = soon

// secondOutside is what the second gateway speaks to the outside with.
var secondOutside = mustMAC("fe:00:00:00:00:03")

// newGatewaysWorld is a world with two gateways on one segment outside, in which
// r1 works through gw1.
func newGatewaysWorld(t *testing.T, c lab.FlatConfig, vms []vm, internal ...network) *world {
	t.Helper()
	c.Workers, c.Gateways = 2, 2
	w := newWorldOf(t, c, harness.Options{}, internal...)
	// Linux keeps a young entry of its ARP table for 1 s against a later answer.
	// The gap is to be the gateways' alone.
	if err := w.ext.Command(w.ctx, "sysctl", "-q", "net.ipv4.neigh.eth0.locktime=0").Run(); err != nil {
		t.Fatal(err)
	}
	w.router["gateway"] = gw1
	w.connect(vms...)
	if err := noRule(ofRouter)(w.flows(gw2, lab.BrInt)); err != nil {
		t.Fatalf("%s serves too: %v", gw2, err)
	}
	return w
}

// ofRouter recognises the rules of a gateway that exist for a router. All others of these
// tables are there in any case.
func ofRouter(f ovs.Flow) bool {
	return (f.Table == 31 || f.Table == 32) && f.Priority > 1 && !f.Has("arp_tpa=0.0.0.0")
}

// startDownload has a service send for four seconds. The result is what the client says when it
// has got all of it.
func startDownload(from *probe.Service, to *probe.Connection) <-chan error {
	const pieces = 400
	piece := strings.Repeat("0123456789abcdef", 256)
	go func() {
		for range pieces {
			from.Say(piece)
			time.Sleep(10 * time.Millisecond)
		}
	}()
	done := make(chan error, 1)
	go func() { done <- to.Hear(strings.Repeat(piece, pieces), farFirst) }()
	return done
}

// isReset recognises resets of TCP with the SNAT address.
func isReset(p gopacket.Packet) bool {
	tcp, ok := p.Layer(layers.LayerTypeTCP).(*layers.TCP)
	return ok && tcp.RST && isIPv4(func(_ *layers.Ethernet, ip *layers.IPv4) bool { return ip.SrcIP.String() == snatIP.String() })(p)
}

func (w *world) expectGateway(want string) {
	w.t.Helper()
	if r, err := w.Router(w.ctx, "r1"); err != nil || r.Gateway != want {
		w.t.Errorf("the gateway is %q, %v, want %s", r.Gateway, err, want)
	}
}

// announcements accepts gratuitous ARP answers.
func announcements(ip netip.Addr, mac fmt.Stringer) func(probe.ARP) bool {
	return func(a probe.ARP) bool {
		return a.Reply && a.SenderIP == ip && a.TargetIP == ip && a.SenderMAC.String() == mac.String() && a.EthernetSource == a.SenderMAC
	}
}

// A gateway dies: its router moves at once, VMs and the outside learn of it, new
// connections work through the other one. When it comes back it takes nothing
// back, and no rule of the router is on it.
func TestSNAT8(t *testing.T) {
	testenv.Alone(t)
	repeatInTunnels(t)
	for name, c := range map[string]struct {
		config   lab.FlatConfig
		internal []network
		vms      []vm
	}{
		"FLAT": {lab.FlatConfig{ControlledPhysical: true}, []network{{id: "flat1", subnet: "192.168.10"}, {id: "flat2", subnet: "192.168.20"}}, []vm{vmB, vmF}},
		"VLAN": {lab.FlatConfig{ExternalVLAN: externalVLAN}, []network{vlan1, vlan2}, []vm{vmVB, vmVC}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.LongUnless(t, name == "VLAN")
			w := newGatewaysWorld(t, c.config, c.vms, c.internal...)
			for _, v := range c.vms {
				w.expectOutside(v)
			}
			outer, inner := w.capture(w.ext), w.capture(w.Host(c.vms[0].name))
			traffic := w.startTraffic(c.vms[0])
			open := func(service *probe.Service) *probe.Connection {
				t.Helper()
				x, err := probe.OpenTCP(w.within(soon), w.Host(c.vms[1].name).NS, service.Address)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = x.Close() })
				return x
			}
			connection, idle := open(w.services.tcp), open(w.services.tcp)
			downloads := harness.ServeTCP(t, w.ext.NS, netip.AddrPortFrom(internet, 8080))
			download := startDownload(downloads, open(downloads))
			watch(never / 3)

			dead := time.Now()
			w.killGateway(gw1)
			w.waitSNATOn(gw2, snatIP)
			w.expectGateway(gw2)
			for _, v := range c.vms {
				w.expectOutside(v)
			}
			if reply, err := probe.RequestARP(w.within(soon), w.ext.NS, "eth0", peerMAC, peerIP, snatIP); err != nil || reply.SenderMAC != secondOutside {
				t.Errorf("the SNAT address is at %+v, %v, want %s", reply, err, secondOutside)
			}
			if err := connection.Echo("still there", soon); err != nil {
				t.Errorf("a connection of before: %v", err)
			}
			w.services.tcp.Say("are you still there")
			if err := idle.Hear("are you still there", farFirst); err != nil {
				t.Errorf("a connection of before on which the far side speaks first: %v", err)
			}
			if err := <-download; err != nil {
				t.Errorf("a download: %v", err)
			}
			// The other VMs were asked too, and have answered with a reset.
			if resets := outer.Matching(isReset); len(resets) > 0 {
				t.Errorf("resets of VMs that don't know a connection have left:\n%s", describe(resets))
			}
			_ = idle.Reset()
			if _, err := outer.Wait(w.within(soon), 1, isReset); err != nil {
				t.Errorf("the reset of a connection: %v", err)
			}
			first, err := outer.Wait(w.within(soon), 3, probe.IsARP(announcements(snatIP, secondOutside)))
			if err != nil {
				t.Errorf("announcements outside: %v", err)
			} else {
				t.Logf("announced %s after the gateway's death", first[0].Time.Sub(dead))
			}
			// In a tunnel network the VM's own worker answers for the gateway address.
			if w.bridges[c.vms[0].network] != "" {
				t.Log("nothing is announced in a tunnel network")
			} else if _, err := inner.Wait(w.within(soon), 3, probe.IsARP(announcements(netip.MustParseAddr(c.vms[0].gateway), routerMAC))); err != nil {
				t.Errorf("announcements inside: %v", err)
			}
			traffic.expectGap(t, failOver)

			traffic = w.startTraffic(c.vms[0])
			if err := w.Node(gw1).StartSwitch(w.ctx); err != nil {
				t.Fatal(err)
			}
			w.WaitComplete(w.ctx)
			w.waitRulesOn(gw1, "the returned gateway has its base rules", hasBaseRules)
			watch(never)
			w.expectGateway(gw2)
			if err := noRule(ofRouter)(w.flows(gw1, lab.BrInt)); err != nil {
				t.Errorf("on the returned gateway: %v", err)
			}
			traffic.expectNoLoss(t)
		})
	}
}

// A gateway loses its server but works on: the router stays. A written gateway moves it all
// the same, and the new gateway's announcements win. When the old one is back, the router's
// rules on it go, and nothing is lost.
func TestGatewayThatWasCutOffHasNoRulesOfTheRouterLeft(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	w := newGatewaysWorld(t, lab.FlatConfig{}, []vm{vmB}, network{id: "flat2", subnet: "192.168.20"})
	w.expectOutside(vmB)
	cut := []string{gw1 + "/" + lab.BrInt, gw1 + "/" + lab.BrTun}
	w.Relay.Hold(cut...)
	watch(2 * never)
	w.expectGateway(gw1)
	w.expectOutside(vmB)
	w.updateRouter(map[string]any{"gateway": gw2})
	w.waitSNATOn(gw2, snatIP)
	w.expectGateway(gw2)
	w.expectOutside(vmB)
	if noRule(isSNAT)(w.flows(gw1, lab.BrInt)) == nil {
		t.Error("the gateway that nobody reaches has lost its rules")
	}
	// The last announcement is over, whoever else answers is not asked.
	watch(2 * never)
	traffic := w.startTraffic(vmB)
	w.letIn(cut...)
	w.waitRulesOn(gw1, "the router's rules on the returned gateway go", noRule(ofRouter))
	w.WaitComplete(w.ctx)
	watch(never)
	w.expectGateway(gw2)
	traffic.expectNoLoss(t)
}

func hasBaseRules(rules []ovs.Flow) error {
	for _, f := range rules {
		if f.Table == 31 && f.Priority == 0 {
			return nil
		}
	}
	return fmt.Errorf("table 31 has no miss")
}

// expectGap ends the traffic, which may have stopped once, no longer than limit.
func (x traffic) expectGap(t testing.TB, limit time.Duration) {
	t.Helper()
	testenv.RequireAlone(t)
	x.waitFlowing(t)
	limit = latencyGoal(limit)
	for name, stream := range map[string]*probe.Stream{"ping": x.ping, "UDP": x.udp} {
		r := stream.Stop()
		t.Logf("%s: %d of %d packets lost, longest gap %s", name, len(r.Lost), r.Sent, r.LongestGap)
		// Answers that never come again make no gap between two answers.
		if r.LongestGap > limit || time.Duration(len(r.Lost))*pulse > limit {
			t.Errorf("%s: %s", name, r)
		}
	}
}

// Two routers are behind one network and one of them is deleted: VMs that sent to it hear of
// the other one at once, and go on.
func TestTheRouterThatRemainsIsAnnounced(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	w := newGatewaysWorld(t, lab.FlatConfig{}, []vm{vmB}, network{id: "flat2", subnet: "192.168.20"})

	// REST refuses a second router, but earlier releases have stored some.
	second := map[string]any{"name": "r2", "mac": secondRouterMAC, "gateway": gw2, "internal": []string{"flat2"}}
	if err := unchecked.Create(w.ctx, w.Server, unchecked.Object{Kind: "router", Body: second}); err != nil {
		t.Fatal(err)
	}
	w.waitRulesOn(gw2, "the second router answers", func(rules []ovs.Flow) error {
		if noRule(ofRouter)(rules) == nil {
			return errors.New("no rule of a router")
		}
		return nil
	})
	inner := w.capture(w.Host(vmB.name))
	w.Must(w.ctx, http.MethodDelete, server.ObjectPath("router", "r1"), nil)
	if _, err := inner.Wait(w.within(soon), 1, probe.IsARP(announcements(netip.MustParseAddr(vmB.gateway), mustMAC(secondRouterMAC)))); err != nil {
		t.Errorf("announcements of the remaining router: %v", err)
	}
	if err := w.ping(w.within(soon), w.Host(vmB.name).NS, netip.MustParseAddr(vmB.gateway)); err != nil {
		t.Errorf("the gateway's address: %v", err)
	}
}

// killGateway ends all forwarding on a gateway. The kernel would go on with its cached flows, which integration/faults tests.
func (w *world) killGateway(name string) {
	w.t.Helper()
	err := w.Node(name).KillSwitch()
	if err == nil && ovs.InKernel() {
		_, err = w.Node(name).Shell(w.ctx, "ovs-dpctl del-flows")
	}
	if err != nil {
		w.t.Fatal(err)
	}
}
