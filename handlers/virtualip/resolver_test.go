package virtualip_test

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/virtualip"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// guests counts the requests to each switch.
type guests struct {
	resolver *virtualip.Resolver
	responds bool // the VM does
	asked    map[model.DPID]int
}

func (g *guests) PacketThrough(_ context.Context, to model.DPID, _ []flow.Action, frame []byte) error {
	g.asked[to]++
	q, err := packet.ParseARP(frame)
	if g.responds && to == sw {
		g.resolver.HandlePacketIn(sw, tap, packet.ReplyFrame(packet.ARP{SenderMAC: vm, SenderIP: q.TargetIP, TargetMAC: q.SenderMAC, TargetIP: q.SenderIP}))
	}
	return err
}

const backupSwitch = 0xc2

// requestsDuring counts the requests of a resolver while the VM holds an address that a backup is allowed too.
func requestsDuring(t *testing.T, responds bool, run func(*virtualip.Resolver)) map[model.DPID]int {
	l := cloud(t)
	backup := handlertest.Port(0x33, "flat1", "192.168.10.33", "c2")
	backup.AllowedAddresses = []netip.Prefix{netip.MustParsePrefix("192.168.10.96/28")}
	l.Put(backup)
	l.EditStatus(vm.String(), func(st *model.PortStatus) { st.VirtualIPs = []netip.Addr{virtual} })
	g := &guests{responds: responds, asked: map[model.DPID]int{}}
	synctest.Test(t, func(t *testing.T) {
		g.resolver = virtualip.NewResolver(l.DB, g, slog.New(slog.DiscardHandler))
		go func() {
			if err := g.resolver.Run(t.Context()); err != nil {
				t.Error(err)
			}
		}()
		run(g.resolver)
		synctest.Wait()
	})
	return g.asked
}

func TestOthersAreAskedOnlyWhenTheHolderIsSilent(t *testing.T) {
	wait := func(d time.Duration) func(*virtualip.Resolver) { return func(*virtualip.Resolver) { time.Sleep(d) } }
	if asked := requestsDuring(t, true, wait(90*time.Second)); asked[sw] != 10 || asked[backupSwitch] != 0 {
		t.Errorf("a holder that responds: %v, want 10 requests to it alone", asked)
	}
	if asked := requestsDuring(t, false, wait(15*time.Second)); asked[backupSwitch] != 1 {
		t.Errorf("a silent holder: %v, want a request to the backup", asked)
	}
	if asked := requestsDuring(t, false, wait(10*time.Minute)); asked[backupSwitch] != 6 {
		t.Errorf("an abandoned address: %v, want 6 requests to the backup", asked)
	}
}

func TestAScanCausesABoundedNumberOfRequests(t *testing.T) {
	asked := requestsDuring(t, false, func(r *virtualip.Resolver) {
		for i := range 6000 {
			ip := make(header.IPv4, header.IPv4MinimumSize)
			ip.Encode(&header.IPv4Fields{TotalLength: header.IPv4MinimumSize, DstAddr: netip.AddrFrom4([4]byte{192, 168, 10, byte(i)})})
			frame, err := packet.Ethernet{Src: handlertest.RouterMAC}.WrapIP(ip)
			if err != nil {
				t.Error(err)
			}
			r.HandlePacketIn(0xa1, 1, frame)
			time.Sleep(time.Millisecond)
		}
	})
	if n := asked[sw] + asked[backupSwitch]; n < 600 || n > 3*600+10 {
		t.Errorf("%d requests in 6 s, want at most 600 for each round", n)
	}
}

// sentRequest is an ARP request of the resolver.
type sentRequest struct {
	at        time.Time
	target    netip.Addr
	broadcast bool
}

type requestLog []sentRequest

func (l *requestLog) PacketThrough(_ context.Context, _ model.DPID, actions []flow.Action, frame []byte) error {
	q, err := packet.ParseARP(frame)
	unicast := slices.Contains(actions, flow.Action(flow.SetMAC{Field: flow.FieldEthDst, MAC: vm}))
	*l = append(*l, sentRequest{time.Now(), q.TargetIP, !unicast})
	return err
}

// logRequests runs a resolver to which no guest responds. It returns the requests of some time after a change.
func logRequests(t *testing.T, l *handlertest.Lab, change func(), d time.Duration) (log requestLog) {
	synctest.Test(t, func(t *testing.T) {
		go func() {
			if err := virtualip.NewResolver(l.DB, &log, slog.New(slog.DiscardHandler)).Run(t.Context()); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		change()
		time.Sleep(d)
		synctest.Wait()
	})
	return log
}

func TestTheFixedAddressOfAFloatingIPIsSoughtInsideItsVM(t *testing.T) {
	for wait, want := range map[time.Duration]int{0: 1, 30 * time.Second: 11} {
		l := cloud(t)
		p := *l.DB.Snapshot().Port(vm)
		p.VMName = "vm"
		p.AllowedMACs = []model.MAC{{2, 0, 0, 0, 0, 1}}
		l.Put(&p)
		floating := &model.FloatingIP{ID: "f", RouterName: "r1", FloatingIP: netip.MustParseAddr("172.16.0.151"), VMName: &p.VMName, FixedIP: virtual}
		log := logRequests(t, l, func() { l.Put(floating) }, wait)
		if len(log) != want || slices.ContainsFunc(log, func(r sentRequest) bool { return !r.broadcast }) {
			t.Errorf("the requests after %s are %v, want %d broadcasts", wait, log, want)
		}
	}
}

func TestChecksOfManyAddressesFitThePortsMeter(t *testing.T) {
	const addresses = 160
	l := cloud(t)
	l.EditStatus(vm.String(), func(st *model.PortStatus) {
		for i := range byte(addresses) {
			st.VirtualIPs = append(st.VirtualIPs, netip.AddrFrom4([4]byte{192, 168, 10, 33 + i}))
		}
	})
	atOnce := map[time.Time]uint32{}
	asked := map[netip.Addr]bool{}
	for _, r := range logRequests(t, l, func() {}, 9*time.Second) {
		asked[r.target] = true
		if atOnce[r.at]++; atOnce[r.at] == flow.RateOf(flow.MeterIDPorts) {
			t.Errorf("the port gets at least %d requests at once", atOnce[r.at])
		}
	}
	if len(asked) != addresses {
		t.Errorf("%d of %d addresses are checked", len(asked), addresses)
	}
}
