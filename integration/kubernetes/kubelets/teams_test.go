package kubelets

import (
	"net/netip"
	"strconv"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/testcluster"
	"kvnet/integration/probe"
)

func TestTeams(t *testing.T) {
	c := testcluster.Start(t, "cp1", "w1", "w2")
	c.Install(t)
	c.Run(t, "kubectl apply -f "+providerFile)
	if lines, err := strconv.Atoi(c.Run(t, "wc -l <"+teamFile)); err != nil || lines > 60 {
		t.Errorf("%s has %d lines, want at most 60 (error: %v)", teamFile, lines, err)
	}
	nodes := [3]string{"w1", "w2", "w2"}
	blue, red := startTeam(t, c, "blue", nodes), startTeam(t, c, "red", nodes)

	t.Run("the same file works for both", func(t *testing.T) { testTeamsConnect(t, c, blue, red) })

	t.Run("a VM that no group selects accepts nothing from another network", func(t *testing.T) {
		database := netip.AddrPortFrom(blue.db.IP, 5432)
		harness.ServeTCP(t, blue.db.NS, database)
		connected, err := probe.ConnectsBefore(blue.web2.NS, database, func() { connect(t, blue.db.NS, netip.AddrPortFrom(blue.web2.IP, webPort)) })
		if connected || err != nil {
			t.Errorf("connected: %t, error: %v", connected, err)
		}
	})

	t.Run("only external addresses lead to the other team", func(t *testing.T) { testTeamsAreIsolated(t, blue, red) })

	t.Run("a plain pod learns that its interface passes nothing", func(t *testing.T) {
		pod := c.StartPod(t, "red", "w1")
		c.Attach(t, pod, "app")
		c.Until(t, "kubectl -n red describe pod "+pod.Name, "interface net1 passes no traffic")
		if got := c.Run(t, "kubectl get events -A --field-selector involvedObject.kind=Pod,reason=NoEffect -o name | wc -l"); got != "1" {
			t.Errorf("%s pods got the event, want no VM's", got)
		}
	})

	t.Run("members follow readiness", func(t *testing.T) {
		blue.web1.SetReady(t, false)
		defer waitMembers(t, c, blue.service(), blue.servers...)
		defer blue.web1.SetReady(t, true)
		testcluster.Eventually(t, "web-1 gets no connections", func() error {
			before := accepted(blue.servers[0])
			for range 30 {
				connect(t, c.External, blue.service())
			}
			return expect(accepted(blue.servers[0]) == before, "it got one of 30")
		})
	})

	t.Run("one team cannot harm the other", func(t *testing.T) { testInterference(t, c, blue, red) })
	t.Run("a Service refuses no connection", func(t *testing.T) { testService(t, c, blue) })
}

func testTeamsConnect(t *testing.T, c *testcluster.Cluster, blue, red *team) {
	outside := serveTCP(t, c)
	for x, other := range map[*team]*team{blue: red, red: blue} {
		own, foreign := x.connections(), other.connections()
		connect(t, c.External, netip.AddrPortFrom(x.floatingIP, webPort))
		connect(t, c.External, x.service())
		connect(t, x.db.NS, netip.AddrPortFrom(x.web1.IP, webPort))
		connect(t, x.db.NS, x.service())
		if own, foreign = x.connections()-own, other.connections()-foreign; own != 4 || foreign != 0 {
			t.Errorf("%s's servers accepted %d of its 4 connections, and %s's %d", x.name, own, other.name, foreign)
		}
		if seen := connect(t, x.db.NS, outside); seen != x.snatIP {
			t.Errorf("%s's db-1 leaves as %s, want %s", x.name, seen, x.snatIP)
		}
		if seen := connect(t, x.web1.NS, outside); seen != x.floatingIP {
			t.Errorf("%s's web-1 leaves as %s, want %s", x.name, seen, x.floatingIP)
		}
	}
}

func testTeamsAreIsolated(t *testing.T, blue, red *team) {
	for x, other := range map[*team]*team{blue: red, red: blue} {
		before := other.connections()
		for _, from := range []*testcluster.VM{x.web1, x.web2, x.db} {
			for _, to := range []*testcluster.VM{other.web1, other.web2} {
				// The address may be that of an own VM, so only the other team's count tells.
				if _, err := probe.ConnectsBefore(from.NS, netip.AddrPortFrom(to.IP, webPort), func() { connect(t, from.NS, other.service()) }); err != nil {
					t.Fatal(err)
				}
			}
		}
		if seen := connect(t, x.db.NS, netip.AddrPortFrom(other.floatingIP, webPort)); seen != x.snatIP {
			t.Errorf("%s's floating IP sees %s as %s, want %s", other.name, x.name, seen, x.snatIP)
		}
		if got := other.connections() - before; got != 7 {
			t.Errorf("%s accepted %d connections from %s, want the 7 to its external addresses", other.name, got, x.name)
		}
	}
}
