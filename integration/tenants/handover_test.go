package tenants

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"time"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/server"
	"kvnet/internal/pause"
)

// crossing is a packet of one tenant, and a VM of another that must never get it.
type crossing struct {
	send testsite.Sender
	not  *host
}

// expectNoLeak sends packets throughout a change, and until done returns. w2 is slow to respond, so the other
// switches keep their old rules beside the new ones.
func (s *site) expectNoLeak(what string, crossings []crossing, change, done func()) {
	s.T.Helper()
	token := s.NewToken()
	ctx, stop := context.WithCancel(s.Ctx)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer stop()
	for _, c := range crossings {
		sending.Go(func() {
			for pause.For(ctx, 10*time.Millisecond) {
				if err := c.send(token); err != nil {
					s.T.Error(err)
					return
				}
			}
		})
	}
	func() {
		s.NoError(s.Node(w2).PauseSwitch())
		defer func() { s.NoError(s.Node(w2).ResumeSwitch()) }()
		change()
		pause.For(ctx, 300*time.Millisecond)
	}()
	done()
	s.Settle()
	for _, c := range crossings {
		if n := len(c.not.Received(token)); n > 0 {
			s.T.Errorf("%s: %s got %d packets of the other tenant", what, c.not.Name, n)
		}
	}
}

func routerMACChangesHands(s *site, l layout) {
	red, blue := s.AddTenant("red", l), s.AddTenant("blue", l)
	redFirst, redSecond := s.AddVM("red", red.First, w1, 11), s.AddVM("red", red.Second, w1, 21)
	blueFirst, blueSecond := s.AddVM("blue", blue.First, w1, 12), s.AddVM("blue", blue.Second, w1, 22)
	s.AddVM("slow", red.First, w2, 13)
	s.Settle()
	via := func(from, to *host) testsite.Sender { return from.UDPTo(endpoint{MAC: blue.MAC, IP: to.Addr}) }
	crossings := []crossing{{via(redFirst, blueSecond), blueSecond}, {via(blueFirst, redSecond), redSecond}}
	redHasIt := func() { s.ExpectDelivery("red uses the MAC", via(redFirst, redSecond), hosts{redSecond}, nil) }
	blueHasIt := func() { s.ExpectDelivery("blue uses the MAC", via(blueFirst, blueSecond), hosts{blueSecond}, nil) }
	take := func() { // blue must give it up first, and then waits for it with a substitute
		s.UpdateRouter(blue, object{"mac": s.NewMAC().String()})
		s.UpdateRouter(red, object{"mac": blue.MAC.String()})
		s.UpdateRouter(blue, nil)
	}

	s.expectNoLeak("the older router takes it", crossings, take, redHasIt)
	s.expectNoLeak("it gives it back", crossings, func() { s.UpdateRouter(red, nil) }, blueHasIt)
	s.expectNoLeak("it takes it again", crossings, take, redHasIt)
	s.expectNoLeak("it is deleted", crossings, func() { s.Send(http.MethodDelete, server.ObjectPath("router", red.Name), nil) }, blueHasIt)
	s.ExpectSNAT(blueFirst, blue.Router)
}

func segmentChangesHands(s *site, l layout) {
	red, blue := s.AddNetwork("red", l, testsite.FirstSubnet), s.AddNetwork("blue", l, testsite.FirstSubnet)
	addVM := func(role string, n *testsite.Network, worker string, last int) *host { // the plugin's interfaces follow a new VLAN id
		vm := s.plugByCNI(role, worker, endpoint{MAC: s.NewMAC(), IP: n.Address(last)}, "")
		s.Add("port", vm.MAC.String(), testsite.PortBody(vm.Name, n, vm.MAC, vm.Addr))
		return vm
	}
	red1, red2 := addVM("red", red, w1, 11), addVM("red", red, w2, 12)
	blue1, blue2 := addVM("blue", blue, w1, 13), addVM("blue", blue, w2, 14)
	s.Settle()
	var crossings []crossing
	for _, pair := range [][2]*host{{red1, blue1}, {blue1, red1}, {red1, blue2}, {blue1, red2}} {
		crossings = append(crossings, crossing{pair[0].UDPTo(pair[1].Endpoint()), pair[1]})
	}
	move := func(n *testsite.Network, segment int) {
		s.rewriteNetwork(n, object{"segmentId": strconv.Itoa(segment)})
	}
	bothWork := func() { s.Settle(); s.ExpectReach(red1, red2); s.ExpectReach(blue1, blue2) }
	free := 100 + s.Next()

	s.expectNoLeak("the older network takes it", crossings, func() { move(blue, free); move(red, blue.Segment) }, bothWork)
	s.expectNoLeak("it gives it back", crossings, func() { move(red, red.Segment); move(blue, blue.Segment) }, bothWork)
	s.expectNoLeak("they swap", crossings, func() { move(blue, free); move(red, blue.Segment); move(blue, red.Segment) }, bothWork)
}
