package workload

import (
	"errors"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/internal/test/testenv"
)

var (
	bothWays  = []Kind{Echo, Push, Upload, Bulk, ClientFirst, ServerFirst, Opening, Ping, UDPEcho, Connect, PathMTU}
	forbidden = []Kind{DeniedTCP, DeniedUDP, RevokedTCP, RevokedUDP}
	delivered = append([]Kind{OneWay, Subscription}, bothWays...)
)

// cable has a workload between two hosts, in both families.
type cable struct {
	*Workload
	t              *testing.T
	client, server *netns.NS
}

func newCable(t *testing.T, kinds ...Kind) *cable {
	t.Helper()
	l := harness.Lab(t)
	c := &cable{t: t}
	var err error
	c.client, err = l.AddNamespace(t.Context(), "client")
	c.must(err)
	c.server, err = l.AddNamespace(t.Context(), "server")
	c.must(err)
	c.must(lab.Veth(t.Context(), c.client, "eth0", c.server, "eth0"))
	c.must(c.client.Batch(t.Context(), "address add 192.0.2.1/24 dev eth0\naddress add 2001:db8::1/64 dev eth0 nodad\n"))
	c.must(c.server.Batch(t.Context(), "address add 192.0.2.2/24 dev eth0\naddress add 2001:db8::2/64 dev eth0 nodad\n"))
	var paths []Path
	for _, to := range []string{"192.0.2.2:80", "[2001:db8::2]:80"} {
		paths = append(paths, Path{Name: to, Client: c.client, To: netip.MustParseAddrPort(to), Servers: []*netns.NS{c.server}, Kinds: kinds})
	}
	c.Workload, err = Start(t.Context(), Config{Checks: 2}, paths...)
	c.must(err)
	t.Cleanup(c.Stop)
	return c
}

func (c *cable) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func TestAnIntactPathPassesAlsoAfterAPause(t *testing.T) {
	t.Parallel()
	c := newCable(t, delivered...)
	c.must(c.Check(Allowance{}).Err())
	c.Pause()
	c.Resume()
	c.must(c.Check(Allowance{}).Err())
}

func TestAFlowFailsWithoutEitherOfItsDirections(t *testing.T) {
	t.Parallel()
	testenv.NeedPrograms(t, "nft")
	for _, oneWay := range []Kind{OneWay, Subscription} {
		c := newCable(t, append([]Kind{oneWay}, bothWays...)...)
		deaf := map[Kind]*netns.NS{OneWay: c.server, Subscription: c.client}[oneWay]
		c.must(deaf.Command(t.Context(), "nft", "add table inet t; add chain inet t c { type filter hook input priority 0; policy drop; }").Run())
		ctx := harness.Context(t, time.Second)
		var checks sync.WaitGroup
		for _, f := range c.flows {
			checks.Go(func() {
				if _, err := f.check(ctx, time.Hour); err == nil {
					t.Errorf("%s to %s passes while %s receives nothing", f.kind, f.path, deaf.Name)
				}
			})
		}
		checks.Wait()
	}
}

func TestAForbiddenFlowFailsIfItArrives(t *testing.T) {
	testenv.Alone(t)
	for _, r := range newCable(t, forbidden...).Check(Allowance{}) {
		if r.Err == nil {
			t.Errorf("%s to %s passes on an open path", r.Kind, r.Path)
		}
	}
}

func TestAStreamReportsLossAndDuplicates(t *testing.T) {
	t.Parallel()
	c := newCable(t, OneWay)
	s := c.flows[0].checker.(*stream)
	for lost, want := range map[int64]error{2: nil, 3: ErrLoss} {
		s.sent.Add(lost)
		if r := c.Check(Allowance{Gap: 2 * s.interval})[0]; !errors.Is(r.Err, want) || r.Lost != int(lost) {
			t.Errorf("with %d lost and 2 allowed: %+v", lost, r)
		}
	}
	s.atServer.add(s.checked)
	s.atServer.add(s.checked)
	if err := c.Check(Allowance{Gap: time.Minute}).Err(); err == nil {
		t.Error("a duplicate passes")
	}
}

func TestAnExemptionMustNameExactlyWhatFails(t *testing.T) {
	report := Report{{Kind: Ping, Path: "a", Err: ErrLoss}, {Kind: Ping, Path: "b"}}
	for _, c := range []struct {
		paths  []string
		passes bool
	}{{[]string{"a"}, true}, {[]string{"b"}, false}, {[]string{"a", "typo"}, false}, {nil, false}} {
		a := Allowance{Exempt: []Exemption{{Kind: Ping, Paths: c.paths}}}
		if err := a.apply(slices.Clone(report)).Err(); (err == nil) != c.passes {
			t.Errorf("with %q exempt: %v", c.paths, err)
		}
	}
}
