package agent

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/internal/test/testenv"
)

func TestGuestsOutlastAnOutageOfAllServers(t *testing.T) {
	testenv.Need(t, testenv.VirtualClock)
	testenv.Repeat(t, testenv.Short)
	hosts := lab.BareConfig{Workers: 2, Combined: 1}
	// In ten minutes a gateway forgets its neighbours, and WireGuard its keys.
	plan := struct {
		servers, rounds int
		lease           time.Duration
	}{3, 6, 10 * time.Minute}
	if testing.Short() {
		hosts = lab.BareConfig{Gateways: 1, Workers: 2}
		plan.servers = 1
		plan.rounds = 1
		plan.lease = time.Minute
	}
	s := newOutageSite(t, hosts, harness.Options{Members: plan.servers, Args: []string{fmt.Sprint("--dhcp-lease-time=", plan.lease)}})
	running := s.addVPNGuests()
	vpns := []*vpnConnection{s.connectVPN(running[0]), s.connectVPN(running[1])}
	rebooting := s.addLeasedGuest("reboots", w1, 13)
	guests := append(slices.Clone(running), rebooting)

	s.killServers()
	var usedBefore []netip.Addr
	for round := range plan.rounds {
		if round == plan.rounds/2 { // from now on the agents have only what they have stored
			for _, a := range s.Agents {
				a.Kill()
				a.Start()
			}
		}
		for _, g := range guests {
			g.takeEvents()
		}
		time.Sleep(plan.lease)
		for _, g := range guests {
			if events := slices.Compact(slices.Sorted(slices.Values(g.takeEvents()))); !slices.Equal(events, []string{"RENEW", "RENEW6"}) {
				t.Errorf("dhclient in %s has had the events %v, want only renewals, in both families", g.Name, events)
			}
		}
		for _, vpn := range vpns {
			vpn.expectTransfers()
		}
		rebooting.reboot()
		rebooting.reach(usedBefore...)
		for _, g := range guests {
			usedBefore = s.addSilentHost()
			g.reach(usedBefore...)
		}
		t.Logf("the servers have been down for %s", time.Duration(round+1)*plan.lease)
		if t.Failed() {
			return
		}
	}

	for _, srv := range s.Servers {
		s.NoError(srv.Launch())
	}
	s.NoError(s.WaitReady(s.Ctx))
	s.waitComplete(s.Nodes()...)
	s.WaitInstalled(s.Ctx)
	rebooting.reboot()
	for _, vpn := range vpns {
		vpn.expectTransfers()
	}
}
