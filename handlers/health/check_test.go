package health

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/link/channel"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/icmp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// vm is a member with a TCP stack of its own, behind a switch without rules.
type vm struct {
	*channel.Endpoint
	stack   *stack.Stack
	checker *Checker
	err     error // what the switch ends with
	port    uint16
}

func newVM(t testing.TB) *vm {
	v := &vm{Endpoint: channel.New(queueLen, 1400, ""), stack: stack.New(stack.Options{
		NetworkProtocols:   []stack.NetworkProtocolFactory{ipv4.NewProtocol},
		TransportProtocols: []stack.TransportProtocolFactory{tcp.NewProtocol, icmp.NewProtocol4},
	})}
	v.checker = New(Config{Sender: v})
	v.AddNotify(v)
	if err := v.stack.CreateNIC(nic, v.Endpoint); err != nil {
		t.Fatal(err)
	}
	address := tcpip.ProtocolAddress{Protocol: ipv4.ProtocolNumber, AddressWithPrefix: netip.PrefixFrom(first, first.BitLen())}
	if err := v.stack.AddProtocolAddress(nic, address, stack.AddressProperties{}); err != nil {
		t.Fatal(err)
	}
	v.stack.SetRouteTable([]tcpip.Route{{Destination: header.IPv4EmptySubnet, NIC: nic}})
	t.Cleanup(v.stack.Destroy)
	return v
}

// WriteNotify brings what the VM sends to the controller, with a tag as in a VLAN network.
func (v *vm) WriteNotify() {
	for p := v.Read(); p != nil; p = v.Read() {
		frame := append(handlertest.RouterMAC[:], 0xfa, 0x16, 0x3e, 0, 0, 0x11, 0x81, 0, 0, 101, 8, 0)
		v.checker.HandlePacketIn(0xa1, 1, append(frame, p.ToView().AsSlice()...))
		p.DecRef()
	}
}

func (v *vm) PacketThrough(_ context.Context, _ model.DPID, _ []flow.Action, frame []byte) error {
	if v.err != nil {
		return v.err
	}
	if model.MAC(frame[6:12]) != handlertest.RouterMAC || binary.BigEndian.Uint16(frame[12:]) != flow.EthTypeIPv4 {
		return errors.New("no frame of the router")
	}
	p := stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: buffer.MakeWithData(frame[header.EthernetMinimumSize:])})
	v.InjectInbound(ipv4.ProtocolNumber, p)
	p.DecRef()
	return nil
}

func (v *vm) listen(t testing.TB, port uint16) net.Listener {
	l, err := gonet.ListenTCP(v.stack, tcpip.FullAddress{NIC: nic, Port: port}, ipv4.ProtocolNumber)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// ask checks the VM; the text is empty if it is healthy.
func (v *vm) ask(port uint16, how model.HealthCheck, patience time.Duration) string {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	how.Port = new(int32(port))
	v.port = nextPort(v.port)
	from := loadbalancer.Source{Switch: 0xa1, Router: handlertest.RouterMAC, IP: first.Prev().Prev()}
	if err := v.checker.check(ctx, from, v.port, first, how); err != nil {
		return err.Error()
	}
	return ""
}

func TestChecksFindWhetherAMemberServes(t *testing.T) {
	v := newVM(t)
	web := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/sick":
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.URL.Path == "/moved":
			w.Header().Set("Location", "http://192.0.2.1/")
			w.WriteHeader(http.StatusFound)
		case r.URL.String() != "/up?now" || r.Host != "10.10.0.11:80":
			w.WriteHeader(http.StatusNotFound)
		default:
			_, _ = w.Write([]byte(strings.Repeat("more than the checker reads ", 10_000)))
		}
	})}
	listener := v.listen(t, 80)
	done := make(chan error, 1)
	go func() { done <- web.Serve(listener) }()
	defer func() {
		_ = web.Close()
		<-done
	}()
	silent := v.listen(t, 81) // takes connections and says nothing
	defer silent.Close()
	get := func(path string) model.HealthCheck { return model.HealthCheck{Type: model.CheckHTTP, Path: &path} }
	for range 3 {
		for name, c := range map[string]struct {
			port uint16
			how  model.HealthCheck
			want string
		}{
			"TCP":           {80, model.HealthCheck{Type: model.CheckTCP}, ""},
			"TCP, closed":   {82, model.HealthCheck{Type: model.CheckTCP}, "connection was refused"},
			"HTTP":          {80, get("/up?now"), ""},
			"HTTP, moved":   {80, get("/moved"), ""},
			"HTTP, sick":    {80, get("/sick"), "HTTP status 503 Service Unavailable"},
			"HTTP, silent":  {81, get("/"), "context deadline exceeded"},
			"HTTP, refused": {82, get("/"), "connection was refused"},
			"PING":          {0, model.HealthCheck{Type: model.CheckPing}, ""},
		} {
			patience := 10 * time.Second
			if strings.Contains(name, "silent") {
				patience = 50 * time.Millisecond
			}
			if got := v.ask(c.port, c.how, patience); got != c.want {
				t.Errorf("%s: %q, want %q", name, got, c.want)
			}
		}
	}
	if n := len(v.checker.answers.ends); n != 0 {
		t.Errorf("%d checks still wait for answers", n)
	}
	v.err = errors.New("the switch is not connected")
	for _, how := range []model.HealthCheck{{Type: model.CheckTCP}, {Type: model.CheckPing}, get("/")} {
		if got := v.ask(80, how, 10*time.Second); got != v.err.Error() {
			t.Errorf("%s without a switch: %q", how.Type, got)
		}
	}
}

func BenchmarkCheck(b *testing.B) {
	v := newVM(b)
	l := v.listen(b, 80)
	defer l.Close()
	for b.Loop() {
		if err := v.ask(80, model.HealthCheck{Type: model.CheckTCP}, 10*time.Second); err != "" {
			b.Fatal(err)
		}
		c, err := l.Accept()
		if err != nil {
			b.Fatal(err)
		}
		_ = c.Close()
	}
}

func FuzzWhatMembersSend(f *testing.F) {
	f.Add(append(make([]byte, 12), 8, 0, 0x45, 0, 0, 20))
	f.Add(append(make([]byte, 12), 0x81, 0, 0, 1, 8, 0, 0x46, 0, 0, 28, 0, 0, 0, 0, 64, 1))
	f.Fuzz(func(t *testing.T, frame []byte) {
		if _, packet, ok := parse(frame); ok && len(packet.Bytes) > len(frame)-header.EthernetMinimumSize {
			t.Errorf("%d bytes of a frame of %d", len(packet.Bytes), len(frame))
		}
	})
}
