package lan

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/internal/test/testseed"
)

// Two tenants have the same MACs in the same VLANs. No guest responds, so the switches learn only from the drawn frames.
func TestAPlainNetworkDeliversAsALinuxBridgeDoes(t *testing.T) {
	t.Parallel()
	o := newPlainOracle(t)
	steps := []func(){o.moveStations, o.migrate, o.sendBesideFlood, o.moveStations}
	if !testing.Short() {
		steps = slices.Repeat(append(steps, o.restartGuest, o.restartSwitch, o.moveStations, o.withoutServer), 3)
	}
	for _, step := range steps {
		step()
		o.sendRandomFrames()
	}
	t.Logf("%d frames, of which Linux did not flood %d", o.frames, o.switched)
	if o.switched < o.frames/8 {
		t.Error("too few frames were for learned MACs")
	}
	t.Logf("%d frames passed no flood meter after a change elsewhere, and %d control frames arrived beside a flood", o.unmeteredFrames, o.framesBesideFlood)
	if o.unmeteredFrames == 0 {
		t.Error("no frame was sent on a worker without a change")
	}
}

var plainVLANs = []uint16{0, 10, 4094}

// plainGuest is a VM on kvnet, with its counterpart on Linux.
type plainGuest struct {
	*lab.Mobile
	worker string
	// links are its interfaces by worker. It runs at one, and the others are those of a migration.
	links map[string]*testsite.Host
	// onLinux has a port on the bridge of each VLAN. Such bridges learn as one with vlan_filtering does, which not every kernel has.
	onLinux map[uint16]*testsite.Host
}

// station is a machine inside a guest.
type station struct {
	mac    net.HardwareAddr
	vlan   uint16
	guest  *plainGuest
	tenant []*plainGuest
}

type plainOracle struct {
	*testsite.Site
	random   *rand.Rand
	guests   []*plainGuest
	stations []*station
	// mayFlood says that kvnet has forgotten MACs that Linux knows, so further guests of the tenant may get a frame.
	mayFlood         bool
	frames, switched int

	sentOn                             map[string]int // frames by worker, since unmetered has begun
	unmeteredFrames, framesBesideFlood int
}

func newPlainOracle(t *testing.T) *plainOracle {
	s := testsite.New(t, lab.BareConfig{Workers: 3, Combined: 1}, harness.Options{})
	o := &plainOracle{Site: s, random: rand.New(rand.NewPCG(testseed.Get(t), 0)), sentOn: map[string]int{}}
	ordinary := s.AddTenant("other", testsite.VXLANOnBrInt)
	third := s.AddVM("marker", ordinary.First, s.Workers[2], 13)
	echo := harness.ServeUDP(t, third.NS, netip.AddrPortFrom(third.Addr, 7)).Address
	for i, worker := range s.Workers[:2] {
		s.Markers = append(s.Markers, testsite.MarkerPath{From: s.AddVM("marker", ordinary.First, worker, 11+i), To: echo})
	}
	linux := addMachine(t, s.Lab, "linux")
	for _, name := range []string{"red", "blue"} {
		guests := o.addTenant(t, linux, name)
		// The MACs of another tenant's router and port mean nothing here.
		for _, mac := range []net.HardwareAddr{{0, 0, 0x5e, 0, 1, 51}, {2, 0, 0x5e, 0, 1, 51}, ordinary.MAC, third.MAC} {
			for _, vlan := range plainVLANs {
				o.stations = append(o.stations, &station{mac, vlan, pick(o.random, guests), guests})
			}
		}
	}
	s.Settle()
	o.announce(o.stations)
	o.sendRandomFrames()
	return o
}

func (o *plainOracle) addTenant(t *testing.T, linux *machine, name string) (guests []*plainGuest) {
	n := o.AddPlainNetwork(name)
	for _, vlan := range plainVLANs {
		linux.ipf(t, "link add %s-%d up type bridge mcast_snooping 0", name, vlan)
	}
	for _, worker := range append(slices.Clone(o.Workers), o.Workers[0]) {
		mac := o.NewMAC().String()
		mobile, err := o.AddMobile(o.Ctx, lab.HostConfig{Name: o.NewName(name), MAC: mac})
		must(t, err)
		g := &plainGuest{mobile, worker, map[string]*testsite.Host{}, map[uint16]*testsite.Host{}}
		o.plug(g, worker)
		o.Add("port", mac, testbed.PlainPortBody(g.Name, n.ID, mac))
		for _, vlan := range plainVLANs {
			link := fmt.Sprint(g.Name, "-", vlan)
			linux.ipf(t, "link add %s up type veth peer name p%[1]s\nlink set p%[1]s master %s-%d up", link, name, vlan)
			g.onLinux[vlan] = o.Watch(link, linux.NS, link)
		}
		guests = append(guests, g)
	}
	o.guests = append(o.guests, guests...)
	return guests
}

func (o *plainOracle) plug(g *plainGuest, worker string) {
	_, err := g.Plug(o.Ctx, o.Node(worker), lab.BrInt)
	o.NoError(err)
	g.links[worker] = o.Watch(g.Name, g.NS, "to-"+worker)
}

func (o *plainOracle) moveStations() {
	o.WaitUntilMACsMayMove()
	o.sendRandomFrames() // The counters of their cached flows must not teach the old locations again.
	var moved []*station
	for _, i := range o.random.Perm(len(o.stations))[:len(o.stations)/2] {
		x := o.stations[i]
		x.guest = pick(o.random, x.tenant)
		moved = append(moved, x)
	}
	o.announce(moved)
}

// migrate moves a guest, whose stations stay silent from the handover on.
func (o *plainOracle) migrate() {
	g := pick(o.random, o.stations).guest
	source := g.worker
	target := o.otherWorker(source)
	o.mayFlood = true
	o.plug(g, target)
	o.Settle()
	o.unmetered(func() { o.sendAmongOthers(g) }, source, target)
	o.announce(o.stations)
	o.sendToStationsOf(g)

	o.NoError(g.Run(o.Ctx, o.Node(target)))
	g.worker = target
	o.Settle()
	o.unmetered(func() { o.sendToStationsOf(g) }, source, target)

	o.NoError(g.Unplug(o.Ctx, o.Node(source)))
	o.Settle()
	o.unmetered(func() { o.sendToStationsOf(g) }, source, target)
	o.relearn()
}

func (o *plainOracle) otherWorker(worker string) string {
	return pick(o.random, slices.DeleteFunc(slices.Clone(o.Workers), func(w string) bool { return w == worker }))
}

// restartGuest stops a guest and starts it on another worker. Its stations stay silent, so the switches must find them.
func (o *plainOracle) restartGuest() {
	g := pick(o.random, o.stations).guest
	source := g.worker
	target := o.otherWorker(source)
	o.mayFlood = true
	o.NoError(g.Unplug(o.Ctx, o.Node(source)))
	o.Settle()
	o.unmetered(func() { o.sendAmongOthers(g) }, source)

	o.plug(g, target)
	o.NoError(g.Run(o.Ctx, o.Node(target)))
	g.worker = target
	o.Settle()
	o.unmetered(func() { o.sendToStationsOf(g) }, source, target)
	o.relearn()
}

func (o *plainOracle) restartSwitch() {
	node := o.Node(pick(o.random, o.Workers))
	o.NoError(node.KillSwitch())
	o.NoError(node.StartSwitch(o.Ctx))
	o.Settle()
	o.mayFlood = true
	o.sendRandomFrames()
	o.relearn()
}

func (o *plainOracle) withoutServer() {
	o.NoError(o.Servers[0].Stop())
	o.moveStations()
	o.sendRandomFrames()
	o.NoError(o.Servers[0].Start(o.Ctx))
	o.WaitHealthy(o.Ctx)
	o.Settle()
}

func (o *plainOracle) relearn() {
	o.WaitUntilMACsMayMove()
	o.mayFlood = false
	o.announce(o.stations)
}

func (o *plainOracle) announce(stations []*station) {
	var frames []plainFrame
	for _, x := range stations {
		frames = append(frames, o.drawFrame(x, testsite.BroadcastMAC))
	}
	o.compare(frames)
	o.WaitLearned()
}

func (o *plainOracle) sendRandomFrames() {
	unknown := net.HardwareAddr{2, 0, 0, 0, 0, 9}
	frames := make([]plainFrame, 40) // These fit into the receive buffers of a switch.
	for i := range frames {
		to := pick(o.random, o.stations).mac
		if o.random.IntN(4) == 0 {
			to = pick(o.random, []net.HardwareAddr{testsite.BroadcastMAC, testsite.MulticastMAC, unknown})
		}
		frames[i] = o.drawFrame(pick(o.random, o.stations), to)
	}
	o.compare(frames)
}

func (o *plainOracle) sendToStationsOf(g *plainGuest) {
	var frames []plainFrame
	for _, to := range o.stations {
		for _, from := range o.stations {
			if to.guest == g && from.guest != g && from.vlan == to.vlan {
				frames = append(frames, o.drawFrame(from, to.mac))
			}
		}
	}
	o.compare(frames)
}

// sendAmongOthers sends between the stations of the other guests of a guest's tenant.
func (o *plainOracle) sendAmongOthers(g *plainGuest) {
	others := slices.DeleteFunc(slices.Clone(o.stations), func(x *station) bool { return x.guest == g || !slices.Contains(x.tenant, g) })
	var frames []plainFrame
	for _, to := range others {
		for _, from := range others {
			if from.guest != to.guest && from.vlan == to.vlan {
				frames = append(frames, o.drawFrame(from, to.mac))
			}
		}
	}
	o.compare(frames)
}

type plainFrame struct {
	from        *station
	data, token []byte
}

// drawFrame prefers what an ordinary network would answer or drop.
func (o *plainOracle) drawFrame(from *station, to net.HardwareAddr) plainFrame {
	ends := func(source, destination string) (testsite.Endpoint, testsite.Endpoint) {
		return testsite.Endpoint{MAC: from.mac, IP: netip.MustParseAddr(source)}, testsite.Endpoint{MAC: to, IP: netip.MustParseAddr(destination)}
	}
	var headers []gopacket.SerializableLayer
	switch o.random.IntN(3) {
	case 0:
		client, server := ends("0.0.0.0", "255.255.255.255")
		ethernet, ip := testsite.Headers(client, server, layers.IPProtocolUDP)
		udp := &layers.UDP{SrcPort: 68, DstPort: pick(o.random, []layers.UDPPort{53, 67})}
		o.NoError(udp.SetNetworkLayerForChecksum(ip))
		headers = append(headers, ethernet, ip, udp)
	case 1:
		router, nodes := ends("fe80::1", "ff02::1")
		ethernet, ip := testsite.Headers6(router, nodes, layers.IPProtocolICMPv6)
		icmp := &layers.ICMPv6{TypeCode: layers.CreateICMPv6TypeCode(layers.ICMPv6TypeRouterAdvertisement, 0)}
		o.NoError(icmp.SetNetworkLayerForChecksum(ip))
		headers = append(headers, ethernet, ip, icmp)
	default:
		const rarp, experimental = 0x8035, 0x88b5
		etherType := pick(o.random, []layers.EthernetType{layers.EthernetTypeARP, rarp, experimental})
		headers = append(headers, &layers.Ethernet{SrcMAC: from.mac, DstMAC: to, EthernetType: etherType})
	}
	return o.frameOf(from, headers...)
}

// frameOf completes a frame with a token, a drawn length and the station's tags.
func (o *plainOracle) frameOf(from *station, headers ...gopacket.SerializableLayer) plainFrame {
	token := o.NewToken()
	data, err := probe.Serialize(append(headers, gopacket.Payload(slices.Concat(token, make([]byte, 50+o.random.IntN(1200)))))...)
	o.NoError(err)
	if from.vlan != 0 {
		priority := uint16(o.random.IntN(8)) << 13
		tags := []uint16{priority | from.vlan, 10}
		data = testsite.Tagged(data, tags[:1+o.random.IntN(2)]...)
	}
	return plainFrame{from, data, token}
}

// compare sends frames on both switches. They must reach the same guests, once and unchanged.
func (o *plainOracle) compare(frames []plainFrame) {
	o.T.Helper()
	for _, f := range frames {
		g := f.from.guest
		o.NoError(g.onLinux[f.from.vlan].Capture.Send(f.data))
		o.NoError(g.links[g.worker].Capture.Send(f.data))
		o.sentOn[g.worker]++
	}
	o.SendMarkers()
	for _, f := range frames {
		receivers := 0
		for _, g := range o.guests {
			want := len(g.onLinux[f.from.vlan].Received(f.token))
			got := g.links[g.worker].Received(f.token)
			receivers += want
			isFlooded := o.mayFlood && len(got) == 1 && g != f.from.guest && slices.Contains(f.from.tenant, g)
			if len(got) != want && !isFlooded {
				o.T.Fatalf("from %s on %s, %x: %s on %s got %d copies, and on Linux %d", f.from.guest.Name, f.from.guest.worker, f.data[:22], g.Name, g.worker, len(got), want)
			}
			for _, x := range got {
				if whole := slices.Concat(x.Data[:12], x.Tag, x.Data[12:]); !bytes.Equal(whole, f.data) {
					o.T.Fatalf("%s got %x, want %x", g.Name, whole, f.data)
				}
			}
		}
		o.frames++
		if receivers <= 1 {
			o.switched++
		}
	}
}
