package connections

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/handlers"
	"kvnet/model/connlog"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
)

const (
	zone      = 49152
	allowList = 5
	// Port quiet is in the namespace of that name, and those below it are in the namespace loud.
	quiet handlers.Subject = 20
)

func testSources() connlog.Sources {
	s := connlog.Sources{Ports: map[string]connlog.Port{}, Lists: map[uint32]connlog.Decision{allowList: {Verdict: connlog.Allow, Group: "web", Selector: "all namespaces"}}}
	for port := range quiet {
		s.Ports[port.MAC().String()] = connlog.Port{Zone: zone, Namespace: "loud"}
	}
	s.Ports[quiet.MAC().String()] = connlog.Port{Zone: zone, Namespace: "quiet", VM: "vm", NetworkID: "quiet/net"}
	return s
}

func packetOf(port handlers.Subject, sourcePort int, list uint32) openflow.PacketIn {
	p := openflow.PacketIn{Metadata: uint64(port), Data: ipv4Frame(5, 0, 6, fmt.Sprintf("%04x 0019", sourcePort))}
	p.Registers[handlers.RegZone] = zone
	p.Registers[handlers.RegLog] = list
	return p
}

// fixture is a running Log, and its output.
type fixture struct {
	*Log
	stop func()
	// blocked holds up all writes until it is closed.
	blocked chan struct{}

	guard             sync.Mutex
	text              strings.Builder
	failure, reported error
}

func withLog(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{blocked: make(chan struct{})}
		f.Log = newLog(Config{
			Output: f, NameOf: func(network string, ip netip.Addr) string { return ip.String() + " in " + network },
			Written: prometheus.NewCounter(prometheus.CounterOpts{Name: "written"}), Lost: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "lost"}, []string{"reason"}),
			ReportBridges: func(error) {}, ReportOutput: func(err error) { f.locked(func() { f.reported = err }) },
		})
		f.Update(testSources())
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { f.Run(ctx) })
		f.stop = func() {
			cancel()
			wg.Wait()
		}
		defer f.stop()
		test(t, f)
	})
}

func (f *fixture) locked(do func()) {
	f.guard.Lock()
	defer f.guard.Unlock()
	do()
}

func (f *fixture) Write(b []byte) (int, error) {
	<-f.blocked
	f.guard.Lock()
	defer f.guard.Unlock()
	if f.failure != nil {
		return 0, f.failure
	}
	return f.text.Write(b)
}

// after returns what is written until some time has passed.
func (f *fixture) after(d time.Duration) (text string) {
	time.Sleep(d)
	synctest.Wait()
	f.locked(func() {
		text = f.text.String()
		f.text.Reset()
	})
	return text
}

func expectCount(t *testing.T, text, part string, want int) {
	t.Helper()
	if got := strings.Count(text, part); got != want {
		t.Errorf("%s is written %d times, want %d:\n%.1000s", part, got, want, text)
	}
}

func TestLinesKeepTheirFormat(t *testing.T) {
	withLog(t, func(t *testing.T, f *fixture) {
		close(f.blocked)
		f.receive(packetOf(quiet, 1024, allowList))
		reply := packetOf(quiet, 80, 0)
		reply.CTState = flow.CTTrk | flow.CTEst | flow.CTRpl
		f.receive(reply)
		const port = `"namespace":"quiet","vm":"vm","network":"quiet/net","mac":"00:00:00:00:00:14","protocol":"tcp",`
		want := `{"time":"2000-01-01T00:00:00Z","verdict":"allow","group":"web","selector":"all namespaces","direction":"egress",` + port +
			`"source":"10.0.0.1","sourcePort":1024,"destination":"10.0.0.2","destinationPort":25,"peerName":"10.0.0.2 in quiet/net"}` + "\n" +
			`{"time":"2000-01-01T00:00:00Z","verdict":"deny","direction":"ingress",` + port +
			`"source":"10.0.0.2","sourcePort":25,"destination":"10.0.0.1","destinationPort":80,"peerName":"10.0.0.2 in quiet/net"}` + "\n"
		if got := f.after(0); got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
		if recent := f.Recent.Of(connlog.PortID{MAC: quiet.MAC().String()}); len(recent) != 1 || recent[0].Port != 80 {
			t.Errorf("the recent connections are %v, want the denied one", recent)
		}
	})
}

func TestOnlyADeniedRecoveryProbeGetsNoLine(t *testing.T) {
	const ack, syn = 0x10, 0x02
	withLog(t, func(t *testing.T, f *fixture) {
		close(f.blocked)
		for i, c := range []struct {
			flags, urgent   int
			direction, list uint32
			lines           int
		}{
			{ack, connlog.RecoveryProbe, handlers.DirectionIngress, 0, 0},
			{ack, connlog.RecoveryProbe, handlers.DirectionIngress, allowList, 1},
			{ack, connlog.RecoveryProbe, 0, 0, 1},
			{ack, 0, handlers.DirectionIngress, 0, 1},
			{syn, connlog.RecoveryProbe, handlers.DirectionIngress, 0, 1},
		} {
			p := packetOf(quiet, i, c.list)
			p.Data = append(p.Data, make([]byte, 8)...) // the sequence numbers
			p.Data = append(p.Data, 0x50, byte(c.flags), 0, 0, 0, 0, byte(c.urgent>>8), byte(c.urgent))
			p.Registers[handlers.RegDirection] = c.direction
			f.receive(p)
			expectCount(t, f.after(0), "\n", c.lines)
		}
	})
}

func TestAServersResetIsNoDeniedConnectionOfItsClient(t *testing.T) {
	const ack, reset = 0x10, 0x04
	withLog(t, func(t *testing.T, f *fixture) {
		close(f.blocked)
		for i, c := range []struct {
			flags            byte
			direction, state uint32
			lines            int
		}{
			{reset, handlers.DirectionIngress, flow.CTRpl, 0},
			{ack, handlers.DirectionIngress, flow.CTRpl, 1},
			{reset, handlers.DirectionIngress, 0, 1},
			{reset, handlers.DirectionEgress, flow.CTRpl, 1},
		} {
			p := packetOf(quiet, i, 0)
			p.Data = append(p.Data, make([]byte, 8)...) // the sequence numbers
			p.Data = append(p.Data, 0x50, c.flags, 0, 0, 0, 0, 0, 0)
			p.Registers[handlers.RegDirection] = c.direction
			p.CTState = c.state
			f.receive(p)
			expectCount(t, f.after(0), "\n", c.lines)
		}
	})
}

func TestEqualLinesAreMergedForTenSeconds(t *testing.T) {
	withLog(t, func(t *testing.T, f *fixture) {
		close(f.blocked)
		var text string
		for range 21 {
			f.receive(packetOf(quiet, 1024, allowList))
			f.receive(packetOf(quiet, 1024, 0))
			text += f.after(time.Second)
		}
		expectCount(t, text, `"allow"`, 3)
		expectCount(t, text, `"deny"`, 3)
	})
}

func TestAPacketWaitsForItsSourcesAndGetsNoOthers(t *testing.T) {
	withLog(t, func(t *testing.T, f *fixture) {
		close(f.blocked)
		const newList = 6
		f.receive(packetOf(quiet, 1024, newList))
		otherTenant := packetOf(quiet, 1025, 0)
		otherTenant.Registers[handlers.RegZone]++
		f.receive(otherTenant)
		expectCount(t, f.after(time.Second), "\n", 0)
		s := testSources()
		s.Lists[newList] = connlog.Decision{Verdict: connlog.Deny, Policy: "new"}
		f.Update(s)
		text := f.after(mergeTime)
		expectCount(t, text, `"policy":"new"`, 1)
		expectCount(t, text, `"lost":1,"reason":"unknown"}`, 1)
		expectCount(t, text, "\n", 2)
	})
}

func TestAPortWithoutAMeterIsLimited(t *testing.T) {
	withLog(t, func(t *testing.T, f *fixture) {
		close(f.blocked)
		for i := range maxMerged + 7 {
			f.receive(packetOf(quiet, i, allowList))
		}
		expectCount(t, f.after(time.Second), `"lost":7,"reason":"rate","namespace":"quiet"`, 1)
	})
}

func TestABlockedOutputCostsOnlyTheLoudNamespaceLines(t *testing.T) {
	withLog(t, func(t *testing.T, f *fixture) {
		f.receive(packetOf(0, maxMerged, 0))
		synctest.Wait() // the writer has that one
		for i := range maxQueued {
			f.receive(packetOf(handlers.Subject(1+i/maxMerged), i, allowList))
		}
		for i := range 10 {
			f.receive(packetOf(quiet, i, 0))
		}
		f.stop()
		close(f.blocked)
		text := f.after(0)
		expectCount(t, strings.Join(strings.SplitN(text, "\n", 23)[:22], "\n"), `"namespace":"quiet"`, 10)
		expectCount(t, text, `"verdict"`, 1+maxQueued)
		expectCount(t, text, `"lost":10,"reason":"output","namespace":"loud"`, 1)
	})
}

func TestFailedWritesAreReportedAndCounted(t *testing.T) {
	withLog(t, func(t *testing.T, f *fixture) {
		expectReport := func(want error) {
			if !errors.Is(f.reported, want) {
				t.Errorf("the report is %v, want %v", f.reported, want)
			}
		}
		f.failure = io.ErrClosedPipe
		close(f.blocked)
		f.receive(packetOf(quiet, 1, 0))
		f.after(time.Minute)
		f.locked(func() {
			expectReport(io.ErrClosedPipe)
			f.failure = nil
		})
		expectCount(t, f.after(time.Second), `"lost":1,"reason":"output"`, 1)
		f.locked(func() { expectReport(nil) })
	})
}

func TestMetersShowWhatHasNotArrived(t *testing.T) {
	var m meters
	for _, c := range []struct {
		name                        string
		received, total, dropped    uint64
		wantDropped, wantOverflowed uint64
	}{
		{"before the connection", 0, 100, 40, 0, 0},
		{"10 are on their way", 20, 135, 45, 5, 0},
		{"7 of them arrive", 7, 135, 45, 0, 3},
		{"counters restart", 2, 3, 1, 1, 0},
		{"idle", 0, 3, 1, 0, 0},
	} {
		m.received += c.received
		m.add([]wire.MeterDrops{{ID: flow.MeterIDLog, Total: c.total, Packets: c.dropped}})
		m.add([]wire.MeterDrops{{ID: flow.MeterIDDNS, Total: c.total}})
		if dropped, overflowed := m.finish(); dropped[flow.MeterIDLog] != c.wantDropped || overflowed != c.wantOverflowed {
			t.Errorf("%s: %v dropped and %d overflowed, want %d and %d", c.name, dropped, overflowed, c.wantDropped, c.wantOverflowed)
		}
	}
}
