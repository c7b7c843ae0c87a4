package tenants

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"time"

	"kvnet/integration/server"
	"kvnet/internal/pause"
)

// crossing is a packet of one tenant, and a VM of another that must never get it.
type crossing struct {
	send sender
	not  *host
}

// expectNoLeak sends packets throughout a change, and until done returns. w2 is slow to respond, so the other
// switches keep their old rules beside the new ones.
func (s *site) expectNoLeak(what string, crossings []crossing, change, done func()) {
	s.t.Helper()
	token := s.newToken()
	ctx, stop := context.WithCancel(s.ctx)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer stop()
	for _, c := range crossings {
		sending.Go(func() {
			for pause.For(ctx, 10*time.Millisecond) {
				if err := c.send(token); err != nil {
					s.t.Error(err)
					return
				}
			}
		})
	}
	func() {
		s.must(s.Node(w2).PauseSwitch())
		defer func() { s.must(s.Node(w2).ResumeSwitch()) }()
		change()
		pause.For(ctx, 300*time.Millisecond)
	}()
	done()
	s.settle()
	for _, c := range crossings {
		if n := len(c.not.received(token)); n > 0 {
			s.t.Errorf("%s: %s got %d packets of the other tenant", what, c.not.name, n)
		}
	}
}

func routerMACChangesHands(s *site, l layout) {
	red, blue := s.addTenant("red", l), s.addTenant("blue", l)
	redFirst, redSecond := s.addVM("red", red.first, w1, 11), s.addVM("red", red.second, w1, 21)
	blueFirst, blueSecond := s.addVM("blue", blue.first, w1, 12), s.addVM("blue", blue.second, w1, 22)
	s.addVM("slow", red.first, w2, 13)
	s.settle()
	via := func(from, to *host) sender { return from.udpTo(endpoint{blue.mac, to.ip}) }
	crossings := []crossing{{via(redFirst, blueSecond), blueSecond}, {via(blueFirst, redSecond), redSecond}}
	redHasIt := func() { s.expectDelivery("red uses the MAC", via(redFirst, redSecond), hosts{redSecond}, nil) }
	blueHasIt := func() { s.expectDelivery("blue uses the MAC", via(blueFirst, blueSecond), hosts{blueSecond}, nil) }
	take := func() { s.updateRouter(red, object{"mac": blue.mac.String()}) }

	s.expectNoLeak("the older router takes it", crossings, take, redHasIt)
	s.expectNoLeak("it gives it back", crossings, func() { s.updateRouter(red, nil) }, blueHasIt)
	s.expectNoLeak("it takes it again", crossings, take, redHasIt)
	s.expectNoLeak("it is deleted", crossings, func() { s.write(http.MethodDelete, server.ObjectPath("router", red.name), nil) }, blueHasIt)
	s.expectSNAT(blueFirst, blue.router)
}

func segmentChangesHands(s *site, l layout) {
	red, blue := s.addNetwork("red", l, firstSubnet), s.addNetwork("blue", l, firstSubnet)
	addVM := func(role string, n *network, worker string, last int) *host { // the plugin's interfaces follow a new VLAN id
		vm := s.plugByCNI(role, worker, endpoint{s.newMAC(), n.address(last)}, "")
		s.create("port", vm.mac.String(), portBody(vm.name, n, vm.mac, vm.ip))
		return vm
	}
	red1, red2 := addVM("red", red, w1, 11), addVM("red", red, w2, 12)
	blue1, blue2 := addVM("blue", blue, w1, 13), addVM("blue", blue, w2, 14)
	s.settle()
	var crossings []crossing
	for _, pair := range [][2]*host{{red1, blue1}, {blue1, red1}, {red1, blue2}, {blue1, red2}} {
		crossings = append(crossings, crossing{pair[0].udpTo(pair[1].endpoint()), pair[1]})
	}
	move := func(n *network, segment int) { s.rewriteNetwork(n, object{"segmentId": strconv.Itoa(segment)}) }
	redWorks := func() { s.settle(); s.expectReach(red1, red2) }
	bothWork := func() { redWorks(); s.expectReach(blue1, blue2) }

	s.expectNoLeak("the older network takes it", crossings, func() { move(red, blue.segment) }, redWorks)
	s.expectNoLeak("it gives it back", crossings, func() { move(red, red.segment) }, bothWork)
	s.expectNoLeak("they swap", crossings, func() { move(blue, red.segment); move(red, blue.segment) }, bothWork)
}
