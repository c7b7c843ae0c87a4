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
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/internal/testenv"
)

func TestAMigrationTargetReceivesOnlyAfterItsRARP(t *testing.T) {
	testenv.Alone(t)
	s := newSite(t)
	for i, l := range []layout{vxlan, vxlanOnBrInt, vlan, flat} {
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
	red := s.addTenant("red", l)
	name, vm := s.newName("mobile"), endpoint{s.newMAC(), red.first.address(11)}
	mobile, err := s.AddMobile(s.ctx, lab.HostConfig{Name: name, MAC: vm.mac.String(), Address: vm.ip.String() + "/24"})
	s.must(err)
	plug := func(worker string) *host {
		s.WaitBridge(s.ctx, worker, red.first.bridge, true)
		tap, err := mobile.Plug(s.ctx, s.Node(worker), red.first.bridge)
		s.must(err)
		s.t.Cleanup(func() { s.must(mobile.Unplug(s.ctx, s.Node(worker))) })
		if red.first.tag != 0 {
			s.must(s.Node(worker).Vsctl(s.ctx, "set", "port", tap, fmt.Sprintf("tag=%d", red.first.tag)))
		}
		return s.watch("the interface on "+worker, mobile.NS, "to-"+worker)
	}
	source := plug(w1)
	s.create("port", vm.mac.String(), portBody(name, red.first, vm.mac, vm.ip))
	atSource, atTarget := s.addVM("peer", red.first, w1, 12), s.addVM("peer", red.first, w2, 13)
	paths := map[string]sender{
		"unicast from the source's worker": atSource.udpTo(vm),
		"unicast from the target's worker": atTarget.udpTo(vm),
		"unicast through the router":       s.addVM("routed", red.second, w1, 21).udpTo(endpoint{red.mac, vm.ip}),
		"broadcast":                        atSource.udpTo(broadcast),
	}
	s.settle()
	s.must(mobile.Run(s.ctx, s.Node(w1)))

	target := plug(w2)
	s.settle()
	s.must(mobile.Whisper(s.Node(w2)))
	s.settle()
	for path, send := range paths {
		s.expectDelivery(path+", before the RARP", send, hosts{source}, hosts{target})
	}

	// The switch opens the target by itself, so the VM need not wait for the server.
	s.must(s.Signal(syscall.SIGSTOP))
	resume := sync.OnceFunc(func() { s.must(s.Signal(syscall.SIGCONT)) })
	defer resume()
	s.must(mobile.Run(s.ctx, s.Node(w2)))
	s.sendMarkers()
	s.FlushFlowCaches(s.ctx)
	s.expectNoLoss(paths, target, func() {
		s.FlushFlowCaches(s.ctx)
		resume()
		s.eventually("the source's interface gets nothing more", func() error {
			token := s.newToken()
			s.must(atSource.udpTo(vm)(token))
			s.sendMarkers()
			if len(source.received(token)) > 0 {
				return errors.New("it does")
			}
			return nil
		})
		s.settle()
	})
	for path, send := range paths {
		s.expectDelivery(path+", after the migration", send, hosts{target}, hosts{source})
	}
}

// expectNoLoss sends on all paths while during runs. Each packet must arrive once.
func (s *site) expectNoLoss(paths map[string]sender, to *host, during func()) {
	s.t.Helper()
	testenv.RequireAlone(s.t)
	series := s.newToken()
	payload := func(path string, i int) []byte { return fmt.Appendf(nil, "%s %s %d.", series, path, i) }
	ctx, stop := context.WithCancel(s.ctx)
	var group sync.WaitGroup
	sent := 0
	group.Go(func() {
		for ; ctx.Err() == nil; sent++ {
			for path, send := range paths {
				if err := send(payload(path, sent)); err != nil {
					s.t.Errorf("%s: %v", path, err)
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
	s.sendMarkers()
	for path := range paths {
		wrong := map[int]int{}
		for i := range sent {
			if n := len(to.received(payload(path, i))); n != 1 {
				wrong[i] = n
			}
		}
		if len(wrong) > 0 {
			s.t.Errorf("%s: %d of %d packets did not arrive once at %s; copies by packet: %v", path, len(wrong), sent, to.name, wrong)
		}
	}
}
