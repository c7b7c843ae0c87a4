package kubernetes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/internal/pause"
	"kvnet/internal/test/testenv"
)

// sendSteadily sends a text by UDP from a fixed port until the test ends.
func sendSteadily(t *testing.T, from *netns.NS, port int, to netip.AddrPort, text string) {
	var conn *net.UDPConn
	if err := from.Bind(func() (err error) {
		conn, err = net.ListenUDP("udp4", &net.UDPAddr{Port: port})
		return err
	}); err != nil {
		t.Fatal(err)
	}
	var sender sync.WaitGroup
	t.Cleanup(sender.Wait)
	sender.Go(func() {
		defer conn.Close()
		for pause.For(t.Context(), 20*time.Millisecond) {
			_, _ = conn.WriteToUDPAddrPort([]byte(text), to) // the receiver decides
		}
	})
}

func captureArrivals(t testing.TB, ns *netns.NS) *probe.Capture {
	capture, err := probe.StartCapture(ns, "eth0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = capture.Stop() })
	return capture
}

func carries(p gopacket.Packet, text string) bool {
	udp, ok := p.TransportLayer().(*layers.UDP)
	return ok && bytes.Contains(udp.Payload, []byte(text))
}

// busyTeam has steady flows to its two VMs. All teams use the same private addresses and ports.
type busyTeam struct {
	tenant
	web      *kubevirt.VM
	captures []*probe.Capture
}

func (k *Cluster) newBusyTeam(ctx context.Context, t *testing.T, name string, echo netip.AddrPort) (team busyTeam) {
	team.tenant = k.newTenant(ctx, t, name)
	team.apply("---\n" + namespacedManifest("SecurityGroup", name, "udp", "vmSelector: {}, ingress: [{protocol: UDP}]"))
	start := func(vm, node, ip string) *kubevirt.VM {
		v := team.create(vm, "app", "", "Always")
		team.kubectl(fmt.Sprintf(`patch virtualmachine %s --type merge -p '{"spec":{"template":{"metadata":{"annotations":
			{"interfaces":"[{\"network\":\"app\",\"ipAddress\":\"%s\"}]"}}}}}'`, vm, ip))
		boot(ctx, t, v, node)
		team.captures = append(team.captures, captureArrivals(t, v.NS()))
		return v
	}
	team.web = start("web-1", "w1", "10.10.0.11")
	client := start("web-2", "w2", "10.10.0.12")
	team.kubectl("wait --for condition=Ready kfip/web-1")
	floating, err := k.Address(ctx, "-n "+name+" kfip/web-1", ".status.externalAddress")
	if err != nil {
		t.Fatal(err)
	}
	sendSteadily(t, client.NS(), 4000, netip.MustParseAddrPort("10.10.0.11:9"), "team "+name+" tunnel")
	sendSteadily(t, client.NS(), 4001, echo, "team "+name+" SNAT")
	sendSteadily(t, k.Host(lab.External).NS, 0, netip.AddrPortFrom(floating, 9), "team "+name+" floating IP")
	return team
}

// received counts the datagrams with a text that have arrived at the team's VMs.
func (b busyTeam) received(text string) (n int) {
	for _, capture := range b.captures {
		n += len(capture.Matching(func(p gopacket.Packet) bool { return carries(p, text) }))
	}
	return n
}

func (b busyTeam) expectTraffic(when string) {
	for _, path := range []string{"tunnel", "SNAT", "floating IP"} {
		text := "team " + b.namespace + " " + path
		before := b.received(text)
		testenv.Until(b.t, when+": "+text, func() bool { return b.received(text) > before+10 })
	}
}

func TestARebuildUnderTrafficKeepsTeamsApart(t *testing.T) {
	ctx := harness.Context(t, 10*time.Minute)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true})
	k.must(t, ctx, "sed s/113.199/113.111/ ../../deploy/examples/provider-network.yaml | kubectl apply -f -") // no address stays free
	echo := harness.ServeUDP(t, k.Host(lab.External).NS, netip.AddrPortFrom(PeerIP, 7))
	var teams []busyTeam
	for _, name := range []string{"red", "green", "cyan", "blue"} { // the new leader numbers their conntrack zones in another order
		teams = append(teams, k.newBusyTeam(ctx, t, name, echo.Address))
	}
	outside := captureArrivals(t, k.Host(lab.External).NS)
	for _, team := range teams {
		team.expectTraffic("before")
	}

	s := k.Servers[0]
	if err := errors.Join(s.Stop(), os.RemoveAll(s.DataDir()), s.Launch()); err != nil {
		t.Fatal(err)
	}
	kvnet := fmt.Sprintf("KVNET_URL=http://%s KVNET_PASSWORD=rocks %s ", s.REST, s.Binary)
	for _, team := range teams {
		team.stored("/floating-ip/"+team.namespace+"%2Fweb-1", "10.10.0.11")
		team.stored("/security-group/"+team.namespace+"%2Fudp", "rules")
		team.expectTraffic("before the adoption")
	}
	k.must(t, ctx, kvnet+"adopt --yes")
	k.must(t, ctx, kvnet+"wait nodes --all; "+kvnet+"wait routers --all")

	for _, team := range teams {
		team.expectTraffic("after the adoption")
	}
	for _, team := range teams {
		for _, other := range teams {
			if n := team.received("team " + other.namespace); n > 0 && other.namespace != team.namespace {
				t.Errorf("%s has received %d packets of %s", team.namespace, n, other.namespace)
			}
		}
		snat := team.kubectl("get krouter edge -o 'jsonpath={.status.externalAddress}'")
		if wrong := outside.Matching(func(p gopacket.Packet) bool {
			return carries(p, "team "+team.namespace+" SNAT") && p.NetworkLayer().NetworkFlow().Src().String() != snat
		}); len(wrong) > 0 {
			t.Errorf("%d packets of %s have left with another address than %s, such as %s", len(wrong), team.namespace, snat, wrong[0])
		}
	}

	web := teams[0].web
	mac := web.MAC("net")
	finish(ctx, t, web.Stop())
	if boot(ctx, t, web, "w2"); web.MAC("net") != mac {
		t.Errorf("a restart has changed the MAC from %s to %s", mac, web.MAC("net"))
	}
}
