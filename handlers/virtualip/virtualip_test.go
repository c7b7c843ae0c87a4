package virtualip_test

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/virtualip"
	"kvnet/model"
	"kvnet/southbound/packet"
)

var (
	vm      = model.MAC{0xfa, 0x16, 0x3e, 0, 0, 0x31}
	virtual = netip.MustParseAddr("192.168.10.100")
)

// The switch and port number of the VM.
const sw, tap = 0xc1, 7

// cloud has a bound port in flat1 that may use more than its network's prefix.
func cloud(t *testing.T) *handlertest.Lab {
	l := handlertest.NewCloud(t, virtualip.New())
	p := handlertest.Port(vm[5], "flat1", "192.168.10.31", "c1")
	p.AllowedAddresses = []netip.Prefix{netip.MustParsePrefix("192.168.0.0/16")}
	l.Put(p, handlertest.Port(0x32, "flat1", "192.168.10.32", "c2"),
		&model.LoadBalancer{Name: "lb", NetworkID: "flat1", VIP: netip.MustParseAddr("192.168.10.200")})
	l.Bind(p.Key(), "tap31", model.BridgeIntegration)
	l.DB.SwitchConnected(model.Switch{DPID: sw}, []model.SwitchPort{{DPID: sw, Name: "tap31", Number: tap}})
	return l
}

func TestARPFromAnAllowedAddressIsForwardedAndCopiedThroughAMeter(t *testing.T) {
	l := cloud(t)
	l.Has("forwarded first", "c1 table=11,priority=200,arp,metadata=0xfa163e000031,arp_spa=192.168.0.0/16,actions=clone(resubmit(,15)),goto_table:250")
	l.Has("metered", "c1 table=250,priority=200,arp,metadata=0xfa163e000031,dl_src="+vm.String()+",actions=meter:")
	l.Want("a port without allowed addresses", "virtualip/port/fa:16:3e:00:00:32", "")
}

// recorder collects addresses, and fails: the listener must go on.
type recorder struct{ heard []netip.Addr }

func (r *recorder) Announced(_ context.Context, _ model.MAC, ip netip.Addr) error {
	r.heard = append(r.heard, ip)
	return errors.New("not stored")
}

func (r *recorder) SentFrom(ctx context.Context, _, mac model.MAC, ip netip.Addr) error {
	return r.Announced(ctx, mac, ip)
}

// recorded returns the addresses that a listener records of what send gives it.
func recorded(t *testing.T, l *handlertest.Lab, send func(*virtualip.Listener)) []netip.Addr {
	var r recorder
	synctest.Test(t, func(t *testing.T) {
		listener := virtualip.NewListener(l.DB, &r, slog.New(slog.DiscardHandler))
		go func() {
			if err := listener.Run(t.Context()); err != nil {
				t.Error(err)
			}
		}()
		send(listener)
		synctest.Wait()
	})
	return r.heard
}

func TestOnlyAPortItselfClaimsAnAddressThatItMayHold(t *testing.T) {
	l := cloud(t)
	held := netip.MustParseAddr("192.168.10.101")
	l.EditStatus(vm.String(), func(st *model.PortStatus) { st.VirtualIPs = []netip.Addr{held} })
	from := func(ip string) []byte { return packet.GratuitousFrame(vm, netip.MustParseAddr(ip)) }
	valid, otherSource := from(virtual.String()), from(virtual.String())
	otherSource[11]++
	for name, c := range map[string]struct {
		sw    model.DPID
		port  uint32
		frame []byte
		want  []netip.Addr
	}{
		"gratuitous ARP":         {sw, tap, valid, []netip.Addr{virtual}},
		"a request":              {sw, tap, packet.RequestFrame(vm, virtual, held), []netip.Addr{virtual}},
		"another interface":      {sw, tap + 1, valid, nil},
		"another switch":         {0xc2, tap, valid, nil},
		"another source MAC":     {sw, tap, otherSource, nil},
		"a MAC without a port":   {sw, tap, packet.GratuitousFrame(model.MAC{2}, virtual), nil},
		"a truncated frame":      {sw, tap, valid[:20], nil},
		"an address it holds":    {sw, tap, from(held.String()), nil},
		"the gateway address":    {sw, tap, from("192.168.10.1"), nil},
		"a VIP":                  {sw, tap, from("192.168.10.200"), nil},
		"another port's address": {sw, tap, from("192.168.10.32"), nil},
		"outside of the network": {sw, tap, from("192.168.11.100"), nil},
	} {
		if got := recorded(t, l, func(x *virtualip.Listener) { x.HandlePacketIn(c.sw, c.port, c.frame) }); !slices.Equal(got, c.want) {
			t.Errorf("%s: recorded %v, want %v", name, got, c.want)
		}
	}
}

func TestAPortCannotKeepTheStoreBusy(t *testing.T) {
	got := recorded(t, cloud(t), func(x *virtualip.Listener) {
		for range 2 {
			for range 1000 {
				x.HandlePacketIn(sw, tap, packet.GratuitousFrame(vm, virtual))
			}
			time.Sleep(time.Second)
		}
	})
	if want := 2*model.MaxVirtualAddresses + 2; len(got) != want {
		t.Errorf("%d writes in a second, want %d", len(got), want)
	}
}
