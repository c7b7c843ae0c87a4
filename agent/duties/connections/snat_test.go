package connections

import (
	"net/netip"
	"testing"
	"time"

	"kvnet/agent/host/conntrack"
	"kvnet/model/connlog"
)

func translationFrom(source string) conntrack.Translation {
	return conntrack.Translation{
		Zone: 1, Protocol: 6, Source: netip.MustParseAddrPort(source + ":4000"),
		Destination: netip.MustParseAddrPort("192.0.2.25:25"), Public: netip.MustParseAddrPort("203.0.113.1:4001"),
	}
}

// withRouter logs 10.0.0.1, which is the next hop of the default route.
func withRouter(t *testing.T, nodeEgress bool, test func(*testing.T, *fixture, *snatLog)) {
	withLog(t, func(t *testing.T, f *fixture) {
		close(f.blocked)
		web := netip.MustParseAddr("10.0.0.1")
		f.Update(connlog.Sources{Routers: map[uint16]connlog.Router{1: {
			Ports: map[netip.Addr]connlog.PortName{web: {VM: "web"}}, NodeEgress: nodeEgress,
			Routes: connlog.Routes{{Destination: netip.MustParsePrefix("10.0.0.0/24")}, {Destination: netip.MustParsePrefix("0.0.0.0/0"), NextHop: web}},
		}}})
		s := newSNATLog(f.Log)
		go s.retry(t.Context())
		test(t, f, s)
	})
}

func TestAGatewayLogsOnlyLoggedPortsAndWithinTheirRate(t *testing.T) {
	withRouter(t, false, func(t *testing.T, f *fixture, s *snatLog) {
		s.add(translationFrom("10.0.0.2"))
		s.add(translationFrom("10.0.0.1"))
		const want = `{"time":"2000-01-01T00:00:00Z","direction":"egress","vm":"web","protocol":"tcp","source":"10.0.0.1","sourcePort":4000,` +
			`"destination":"192.0.2.25","destinationPort":25,"publicAddress":"203.0.113.1","publicPort":4001}` + "\n"
		if got := f.after(time.Minute); got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
		for range connlog.NodeRate + 3 {
			s.add(translationFrom("10.9.0.1"))
		}
		text := f.after(time.Second)
		expectCount(t, text, `"vm":"web","protocol"`, connlog.NodeRate)
		expectCount(t, text, `"lost":3,"reason":"snat","vm":"web"}`, 1)
	})
}

func TestALineWaitsForTheNodeEgress(t *testing.T) {
	withRouter(t, true, func(t *testing.T, f *fixture, s *snatLog) {
		start := time.Now()
		passes := translationFrom("10.0.0.1")
		s.masqueraded = func(c conntrack.Translation) (public netip.AddrPort, _ error) {
			if c == passes && time.Since(start) > time.Second {
				public = netip.MustParseAddrPort("198.51.100.1:40000")
			}
			return public, nil
		}
		s.add(passes)
		s.add(translationFrom("10.9.0.1"))
		text := f.after(time.Minute)
		expectCount(t, text, `"publicAddress":"198.51.100.1","publicPort":40000}`, 1)
		expectCount(t, text, `"destinationPort":25}`, 1)
	})
}
