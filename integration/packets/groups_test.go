package packets

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"sync"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/northbound/api"
)

// groupsWorld is a world as shipped: security groups and the guard are on. VMs near and far
// are clients of VM web, on its worker and on another one.
type groupsWorld struct {
	*world
	web, near, far vm
}

// groupPorts are those at which web serves.
var groupPorts = []uint16{80, 81, 82, 7999, 8000, 8003, 8004}

func TestSecurityGroups(t *testing.T) {
	repeatInTunnels(t)
	t.Parallel()
	for name, n := range map[string]network{
		"FLAT": {id: "n", subnet: "10.10.0", flat: true}, "VLAN": {id: "n", subnet: "10.10.0", vlan: 101}, "tunnel": overlay()[0],
	} {
		t.Run(name, func(t *testing.T) {
			harness.LongUnless(t, name != "VLAN")
			t.Parallel()
			w := newGroupsWorld(t, n)
			w.expect("SG-1: no group", calls{{w.near.name, w.web.ip, 80}: false, {w.web.name, internet.String(), 443}: false})
			w.rules("all", rule("egress", "", ""))
			for _, v := range []vm{w.web, w.near, w.far} {
				w.join(v, "all")
			}
			w.join(w.far, "all", "friends")
			w.rules("friends")
			w.rules("web", rule("ingress", "80-80", ""), rule("ingress", "81-81", "203.0.113.0/24"), rule("ingress", "82-82", "friends"), rule("ingress", "8000-8003", ""))
			w.join(w.web, "all", "web")
			want := calls{
				{w.near.name, w.web.ip, 80}: true, {w.far.name, w.web.ip, 80}: true, // SG-2
				{w.web.name, internet.String(), 443}:        true,
				{internet.String(), secondFIP.String(), 81}: true, // SG-3
				{peerIP.String(), secondFIP.String(), 81}:   false,
				{w.near.name, w.web.ip, 7999}:               false, // SG-4
				{w.near.name, w.web.ip, 8000}:               true,
				{w.near.name, w.web.ip, 8003}:               true,
				{w.near.name, w.web.ip, 8004}:               false,
				{w.far.name, w.web.ip, 82}:                  true, // SG-5
				{w.near.name, w.web.ip, 82}:                 false,
				{w.web.name, w.near.ip, 80}:                 false,
			}
			if n.tunnel == "" { // PHY-1
				want[call{"machine", w.web.ip, 80}], want[call{"machine", w.web.ip, 81}] = true, false
			}
			w.expect("SG-2 to SG-5, PHY-1", want)

			w.rules("web", rule("ingress", "8000-8003", ""))
			w.expect("SG-6: without the other rules", calls{
				{w.near.name, w.web.ip, 8000}: true, {w.far.name, w.web.ip, 8000}: true, {w.near.name, w.web.ip, 80}: false, {w.far.name, w.web.ip, 80}: false,
			})
			w.guards(n)
			w.restart("false")
			w.expect("SG-7: off", calls{{w.near.name, w.web.ip, 80}: true, {w.far.name, w.web.ip, 80}: true, {w.web.name, w.near.ip, 80}: true})
			w.restart("true")
			w.expect("SG-7: on again", calls{{w.near.name, w.web.ip, 8000}: true, {w.near.name, w.web.ip, 80}: false})
		})
	}
}

func newGroupsWorld(t *testing.T, n network) *groupsWorld {
	plug := func(name, worker string, i int) vm {
		return vm{name, n.id, worker, fmt.Sprintf("fa:16:3e:00:01:%02d", i), fmt.Sprintf("%s.%d", n.subnet, i), n.subnet + ".1"}
	}
	w := &groupsWorld{
		newWorldOf(t, lab.FlatConfig{Workers: 2, ControlledPhysical: true}, harness.Options{SecurityGroups: server.Default}, n),
		plug("web", "w1", 11), plug("near", "w1", 12), plug("far", "w2", 13),
	}
	for _, v := range []vm{w.web, w.near, w.far} {
		silent := v
		silent.ip, silent.gateway = "", ""
		w.plug(silent)
		w.Must(w.ctx, http.MethodPost, server.NetworkingPath+"/port", v.port())
	}
	if n.tunnel == "" {
		w.PlugLANHost(w.ctx, lab.HostConfig{Name: "machine", MAC: vmDMAC, Address: n.subnet + ".200/24", VLAN: n.vlan})
	}
	w.serve()
	w.createRouter()
	w.giveFloatingIP(http.MethodPost, server.NetworkingPath+"/floating-ip", w.web)
	for _, v := range []vm{w.web, w.near, w.far} {
		w.lease(v) // without a group, too
	}
	for _, v := range []vm{w.web, w.near} {
		for _, port := range groupPorts {
			harness.ServeUDP(t, w.Host(v.name).NS, netip.AddrPortFrom(netip.MustParseAddr(v.ip), port))
		}
	}
	return w
}

// call is a datagram that somebody sends: a host, or the outside with one of its addresses.
type call struct {
	from, to string
	port     uint16
}

// calls says which of them are answered.
type calls map[call]bool

// expect waits until the calls that shall be answered are, and none of the others. The allowed
// ones are the markers: the others are repeated until all of those have been answered.
func (w *groupsWorld) expect(when string, all calls) {
	w.t.Helper()
	harness.Eventually(w.t, soon, when, func() error {
		w.waitInstalled()
		denied, stop := context.WithCancel(w.ctx)
		defer stop()
		var markers, others sync.WaitGroup
		wrong := make(chan error, len(all))
		for c, want := range all {
			ctx, wg := denied, &others
			if want {
				ctx, wg = w.within(ovs.Patience(soon/4)), &markers
			}
			wg.Go(func() {
				if err := w.call(ctx, c); (err == nil) != want {
					wrong <- fmt.Errorf("%s to %s, port %d: %v, want an answer: %t", c.from, c.to, c.port, err, want)
				} else if t, err := w.traceCall(c); err != nil || t.Works != want {
					wrong <- fmt.Errorf("%s to %s, port %d: the trace is %+v, %v, want an answer: %t", c.from, c.to, c.port, t, err, want)
				}
			})
		}
		markers.Wait()
		watch(ovs.Patience(never / 3)) // for one more repetition under the same rules
		stop()
		others.Wait()
		close(wrong)
		var errs []error
		for err := range wrong {
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	})
}

func (w *groupsWorld) traceCall(c call) (api.Trace, error) {
	to := netip.AddrPortFrom(netip.MustParseAddr(c.to), c.port)
	if _, err := netip.ParseAddr(c.from); err == nil {
		return w.traceFrom(c.from, "udp", to)
	}
	return w.trace(w.Host(c.from).NS, "udp", to)
}

func (w *groupsWorld) call(ctx context.Context, c call) error {
	to := netip.AddrPortFrom(netip.MustParseAddr(c.to), c.port)
	if local, err := netip.ParseAddr(c.from); err == nil {
		return probe.AskUDPFrom(ctx, w.ext.NS, local, to)
	}
	return probe.AskUDP(ctx, w.Host(c.from).NS, 0, to)
}

// rule is a rule of a security group for UDP; remote is a prefix or a group.
func rule(direction, ports, remote string) map[string]any {
	r := map[string]any{"id": direction + ports + remote, "direction": direction}
	if ports != "" {
		var low, high int
		if _, err := fmt.Sscanf(ports, "%d-%d", &low, &high); err != nil {
			panic(err)
		}
		r["protocol"], r["portRangeMin"], r["portRangeMax"] = "UDP", low, high
	}
	if _, err := netip.ParsePrefix(remote); err == nil {
		r["remoteIpPrefix"] = remote
	} else if remote != "" {
		r["remoteGroupId"] = remote
	}
	return r
}

// rules writes a security group.
func (w *groupsWorld) rules(id string, rules ...map[string]any) {
	w.t.Helper()
	for _, r := range rules {
		r["securityGroupId"] = id
	}
	body := map[string]any{"id": id, "name": id, "rules": rules}
	if err := w.Write(w.ctx, http.MethodPut, server.ObjectPath("security-group", id), body); err != nil {
		w.Must(w.ctx, http.MethodPost, server.NetworkingPath+"/security-group", body)
	}
}

// join gives the port of a VM its groups.
func (w *groupsWorld) join(v vm, groups ...string) {
	w.t.Helper()
	w.allow(v, groups, nil)
}

func (w *groupsWorld) allow(v vm, groups, addresses []string) {
	w.t.Helper()
	body := v.port()
	body["securityGroups"], body["allowedAddresses"] = groups, addresses
	w.Must(w.ctx, http.MethodPut, server.ObjectPath("port", v.mac), body)
}

// guards has a VM speak with an address and a VLAN tag that it doesn't have.
func (w *groupsWorld) guards(n network) {
	w.t.Helper()
	other := netip.MustParseAddr(n.subnet + ".66")
	if err := w.Host(w.near.name).NS.IP(w.ctx, "addr", "add", other.String()+"/24", "dev", "eth0"); err != nil {
		w.t.Fatal(err)
	}
	service := netip.AddrPortFrom(netip.MustParseAddr(w.web.ip), 8000)
	ask := func() error {
		return probe.AskUDPFrom(w.within(ovs.Patience(never/2)), w.Host(w.near.name).NS, other, service)
	}
	if ask() == nil {
		w.t.Errorf("%s speaks as %s", w.near.name, other)
	}
	w.allow(w.near, []string{"all"}, []string{other.String() + "/32"})
	harness.Eventually(w.t, soon, "an allowed address", ask)
	if !n.flat {
		return
	}

	// The port of a FLAT network's VM may be a trunk port.
	host := w.PlugLANHost(w.ctx, lab.HostConfig{Name: "tagged", MAC: vmCMAC, Address: "192.168.99.1/24", VLAN: 101})
	capture := w.capture(host)
	machine := w.capture(w.Host("machine"))
	sender, from, to := mustMAC(w.near.mac), netip.MustParseAddr(w.near.ip), netip.MustParseAddr(n.subnet+".99")
	question := func(tags ...gopacket.SerializableLayer) []byte {
		ethernet := &layers.Ethernet{SrcMAC: sender[:], DstMAC: broadcast[:], EthernetType: layers.EthernetTypeARP}
		if len(tags) > 0 {
			ethernet.EthernetType = layers.EthernetTypeDot1Q
		}
		arp := &layers.ARP{
			AddrType: layers.LinkTypeEthernet, Protocol: layers.EthernetTypeIPv4, HwAddressSize: 6, ProtAddressSize: 4, Operation: layers.ARPRequest,
			SourceHwAddress: sender[:], SourceProtAddress: from.AsSlice(), DstHwAddress: make([]byte, 6), DstProtAddress: to.AsSlice(),
		}
		b := gopacket.NewSerializeBuffer()
		if err := gopacket.SerializeLayers(b, gopacket.SerializeOptions{}, append(append([]gopacket.SerializableLayer{ethernet}, tags...), arp)...); err != nil {
			w.t.Fatal(err)
		}
		return b.Bytes()
	}
	isQuestion := probe.IsARP(func(a probe.ARP) bool { return a.TargetIP == to })
	for _, frame := range [][]byte{question(&layers.Dot1Q{VLANIdentifier: 101, Type: layers.EthernetTypeARP}), question()} {
		if err := probe.SendFrame(w.Host(w.near.name).NS, "eth0", frame); err != nil {
			w.t.Fatal(err)
		}
	}
	if _, err := machine.Wait(w.within(soon), 1, isQuestion); err != nil {
		w.t.Errorf("a frame without a tag: %v", err)
	}
	if frames := capture.Matching(isQuestion); len(frames) > 0 {
		w.t.Errorf("a VM of a FLAT network reaches a VLAN:\n%s", describe(frames))
	}
}

// restart starts the server with another value of --security-groups.
func (w *groupsWorld) restart(groups string) {
	w.t.Helper()
	if err := w.Stop(); err != nil {
		w.t.Fatal(err)
	}
	w.Server.SecurityGroups = groups
	if err := w.Start(w.ctx); err != nil {
		w.t.Fatal(err)
	}
}
