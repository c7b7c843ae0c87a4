package dhcp_test

import (
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/handlers/dhcp"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

const vmF = "fa:16:3e:00:00:31" // of flat1, at 192.168.10.31

// lab is a state with a responder.
type lab struct {
	*handlertest.Lab
	responder *dhcp.Responder
	sent      []sent
}

type sent struct {
	sw    model.DPID
	port  uint32
	frame []byte
}

func newLab(t *testing.T) *lab { return newLabWith(t, dhcp.LeaseTimes{}) }

func newLabWith(t *testing.T, times dhcp.LeaseTimes) *lab {
	l := &lab{Lab: handlertest.NewCloud(t)}
	l.responder = dhcp.NewResponder(dhcp.ResponderConfig{DB: l.DB, Times: times, Logger: slog.New(slog.DiscardHandler), Send: func(sw model.DPID, port uint32, frame []byte) error {
		l.sent = append(l.sent, sent{sw, port, frame})
		return nil
	}})
	return l
}

// network writes a changed copy of flat1.
func (l *lab) network(change func(*model.Network)) {
	l.T.Helper()
	n := *l.DB.Snapshot().Network("flat1")
	change(&n)
	l.Put(&n)
}

// query is what a client says.
type query struct {
	kind       layers.DHCPMsgType
	mac        string // default: vmF
	ciaddr     string
	server     string
	requested  string
	clientID   string
	parameters []byte
	maxSize    uint16
	broadcast  bool
	tag        uint16
}

func (q query) frame(t testing.TB) []byte {
	t.Helper()
	if q.mac == "" {
		q.mac = vmF
	}
	mac, err := net.ParseMAC(q.mac)
	if err != nil {
		t.Fatal(err)
	}
	d := &layers.DHCPv4{Operation: layers.DHCPOpRequest, HardwareType: layers.LinkTypeEthernet, HardwareLen: 6, Xid: 0x12345678, ClientHWAddr: mac}
	if q.broadcast {
		d.Flags = 0x8000
	}
	if q.ciaddr != "" {
		d.ClientIP = net.ParseIP(q.ciaddr)
	}
	if q.kind != 0 {
		d.Options = append(d.Options, layers.NewDHCPOption(layers.DHCPOptMessageType, []byte{byte(q.kind)}))
	}
	if q.requested != "" {
		d.Options = append(d.Options, layers.NewDHCPOption(layers.DHCPOptRequestIP, net.ParseIP(q.requested).To4()))
	}
	if q.server != "" {
		d.Options = append(d.Options, layers.NewDHCPOption(layers.DHCPOptServerID, net.ParseIP(q.server).To4()))
	}
	if q.clientID != "" {
		d.Options = append(d.Options, layers.NewDHCPOption(layers.DHCPOptClientID, []byte(q.clientID)))
	}
	if q.parameters != nil {
		d.Options = append(d.Options, layers.NewDHCPOption(layers.DHCPOptParamsRequest, q.parameters))
	}
	if q.maxSize != 0 {
		d.Options = append(d.Options, layers.NewDHCPOption(layers.DHCPOptMaxMessageSize, []byte{byte(q.maxSize >> 8), byte(q.maxSize)}))
	}
	d.Options = append(d.Options, layers.NewDHCPOption(layers.DHCPOptEnd, nil))
	ethernet := &layers.Ethernet{SrcMAC: mac, DstMAC: layers.EthernetBroadcast, EthernetType: layers.EthernetTypeIPv4}
	ip := &layers.IPv4{Version: 4, TTL: 64, Protocol: layers.IPProtocolUDP, SrcIP: net.IPv4zero, DstIP: net.IPv4bcast}
	udp := &layers.UDP{SrcPort: 68, DstPort: 67}
	stack := []gopacket.SerializableLayer{ethernet, ip, udp, d}
	if q.tag != 0 {
		ethernet.EthernetType = layers.EthernetTypeDot1Q
		stack = slices.Insert(stack, 1, gopacket.SerializableLayer(&layers.Dot1Q{VLANIdentifier: q.tag, Type: layers.EthernetTypeIPv4}))
	}
	b := gopacket.NewSerializeBuffer()
	if err := gopacket.SerializeLayers(b, gopacket.SerializeOptions{FixLengths: true}, stack...); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// reply is an answer, read by another library than that which has written it.
type reply struct {
	ethernet *layers.Ethernet
	tag      uint16
	ip       *layers.IPv4
	dhcp     *layers.DHCPv4
}

// kind is the type of the message.
func (r *reply) kind() layers.DHCPMsgType {
	return layers.DHCPMsgType(r.option(layers.DHCPOptMessageType)[0])
}

// option is the value of an option, joined if it is long; nil: absent.
func (r *reply) option(o layers.DHCPOpt) (value []byte) {
	for _, x := range r.dhcp.Options {
		if x.Type == o {
			value = append(value, x.Data...)
		}
	}
	return value
}

// codes are those of the options in order.
func (r *reply) codes() (out []int) {
	for _, x := range r.dhcp.Options {
		if x.Type != layers.DHCPOptPad {
			out = append(out, int(x.Type))
		}
	}
	return out
}

// readReply reads a frame and checks its check sums.
func readReply(t testing.TB, frame []byte) *reply {
	t.Helper()
	p := gopacket.NewPacket(frame, layers.LayerTypeEthernet, gopacket.Default)
	if failed := p.ErrorLayer(); failed != nil {
		t.Fatalf("the answer can't be read: %v", failed.Error())
	}
	r := &reply{}
	r.ethernet, _ = p.Layer(layers.LayerTypeEthernet).(*layers.Ethernet)
	r.ip, _ = p.Layer(layers.LayerTypeIPv4).(*layers.IPv4)
	r.dhcp, _ = p.Layer(layers.LayerTypeDHCPv4).(*layers.DHCPv4)
	if tag, ok := p.Layer(layers.LayerTypeDot1Q).(*layers.Dot1Q); ok {
		r.tag = tag.VLANIdentifier
	}
	if r.ethernet == nil || r.ip == nil || r.dhcp == nil {
		t.Fatalf("no DHCP in the answer %s", p)
	}
	if err := p.Layer(layers.LayerTypeUDP).(*layers.UDP).SetNetworkLayerForChecksum(r.ip); err != nil {
		t.Fatal(err)
	}
	if err, wrong := p.VerifyChecksums(); err != nil || len(wrong) > 0 {
		t.Fatalf("check sums: %v, %v", err, wrong)
	}
	return r
}

// ask sends a request and returns the answer, or nil.
func (l *lab) ask(q query) *reply {
	l.T.Helper()
	l.sent = nil
	l.responder.HandlePacketIn(0xc1, 7, q.frame(l.T))
	if len(l.sent) == 0 {
		return nil
	}
	if len(l.sent) > 1 || l.sent[0].sw != 0xc1 || l.sent[0].port != 7 {
		l.T.Fatalf("sent %v, want one frame to the port that asked", l.sent)
	}
	return readReply(l.T, l.sent[0].frame)
}

func addresses(b []byte) (out []string) {
	for ; len(b) >= 4; b = b[4:] {
		out = append(out, netip.AddrFrom4([4]byte(b)).String())
	}
	return out
}
