package agent

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/ovs"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

// waitLines waits until a destination port has exactly that many lines with a verdict.
func (s *loggedSite) waitLines(verdict string, port uint16, want int) {
	s.T.Helper()
	s.Eventually(fmt.Sprintf("%d lines with %s for port %d", want, verdict, port), func() error {
		if got := len(slices.DeleteFunc(s.lines(), func(l logLine) bool { return l.Verdict != verdict || l.DestinationPort != port })); got != want {
			return fmt.Errorf("there are %d", got)
		}
		return nil
	})
}

func TestConnectionLogGivesAPortItsShareAndNoFlowAllOfIt(t *testing.T) {
	harness.LongUnless(t, ovs.VirtualClock())
	testenv.Alone(t)
	s := newLoggedSite(t, 1)
	s.deny("no-syslog", portRule("egress", "udp", 514))
	s.WaitInstalled(s.Ctx)
	pace := time.NewTicker(time.Second / 200)
	defer pace.Stop()
	start := time.Now()
	for i := range 1200 {
		<-pace.C
		s.send(s.red.vm1, inFamily(model.Families[i%2], vm2IP), 1000, 1).Close()
	}
	t.Logf("1,200 connections took %v", time.Since(start))
	s.waitLines("allow", 1000, 1200)
	for range 100 {
		s.send(s.red.vm1, vm2IP, 1001, 1).Close()
	}
	s.waitLines("allow", 1001, 100)

	// Each of these has four times the port's rate: allowed but unanswered, denied by a policy, and by the groups.
	s.shrinkShare()
	busy := map[*net.UDPConn]netip.AddrPort{}
	for _, f := range model.Families {
		busy[s.send(s.red.vm1, vm2IP, 0)] = netip.AddrPortFrom(inFamily(f, vm2IP), 515)
		busy[s.send(s.red.vm1, vm2IP, 0)] = netip.AddrPortFrom(inFamily(f, vm2IP), 514)
		busy[s.send(s.red.vm2, vm1IP, 0)] = netip.AddrPortFrom(inFamily(f, vm1IP), 516)
	}
	for conn := range busy {
		defer conn.Close()
	}
	for i := range 500 {
		<-pace.C
		for conn, to := range busy {
			_, err := conn.WriteToUDPAddrPort([]byte{0}, to)
			s.NoError(err)
		}
		if i >= 200 && i%10 == 0 { // these differ from a busy flow only in their source port
			s.send(s.red.vm1, vm2IP, 514, 1).Close()
		}
	}
	s.waitLines("deny", 514, 2+30)
	s.waitLines("allow", 515, 2)
	s.waitLines("deny", 516, 2)
}
