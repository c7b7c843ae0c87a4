package packets

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/released"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// Two VMs have the same source port to the same port of a server, and the gateway dies. Both
// connections go on, whoever speaks first (S-22).
func TestConnectionsWithOnePortOutliveTheirGateway(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		config   lab.FlatConfig
		internal []network
		vms      []vm
	}{
		"FLAT": {lab.FlatConfig{}, []network{{id: "flat1", subnet: "192.168.10"}, {id: "flat2", subnet: "192.168.20"}}, []vm{vmB, vmF}},
		"VLAN": {lab.FlatConfig{ExternalVLAN: externalVLAN}, []network{vlan1, vlan2}, []vm{vmVB, vmVC}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.LongUnless(t, name == "FLAT")
			t.Parallel()
			w := newGatewaysWorld(t, c.config, c.vms, c.internal...)
			const port = 5000
			open := func(s *probe.Service) (both [2]*probe.Connection) {
				t.Helper()
				for i, v := range c.vms {
					x, err := probe.OpenTCPFrom(w.within(soon), w.Host(v.name).NS, port, s.Address)
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { _ = x.Close() })
					both[i] = x
				}
				if both[0].Seen.Port() != port || both[1].Seen.Port() == port {
					t.Fatalf("seen as %s and %s, want port %d for the first only", both[0].Seen, both[1].Seen, port)
				}
				return both
			}
			farSpeaks := harness.ServeTCP(t, w.ext.NS, netip.AddrPortFrom(internet, 8080))
			echoes, idle := open(w.services.tcp), open(farSpeaks)
			w.waitPortsChecked()

			w.killGateway(gw1)
			w.waitSNATOn(gw2, snatIP)
			// The second one would get the port of the first.
			for _, i := range []int{1, 0, 1} {
				if err := echoes[i].Echo("still there", soon); err != nil {
					t.Errorf("%s speaks first: %v", c.vms[i].name, err)
				}
			}
			farSpeaks.Say("are you still there")
			for i, x := range idle {
				if err := x.Hear("are you still there", farFirst); err != nil {
					t.Errorf("the far side speaks first to %s: %v", c.vms[i].name, err)
				}
			}

			// The gateway tells when they end, and then needs to know no more.
			ofConnection := restores(port)
			if noRule(ofConnection)(w.flows(gw2, lab.BrInt)) == nil {
				t.Error("there is no rule for the connections")
			}
			_ = echoes[1].Close()
			_ = idle[1].Reset()
			w.waitRulesOn(gw2, "no rule for connections that have ended", noRule(ofConnection))
		})
	}
}

// restores accepts the rules that restore a remapped connection from a port of a VM.
func restores(port uint16) func(ovs.Flow) bool {
	return func(f ovs.Flow) bool { return f.Table == 30 && f.Has(fmt.Sprint("tp_src=", port)) }
}

// waitPortsChecked waits until gw1 has sent the leader the result of every lookup of a remapped connection.
func (w *world) waitPortsChecked() {
	w.t.Helper()
	harness.Eventually(w.t, ovs.Patience(soon), "the lookups of remapped ports", func() error {
		entries, err := w.Node(gw1).Appctl(w.ctx, "dpctl/dump-conntrack")
		for line := range strings.Lines(entries) {
			if strings.Contains(line, "mark=1,") && strings.Contains(line, "ESTABLISHED") {
				return errors.New("unchecked: " + line)
			}
		}
		return err
	})
	w.waitFlowCache(gw1)
}

func (w *world) openFrom(v vm, port uint16, s *probe.Service, limit time.Duration) (*probe.Connection, error) {
	c, err := probe.OpenTCPFrom(w.within(limit), w.Host(v.name).NS, port, s.Address)
	if err == nil {
		w.t.Cleanup(func() { _ = c.Close() })
	}
	return c, err
}

func (w *world) mustOpenFrom(v vm, port uint16, s *probe.Service) *probe.Connection {
	w.t.Helper()
	c, err := w.openFrom(v, port, s, ovs.Patience(soon))
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

// killGatewayAndCountRestored kills gw1, and returns how many connections from a port of a VM gw2 restores.
func (w *world) killGatewayAndCountRestored(port uint16) int {
	w.t.Helper()
	w.waitPortsChecked()
	w.killGateway(gw1)
	w.waitSNATOn(gw2, snatIP)
	return len(slices.DeleteFunc(w.flows(gw2, lab.BrInt), func(f ovs.Flow) bool { return !restores(port)(f) }))
}

// SNAT remaps a port below 512 to another such port. With all others taken, it must choose the one that has
// the same low byte.
func TestARemappedPortWithTheSameLowByteSurvivesItsGateway(t *testing.T) {
	t.Parallel()
	w := newGatewaysWorld(t, lab.FlatConfig{}, []vm{vmB, vmF}, flatNetworks...)
	const port, free = 10, 10 + 256
	for p := uint16(1); p < 512; p++ {
		if p != free {
			w.mustOpenFrom(vmF, p, w.services.tcp)
		}
	}
	var remapped *probe.Connection
	limit := ovs.Patience(50 * time.Millisecond)
	harness.Eventually(t, ovs.Patience(soon), "conntrack finds the free port", func() (err error) { // it tries only some
		limit += limit / 8
		remapped, err = w.openFrom(vmB, port, w.services.tcp, limit)
		return err
	})
	if remapped.Seen.Port() != free {
		t.Fatalf("seen as %s, want port %d", remapped.Seen, free)
	}
	if n := w.killGatewayAndCountRestored(port); n != 1 {
		t.Errorf("%d connections are restored, want 1", n)
	}
	if err := remapped.Echo("still there", ovs.Patience(soon)); err != nil {
		t.Error(err)
	}
}

// The connections end at once, and some before the leader has looked them up.
func TestShortRemappedConnectionsAreNotRestored(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	w := newGatewaysWorld(t, lab.FlatConfig{}, []vm{vmB, vmF}, flatNetworks...)
	const port = 5000
	for i := range uint16(40) {
		s := harness.ServeTCP(t, w.ext.NS, netip.AddrPortFrom(internet, 8000+i))
		w.mustOpenFrom(vmF, port, s)
		c := w.mustOpenFrom(vmB, port, s)
		end := c.Reset
		if i%2 == 0 {
			end = func() error { return c.Shutdown(w.within(ovs.Patience(soon))) }
		}
		if err := end(); err != nil {
			t.Fatal(err)
		}
	}
	w.mustOpenFrom(vmF, port, w.services.tcp)
	w.mustOpenFrom(vmB, port, w.services.tcp)
	if n := w.killGatewayAndCountRestored(port); n != 1 {
		t.Errorf("%d connections are restored, want only the open one", n)
	}
}

func TestARemappedConnectionSurvivesAnUpgradeAndItsGateway(t *testing.T) {
	binary := released.Last(t)
	t.Parallel()
	earlier := func() (string, error) { return binary, nil }
	w := newWorldOf(t, lab.FlatConfig{Workers: 2, Gateways: 2}, harness.Options{Binary: earlier}, flatNetworks...)
	w.router["gateway"] = gw1
	w.connect(vmB, vmF)
	const port = 5000
	other := harness.ServeTCP(t, w.ext.NS, netip.AddrPortFrom(internet, 8080))
	kept, remapped := w.mustOpenFrom(vmF, port, w.services.tcp), w.mustOpenFrom(vmB, port, w.services.tcp)
	w.mustOpenFrom(vmF, port, other)
	ending := w.mustOpenFrom(vmB, port, other)
	watch(ovs.Patience(5 * time.Second)) // the leader stores remapped ports every second, and shows them nowhere

	err := w.Stop()
	if err == nil {
		w.Binary, err = server.Binary()
	}
	if err = errors.Join(err, w.Start(w.ctx)); err != nil {
		t.Fatal(err)
	}
	w.WaitComplete(w.ctx)
	w.WaitSettled(w.ctx, func(flows []server.Flow) error {
		if len(flows) == 0 { // so none is pending either, although no switch has connected
			return errors.New("the server does not lead yet")
		}
		return nil
	})
	w.waitFlowCache(gw1)
	echo := func(when string) {
		t.Helper()
		for _, c := range []*probe.Connection{remapped, kept} {
			if err := c.Echo("still there", ovs.Patience(soon)); err != nil {
				t.Errorf("%s: %v", when, err)
			}
		}
	}
	if err := ending.Shutdown(w.within(ovs.Patience(soon))); err != nil {
		t.Fatal(err)
	}
	echo("after the upgrade")
	if n := w.killGatewayAndCountRestored(port); n != 1 {
		t.Errorf("%d connections are restored, want only the open one", n)
	}
	echo("after the failover")
}
