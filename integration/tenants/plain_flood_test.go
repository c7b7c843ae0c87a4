package tenants

import (
	"encoding/binary"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/peers"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// A stream of 100 Mbit/s has so many frames a second, each with such a payload.
const (
	streamRate    = 9500
	streamPayload = 1316
)

// frameKind describes the frames of a protocol. Those of IP have an address, and others an EtherType.
type frameKind struct {
	name      string
	to        endpoint
	etherType layers.EthernetType
	protocol  layers.IPProtocol
	// header precedes the payload.
	header []byte
}

func ethernetKind(name string, to net.HardwareAddr, etherType layers.EthernetType, header ...byte) frameKind {
	return frameKind{name: name, to: endpoint{MAC: to}, etherType: etherType, header: header}
}

// ipKind derives the MAC from the address. That of a unicast address is one that no switch has learned.
func ipKind(name, address string, protocol layers.IPProtocol, header ...byte) frameKind {
	to := endpoint{MAC: innerMAC(999), IP: netip.MustParseAddr(address)}
	switch ip := to.IP.AsSlice(); {
	case to.IP == testsite.BroadcastIP:
		to.MAC = testsite.BroadcastMAC
	case to.IP.IsMulticast() && to.IP.Is4():
		to.MAC = net.HardwareAddr{0x01, 0x00, 0x5e, ip[1] & 0x7f, ip[2], ip[3]}
	case to.IP.IsMulticast():
		mac := packet.MulticastMAC(to.IP)
		to.MAC = mac[:]
	}
	return frameKind{name: name, to: to, protocol: protocol, header: header}
}

func udpKind(name, address string, port uint16) frameKind {
	header := make([]byte, 8)
	binary.BigEndian.PutUint16(header, 40000)
	binary.BigEndian.PutUint16(header[2:], port)
	return ipKind(name, address, layers.IPProtocolUDP, header...)
}

func icmp6Kind(name, address string, icmpType uint8) frameKind {
	return ipKind(name, address, layers.IPProtocolICMPv6, slices.Concat([]byte{icmpType}, make([]byte, 23))...)
}

// sender sends such frames from a machine inside a VM.
func (k frameKind) sender(vm *host, from net.HardwareAddr, tags ...uint16) testsite.Sender {
	return func(payload []byte) error {
		var headers []gopacket.SerializableLayer
		switch {
		case k.to.IP.Is4():
			ethernet, ip := testsite.Headers(endpoint{MAC: from, IP: netip.MustParseAddr("10.77.0.1")}, k.to, k.protocol)
			headers = append(headers, ethernet, ip)
		case k.to.IP.Is6():
			ethernet, ip := testsite.Headers6(endpoint{MAC: from, IP: netip.MustParseAddr("fe80::1")}, k.to, k.protocol)
			headers = append(headers, ethernet, ip)
		default:
			headers = append(headers, &layers.Ethernet{SrcMAC: from, DstMAC: k.to.MAC, EthernetType: k.etherType})
		}
		frame, err := probe.Serialize(append(headers, gopacket.Payload(slices.Concat(k.header, payload)))...)
		if err != nil {
			return err
		}
		return vm.Capture.Send(testsite.Tagged(frame, tags...))
	}
}

func arpKind(name string, etherType layers.EthernetType, operation byte) frameKind {
	return ethernetKind(name, testsite.BroadcastMAC, etherType, slices.Concat([]byte{0, 1, 8, 0, 6, 4, 0, operation}, make([]byte, 20))...)
}

var (
	arpRequests = arpKind("ARP", layers.EthernetTypeARP, 1)
	// essentialKinds count as control frames behind two tags too.
	essentialKinds = []frameKind{
		arpRequests,
		arpKind("RARP", 0x8035, 3),
		icmp6Kind("neighbour solicitations", "ff02::1:ff12:3456", flow.NeighbourSolicitation),
		icmp6Kind("neighbour advertisements", "ff02::1", flow.NeighbourAdvertisement),
		ipKind("VRRP", "224.0.0.18", layers.IPProtocolVRRP),
		ipKind("VRRP for IPv6", "ff02::12", layers.IPProtocolVRRP),
	}
	otherControlKinds = []frameKind{
		ipKind("unicast VRRP", "10.77.0.2", layers.IPProtocolVRRP),
		ipKind("VRRP with authentication", "224.0.0.18", layers.IPProtocolAH),
		icmp6Kind("router solicitations", "ff02::2", flow.RouterSolicitation),
		ipKind("MLD", "ff02::16", layers.IPProtocolIPv6HopByHop, 58, 0, 5, 2, 0, 0, 1, 0, 143, 0, 0, 0, 0, 0, 0, 0),
		ipKind("IGMP", "239.1.1.1", layers.IPProtocolIGMP, 0x16, 0, 0, 0, 239, 1, 1, 1),
		ipKind("OSPF", "224.0.0.5", layers.IPProtocolOSPF),
		ipKind("EIGRP", "ff02::a", 88),
		ipKind("PIM", "224.0.0.13", 103),
		udpKind("DHCP requests", "255.255.255.255", 67),
		udpKind("DHCP responses", "255.255.255.255", 68),
		udpKind("DHCPv6", "ff02::1:2", 547),
		udpKind("HSRP version 1", "224.0.0.2", 1985),
		udpKind("HSRP version 2", "224.0.0.102", 1985),
		udpKind("HSRP for IPv6", "ff02::66", 2029),
		udpKind("RIP", "224.0.0.9", 520),
		udpKind("RIPng", "ff02::9", 521),
		ethernetKind("LLDP", net.HardwareAddr{1, 0x80, 0xc2, 0, 0, 0xe}, layers.EthernetTypeLinkLayerDiscovery),
		ethernetKind("spanning tree", net.HardwareAddr{1, 0x80, 0xc2, 0, 0, 0}, layers.EthernetTypeLLC, 0x42, 0x42, 3),
		ethernetKind("PVST", net.HardwareAddr{1, 0, 0xc, 0xcc, 0xcc, 0xcd}, layers.EthernetTypeLLC, 0xaa, 0xaa, 3, 0, 0, 0xc, 1, 0xb),
	}

	videoStream = udpKind("multicast", "239.1.1.1", 5004)
	mdnsStream  = udpKind("mDNS for IPv6", "ff02::fb", 5353)
	streamKinds = []frameKind{
		videoStream,
		mdnsStream,
		udpKind("mDNS", "224.0.0.251", 5353),
		udpKind("a group with the MAC of VRRP", "239.0.0.18", 5004),
		udpKind("a group with the MAC of HSRP", "239.0.0.2", 5004),
		udpKind("UDP to all nodes", "ff02::1", 5004),
		ipKind("later fragments to all nodes", "ff02::1", layers.IPProtocolIPv6Fragment, 17, 0, 5, 0, 0, 0, 0, 1),
		udpKind("broadcast", "255.255.255.255", 5004),
		udpKind("unknown unicast", "10.77.0.2", 5004),
	}
)

var meterCount = regexp.MustCompile(`meter:(\d+) .*packet_in_count:(\d+)`)

// metered returns how many frames have met the two kinds of flood meters on w1.
func (l plainLab) metered() (control, other int) {
	for _, m := range meterCount.FindAllStringSubmatch(l.Shell(w1, "ovs-ofctl -O OpenFlow13 meter-stats br-int"), -1) {
		id, err := strconv.ParseUint(m[1], 10, 32)
		l.NoError(err)
		frames, err := strconv.Atoi(m[2])
		l.NoError(err)
		switch meter := uint32(id); {
		case meter >= flow.MeterIDControl && meter < flow.MeterIDControl+flow.ControlMeters:
			control += frames
		case meter >= flow.MeterIDDNS && meter < flow.MeterIDRouterBandwidth:
			other += frames
		}
	}
	return control, other
}

// floodClasses reads the meters' counters, and so needs no stream. The guests send some control frames of their own.
func (l plainLab) floodClasses() {
	controlBefore, otherBefore := l.metered()
	expect := func(kinds []frameKind, isControl bool, tagLists ...[]uint16) {
		for _, k := range kinds {
			token := l.NewToken()
			for _, tags := range tagLists {
				l.NoError(k.sender(l.a, innerMAC(1), tags...)(token))
			}
			l.SendMarkers()
			sent := len(tagLists)
			if near, far := len(l.near.Received(token)), len(l.far.Received(token)); near != sent || far != sent {
				l.T.Errorf("%s: of %d frames, %d have arrived on the same worker and %d on another", k.name, sent, near, far)
			}
			control, other := l.metered()
			ok := other-otherBefore == sent
			if isControl {
				ok = other == otherBefore && control-controlBefore >= sent
			}
			if !ok {
				l.T.Errorf("%s: of %d frames, the control meter has counted %d and the other %d", k.name, sent, control-controlBefore, other-otherBefore)
			}
			controlBefore = control
			otherBefore = other
		}
	}
	oneTag := []uint16{innerVLAN}
	twoTags := []uint16{innerVLAN, 20}
	expect(essentialKinds, true, nil, oneTag, twoTags)
	expect(otherControlKinds, true, nil, oneTag)
	expect(streamKinds, false, nil, oneTag)
	expect([]frameKind{videoStream, mdnsStream}, false, twoTags)
}

// floodMegaflows varies the addresses and ports behind one destination MAC. Each MAC has its own flows in a learning switch.
func (l plainLab) floodMegaflows() {
	const count = 40
	for n, c := range []struct {
		address string
		most    int
	}{
		{"239.1.1.1", 1},
		{"ff02::fb", 1},
		{"10.77.0.2", 1},
		{"255.255.255.255", 16}, // Each bit of the port may tell it from those of DHCP.
	} {
		from := innerMAC(100 + n)
		token := l.NewToken()
		for i := range count {
			k := udpKind("", c.address, uint16(1000+1500*i))
			if k.to.IP.Is4() {
				k.to.IP = peers.Address(peers.Prefix4, i)
			} else {
				k.to.IP = peers.Address(peers.Prefix6, i)
			}
			l.NoError(k.sender(l.a, from, innerVLAN)(token))
		}
		l.SendMarkers()
		flows, err := l.Node(w1).Megaflows(l.Ctx)
		l.NoError(err)
		flows = slices.DeleteFunc(flows, func(f string) bool { return !strings.Contains(f, "src="+from.String()) })
		if arrived := len(l.far.Received(token)); arrived != count || len(flows) > c.most {
			l.T.Errorf("to the MAC of %s, %d of %d packets have arrived, with these flows:\n%s", c.address, arrived, count, strings.Join(flows, "\n"))
		}
	}
}

// droppedFloods returns a VM's counter of the flood limits.
func (l plainLab) droppedFloods(vm *host) uint64 {
	for _, d := range l.traffic("port", vm.MAC).Drops {
		if d.Reason == "floodLimit" {
			return d.Packets
		}
	}
	l.T.Fatalf("%s has no counter of the flood limits", vm.Name)
	return 0
}

func (l plainLab) streamLimit() { l.expectFloodLimit(videoStream, "suggests a multicast stream") }

func (l plainLab) controlLimit() { l.expectFloodLimit(arpRequests, "suggests a loop") }

// slowLoop plays one turn of a loop: a frame of far returns from near.
func (l plainLab) slowLoop() {
	const finding = "frames with the MAC of another VM have come from VM "
	l.announceInner(l.near, innerMAC(1))
	if out := l.expectOutput("check --passive"); strings.Contains(out, finding) {
		l.T.Errorf("an inner machine counts as a loop:\n%s", out)
	}
	l.announceInner(l.near, l.far.MAC)
	l.expectOutput("check --passive", finding+l.near.Name, l.far.Name)
}

func (l plainLab) expectFloodLimit(k frameKind, finding string) {
	token := l.NewToken()
	start := time.Now()
	send := k.sender(l.a, l.a.MAC, innerVLAN)
	stop := l.sendSteadily(3*model.MaxFloodRate, func(int) error { return send(token) })
	l.Eventually("kvnet check names the VM", func() error {
		return testsite.Contains(l.Request(http.MethodGet, "/kvnet/v1/check", nil).Body, finding, l.a.Name)
	})
	l.ExpectDelivery("another VM's frame", k.sender(l.near, l.near.MAC), hosts{l.a}, nil)
	stop()
	l.WaitLearned()
	const burstSeconds = 1
	if got, most := len(l.near.Received(token)), (time.Since(start).Seconds()+burstSeconds)*model.MaxFloodRate; float64(got) > most {
		l.T.Errorf("%d frames have arrived, want at most %.0f", got, most)
	}
	if strings.Contains(l.expectOutput("check --passive"), finding) {
		l.T.Error("the finding outlasts the flood")
	}
	l.expectOutput("describe port "+l.a.Name, "limit of flooded frames")
	if l.droppedFloods(l.a) == 0 {
		l.T.Error("the port's counter has no drop")
	}
}

// sendStream calls send for each frame of a stream, and returns how long that has taken.
func (l plainLab) sendStream(frames int, send func(i int) error) time.Duration {
	start := time.Now()
	for i := range frames {
		// A shorter sleep would take longer than it should.
		if early := time.Duration(i)*time.Second/streamRate - time.Since(start); early >= time.Millisecond {
			time.Sleep(early)
		}
		l.NoError(send(i))
	}
	defer l.SendMarkers()
	return time.Since(start)
}

// loseBeside floods a stream from one machine of a VM. Once that has used up its burst, a machine in another VLAN sends
// essentialKinds. loseBeside returns how many of those were sent and lost, and the stream's Mbit/s.
func (l plainLab) loseBeside(stream frameKind) (sent, lost int, mbps float64) {
	const (
		warmUp = 3 * streamRate / 2
		rounds = 100
		gap    = 97 // This prime varies the phase against the meter's clock.
		frames = warmUp + rounds*gap
	)
	droppedBefore := l.droppedFloods(l.a)
	token := l.NewToken()
	payload := make([]byte, streamPayload)
	sendData := stream.sender(l.a, innerMAC(1), innerVLAN)
	took := l.sendStream(frames, func(i int) error {
		if i >= warmUp && (i-warmUp)%gap == 0 {
			for _, k := range essentialKinds {
				l.NoError(k.sender(l.a, innerMAC(2), innerVLAN+1)(token))
				sent++
			}
		}
		return sendData(payload)
	})
	if l.droppedFloods(l.a) == droppedBefore {
		l.T.Errorf("%s: the stream has not reached its limit in %s", stream.name, took)
	}
	return sent, sent - len(l.far.Received(token)), frames * streamPayload * 8 / 1e6 / took.Seconds()
}

func (l plainLab) needLosslessStreams() {
	testenv.Need(l.T, testenv.KernelDatapath) // only the virtual clock of the shipped stack loses no frame of a stream on a busy machine
	l.stopCaptures(l.near)
}

func (l plainLab) controlBesideStreams() {
	l.needLosslessStreams()
	for _, stream := range []frameKind{videoStream, mdnsStream} {
		if sent, lost, _ := l.loseBeside(stream); lost != 0 {
			l.T.Errorf("beside %s, %d of %d control frames are lost", stream.name, lost, sent)
		}
	}
}

// afterChangesElsewhere lets a machine in far announce itself once. It calls check after a VM has started and after it
// has stopped, on each worker but the sender's.
func (l plainLab) afterChangesElsewhere(check func(change string, collector net.HardwareAddr)) {
	collector := innerMAC(1)
	l.announceInner(l.far, collector)
	for i, worker := range l.Workers[1:] {
		vm := l.AddVM("other", l.network, worker, 20+i, testsite.Plain)
		l.Settle()
		check("after a start on "+worker, collector)
		l.Unplug(vm)
		l.Settle()
		check("after a stop on "+worker, collector)
	}
}

// changesElsewhere watches the sender's neighbour, which gets every frame that passes the flood meter.
func (l plainLab) changesElsewhere() {
	l.afterChangesElsewhere(func(change string, collector net.HardwareAddr) {
		l.ExpectDelivery(change, toInner(l.a, collector), hosts{l.far}, hosts{l.near})
	})
}

func (l plainLab) streamThroughChanges() {
	l.needLosslessStreams()
	l.afterChangesElsewhere(func(change string, collector net.HardwareAddr) {
		const frames = 3 * streamRate / 2 // The flood limit and its burst would pass 12,500.
		token := l.NewToken()
		l.sendStream(frames, func(int) error { return toInner(l.a, collector)(token) })
		if got := len(l.far.Received(token)); got != frames {
			l.T.Errorf("%s, %d of %d frames have arrived", change, got, frames)
		}
	})
}
