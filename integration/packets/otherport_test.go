package packets

import (
	"net/netip"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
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

			if err := w.Node(gw1).KillSwitch(); err != nil {
				t.Fatal(err)
			}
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
			ofConnection := func(f ovs.Flow) bool { return f.Table == 30 && f.Has("tp_src=5000") }
			if noRule(ofConnection)(w.flows(gw2, lab.BrInt)) == nil {
				t.Error("there is no rule for the connections")
			}
			_ = echoes[1].Close()
			_ = idle[1].Reset()
			w.waitRulesOn(gw2, "no rule for connections that have ended", noRule(ofConnection))
		})
	}
}
