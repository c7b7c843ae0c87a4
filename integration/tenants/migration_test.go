package tenants

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/internal/test/testenv"
)

func TestAMigrationTargetReceivesOnlyAfterItsRARP(t *testing.T) {
	testenv.Alone(t)
	s := newSite(t)
	for i, l := range drawn(s, []layout{vxlan, vxlanOnBrInt, vlan, flat}) {
		s.run(l.String(), i == 0, func(s *site) { migration(s, l) })
	}
}

func TestAVMMigratesAwayFromItsRouter(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	s := newSiteOf(t, lab.BareConfig{Workers: 2, Combined: 1})
	for _, l := range []layout{vxlan, vxlanOnBrInt, vlan} {
		s.run(l.String(), false, func(s *site) { migration(s, l) })
	}
}

func migration(s *site, l layout) {
	red := s.AddTenant("red", l)
	name, vm := s.NewName("mobile"), endpoint{MAC: s.NewMAC(), IP: red.First.Address(11)}
	mobile, err := s.AddMobile(s.Ctx, lab.HostConfig{Name: name, MAC: vm.MAC.String(), Address: vm.IP.String() + "/24"})
	s.NoError(err)
	plug := func(worker string) *host {
		s.WaitBridge(s.Ctx, worker, red.First.Bridge, true)
		tap, err := mobile.Plug(s.Ctx, s.Node(worker), red.First.Bridge)
		s.NoError(err)
		s.T.Cleanup(func() { s.NoError(mobile.Unplug(s.Ctx, s.Node(worker))) })
		if red.First.Tag != 0 {
			s.NoError(s.Node(worker).Vsctl(s.Ctx, "set", "port", tap, fmt.Sprintf("tag=%d", red.First.Tag)))
		}
		return s.Watch("the interface on "+worker, mobile.NS, "to-"+worker)
	}
	source := plug(w1)
	s.Add("port", vm.MAC.String(), testsite.PortBody(name, red.First, vm.MAC, vm.IP))
	atSource, atTarget := s.AddVM("peer", red.First, w1, 12), s.AddVM("peer", red.First, w2, 13)
	paths := map[string]testsite.Sender{
		"unicast from the source's worker": atSource.UDPTo(vm),
		"unicast from the target's worker": atTarget.UDPTo(vm),
		"unicast through the router":       s.AddVM("routed", red.Second, w1, 21).UDPTo(endpoint{MAC: red.MAC, IP: vm.IP}),
		"broadcast":                        atSource.UDPTo(testsite.Broadcast),
	}
	s.Settle()
	s.NoError(mobile.Run(s.Ctx, s.Node(w1)))

	target := plug(w2)
	s.Settle()
	s.NoError(mobile.Whisper(s.Node(w2)))
	s.Settle()
	for path, send := range paths {
		s.ExpectDelivery(path+", before the RARP", send, hosts{source}, hosts{target})
	}

	// The switch opens the target by itself, so the VM need not wait for the server.
	s.NoError(s.Signal(syscall.SIGSTOP))
	resume := sync.OnceFunc(func() { s.NoError(s.Signal(syscall.SIGCONT)) })
	defer resume()
	s.NoError(mobile.Run(s.Ctx, s.Node(w2)))
	s.SendMarkers()
	s.FlushFlowCaches(s.Ctx)
	s.expectNoLoss(paths, target, func() {
		s.FlushFlowCaches(s.Ctx)
		resume()
		s.Eventually("the source's interface gets nothing more", func() error {
			token := s.NewToken()
			s.NoError(atSource.UDPTo(vm)(token))
			s.SendMarkers()
			if len(source.Received(token)) > 0 {
				return errors.New("it does")
			}
			return nil
		})
		s.Settle()
	})
	for path, send := range paths {
		s.ExpectDelivery(path+", after the migration", send, hosts{target}, hosts{source})
	}
}

// expectNoLoss sends on all paths while during runs. Each packet must arrive once.
func (s *site) expectNoLoss(paths map[string]testsite.Sender, to *host, during func()) {
	s.T.Helper()
	testenv.RequireAlone(s.T)
	series := s.NewToken()
	payload := func(path string, i int) []byte { return fmt.Appendf(nil, "%s %s %d.", series, path, i) }
	ctx, stop := context.WithCancel(s.Ctx)
	var group sync.WaitGroup
	sent := 0
	group.Go(func() {
		for ; ctx.Err() == nil; sent++ {
			for path, send := range paths {
				if err := send(payload(path, sent)); err != nil {
					s.T.Errorf("%s: %v", path, err)
				}
			}
			time.Sleep(ovs.Patience(20 * time.Millisecond))
		}
	})
	func() {
		defer group.Wait()
		defer stop()
		during()
	}()
	s.SendMarkers()
	for path := range paths {
		wrong := map[int]int{}
		for i := range sent {
			if n := len(to.Received(payload(path, i))); n != 1 {
				wrong[i] = n
			}
		}
		if len(wrong) > 0 {
			s.T.Errorf("%s: %d of %d packets did not arrive once at %s; copies by packet: %v", path, len(wrong), sent, to.Name, wrong)
		}
	}
}
