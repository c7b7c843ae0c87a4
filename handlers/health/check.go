package health

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"

	"github.com/gopacket/gopacket/layers"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/link/channel"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"

	"kvnet/handlers"
	"kvnet/handlers/loadbalancer"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// check does one check. Its error says why the member is not healthy, or is a sendError.
func (c *Checker) check(ctx context.Context, from loadbalancer.Source, port uint16, member netip.Addr, how model.HealthCheck) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	err := c.over(&wire{ctx, fail, c.config.Sender, from}, end{from.Router, member, flow.ProtoTCP, port}, how)
	var unsent sendError
	if err != nil && errors.As(context.Cause(ctx), &unsent) {
		return unsent
	}
	return err
}

func (c *Checker) over(w *wire, at end, how model.HealthCheck) error {
	switch how.Type {
	case model.CheckPing:
		return c.ping(w, at)
	case model.CheckTCP:
		return c.handshake(w, at, uint16(*how.Port))
	}
	m, err := newMachine(w)
	if err != nil {
		return err
	}
	defer m.stack.Destroy() // with a reset for the member if the connection is still open
	port, done := c.answers.open(at, m.receive)
	defer done()
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return m.dial(ctx, port, netip.AddrPortFrom(at.member, uint16(*how.Port)))
	}
	return get(w.ctx, dial, at.member, how)
}

// maxHeader is how much of an answer is read.
const maxHeader = 16 << 10

// get asks a member by HTTP. A redirection is healthy, too, and is not followed.
func get(ctx context.Context, dial func(context.Context, string, string) (net.Conn, error), member netip.Addr, how model.HealthCheck) error {
	u, err := url.ParseRequestURI(*how.Path)
	if err != nil {
		return fmt.Errorf("make a request: %w", err)
	}
	u.Scheme, u.Host = "http", net.JoinHostPort(member.String(), strconv.Itoa(int(*how.Port)))
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), http.NoBody)
	if err != nil {
		return fmt.Errorf("make a request: %w", err)
	}
	q.Header.Set("User-Agent", "kvnet")
	t := &http.Transport{DialContext: dial, DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: maxHeader}
	a, err := t.RoundTrip(q)
	if err != nil {
		return err
	}
	_ = a.Body.Close()
	if a.StatusCode < 200 || a.StatusCode > 399 {
		return fmt.Errorf("HTTP status %d %s", a.StatusCode, http.StatusText(a.StatusCode))
	}
	return nil
}

// ping asks a member by ICMP.
func (c *Checker) ping(w *wire, at end) error {
	if at.protocol = flow.ProtoICMP; at.member.Is6() {
		at.protocol = flow.ProtoICMPv6
	}
	answered := make(chan struct{}, 1)
	id, done := c.answers.open(at, func(packet.Datagram) {
		pause.Wake(answered)
	})
	defer done()
	ip := packet.IP{Link: w.link(), Src: w.from.IP, Dst: at.member, Protocol: at.protocol, TTL: 64}
	if at.member.Is6() {
		w.send(ip.Frame(&layers.ICMPv6{TypeCode: layers.CreateICMPv6TypeCode(layers.ICMPv6TypeEchoRequest, 0)}, []byte{byte(id >> 8), byte(id), 0, 0}))
	} else {
		w.send(ip.Frame(&layers.ICMPv4{TypeCode: layers.CreateICMPv4TypeCode(layers.ICMPv4TypeEchoRequest, 0), Id: id}, nil))
	}
	select {
	case <-answered:
		return nil
	case <-w.ctx.Done():
		return w.ctx.Err()
	}
}

// wire brings the packets of one check to a member.
type wire struct {
	ctx    context.Context
	fail   context.CancelCauseFunc // ends ctx
	sender Sender
	from   loadbalancer.Source
}

// sendError says that a packet of a check has not left. It ends the check.
type sendError struct{ error }

// toMember leads a packet of the router to a VM, past the rule for clients in the VM's own network.
var toMember = []flow.Action{handlers.PastHairpin, flow.Resubmit{Table: flow.TableGwDrop}}

// link is the Ethernet header of a check's frames. The rules set the destination.
func (w *wire) link() packet.Ethernet { return packet.Ethernet{Src: w.from.Router} }

// send sends a frame. It ends the check if building the frame (err) or sending it failed.
func (w *wire) send(frame []byte, err error) {
	if err == nil {
		err = w.sender.PacketThrough(w.ctx, w.from.Switch, toMember, frame)
	}
	if err != nil {
		w.fail(sendError{err})
	}
}

// machine is what a member sees of a check: a machine with the gateway address, which ends with it.
type machine struct {
	stack    *stack.Stack
	link     *channel.Endpoint
	wire     *wire
	protocol tcpip.NetworkProtocolNumber
}

const (
	nic = 1
	// Packets are short enough for every network, and the member can send no more than the window
	// before somebody reads.
	mtu      = 576
	queueLen = 64
)

func newMachine(w *wire) (*machine, error) {
	network, protocol, size, everywhere := ipv4.NewProtocol, ipv4.ProtocolNumber, uint32(mtu), header.IPv4EmptySubnet
	if w.from.IP.Is6() {
		network, protocol, size, everywhere = ipv6.NewProtocol, ipv6.ProtocolNumber, model.MinMTU6, header.IPv6EmptySubnet
	}
	m := &machine{link: channel.New(queueLen, size, ""), wire: w, protocol: protocol, stack: stack.New(stack.Options{
		NetworkProtocols:   []stack.NetworkProtocolFactory{network},
		TransportProtocols: []stack.TransportProtocolFactory{tcp.NewProtocol},
	})}
	m.link.AddNotify(m)
	window := tcpip.TCPReceiveBufferSizeRangeOption{Min: tcp.MinBufferSize, Default: tcp.MinBufferSize, Max: tcp.MinBufferSize}
	address := tcpip.ProtocolAddress{Protocol: protocol, AddressWithPrefix: netip.PrefixFrom(w.from.IP, w.from.IP.BitLen())}
	for _, err := range []tcpip.Error{
		m.stack.SetTransportProtocolOption(tcp.ProtocolNumber, &window),
		m.stack.CreateNIC(nic, m.link),
		m.stack.AddProtocolAddress(nic, address, stack.AddressProperties{}),
	} {
		if err != nil {
			m.stack.Destroy()
			return nil, errors.New("make a TCP stack: " + err.String())
		}
	}
	m.stack.SetRouteTable([]tcpip.Route{{Destination: everywhere, NIC: nic}})
	return m, nil
}

// dial opens a connection to a member.
func (m *machine) dial(ctx context.Context, port uint16, to netip.AddrPort) (net.Conn, error) {
	conn, err := gonet.DialTCPWithBind(ctx, m.stack, tcpip.FullAddress{NIC: nic, Port: port},
		tcpip.FullAddress{NIC: nic, Addr: to.Addr(), Port: to.Port()}, m.protocol)
	var refused *net.OpError
	if errors.As(err, &refused) {
		return nil, refused.Err
	} else if err != nil {
		return nil, err
	}
	return conn, nil
}

// WriteNotify implements channel.Notification: it sends what the stack has written.
func (m *machine) WriteNotify() {
	for p := m.link.Read(); p != nil; p = m.link.Read() {
		m.wire.send(m.wire.link().WrapIP(p.ToView().AsSlice()))
		p.DecRef()
	}
}

// receive takes in a packet of the member.
func (m *machine) receive(d packet.Datagram) {
	p := stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: buffer.MakeWithData(d.Bytes)})
	m.link.InjectInbound(m.protocol, p)
	p.DecRef()
}
