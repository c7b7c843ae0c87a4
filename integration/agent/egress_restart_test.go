package agent

import (
	"testing"
	"time"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

// moveRouter waits first, because a gateway that has just returned takes no router.
func (s *egressSite) moveRouter(t tenant, gateway string) {
	s.T.Helper()
	s.waitComplete(gateway)
	time.Sleep(6 * time.Second)
	router := egressRouterBody(t.segment)
	router["gateway"] = gateway
	s.Update("router", router["name"].(string), router)
	s.Eventually("the router moves", func() error { return testsite.Contains(s.gateway(t), gateway) })
	s.requireSource(t, t.vm2)
}

// With a third node, the probes of the tunnels blame a gateway whose switch is away.
func TestARouterOnTheNodeEgressWaitsTenSecondsForItsSwitch(t *testing.T) {
	testenv.Need(t, testenv.KernelDatapath) // the userspace datapath loses its connections in a restart
	s, _ := newEgressSiteOf(t, lab.BareConfig{Workers: 3, Combined: 2}, nil)
	red := s.tenants[0]
	stop := s.superviseSwitch()
	s.moveRouter(red, w1)
	var held []*probe.Connection
	for _, vm := range []*lab.Host{red.vm1, red.vm2} {
		conn, err := probe.OpenTCP(s.Ctx, vm.NS, outsideWeb)
		s.NoError(err)
		defer conn.Close()
		held = append(held, conn)
	}
	stop()
	time.Sleep(8 * time.Second)
	stop = s.startSwitch(switchRunning)
	time.Sleep(8 * time.Second)
	if gateway := s.gateway(red); gateway != w1 {
		t.Fatalf("the restart has moved the router to %s", gateway)
	}
	for _, conn := range held {
		s.NoError(conn.Echo("still there", timeout))
	}

	requireMove := func(cause string, least, most time.Duration) {
		t.Helper()
		start := time.Now()
		testenv.Until(t, "the router moves", func() bool { return s.gateway(red) != w1 })
		took := time.Since(start)
		t.Logf("%s: the router moved after %s", cause, took.Round(10*time.Millisecond))
		if ovs.VirtualClock() && (took < least || took > most) {
			t.Errorf("want %s to %s", least, most)
		}
		s.requireSource(red, red.vm2, w1)
	}
	stop()
	requireMove("the switch stays away", 9*time.Second, 11*time.Second)
	stop = s.startSwitch(switchRunning)

	s.moveRouter(red, w1)
	s.NoError(s.Node(w1).Unplug(s.Ctx))
	requireMove("the host is dead", 0, time.Second)
	if testing.Short() {
		return
	}
	s.NoError(s.Node(w1).Plug(s.Ctx))
	time.Sleep(10 * time.Second)

	s.moveRouter(red, w1)
	stop()
	s.NoError(s.Node(w1).Unplug(s.Ctx))
	requireMove("the host shuts down", 0, 1500*time.Millisecond)
}
