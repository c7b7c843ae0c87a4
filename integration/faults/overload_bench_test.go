package faults

import (
	"flag"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testseed"
)

var (
	starveFor = flag.Duration("starve", 10*time.Minute, "how long to starve the servers for the figures of an overload")
	preset    = flag.String("gossip-preset", "rack", "that of the servers in labs without relays")
)

// BenchmarkOverload prints how long a new VM waits for its first packet through a router, and how many elections that takes.
func BenchmarkOverload(b *testing.B) {
	b.Run("disk", func(b *testing.B) {
		s := newLinkSite(b, 2, servers, overlayVM)
		repair, err := slowDisks(s.Ctx, s.Servers...)
		s.NoError(err)
		defer repair()
		s.measureNewVMs(time.Minute)
	})
	b.Run("cpu", func(b *testing.B) {
		s := newLinkSite(b, 2, servers, overlayVM)
		defer starve(s.Ctx, testseed.Get(b), s.Servers...)()
		s.measureNewVMs(*starveFor)
	})
}

// measureNewVMs starts up to ten VMs, evenly spread over a time.
func (s linkSite) measureNewVMs(total time.Duration) {
	const count = 10
	began := time.Now()
	elections := logged(electedMessage, s.Servers...)
	var waits []time.Duration
	s.expectNoMove(overlayVM, func() {
		for i := 0; i < count && time.Since(began) < total; i++ {
			waits = append(waits, s.firstPacket(i))
			time.Sleep(time.Until(began.Add(time.Duration(i+1) * total / count)))
		}
	})
	s.T.Logf("%d elections in %s; first packet of %d VMs: median %s, worst %s", logged(electedMessage, s.Servers...)-elections,
		time.Since(began).Round(time.Second), len(waits), median(waits), slices.Max(waits).Round(time.Millisecond))
}

func (s linkSite) firstPacket(number int) time.Duration {
	n := overlayNetwork
	ip := n.Address(100 + number).String()
	guest := n.Guest(fmt.Sprint("new", number), fmt.Sprintf("fa:16:3e:00:09:%02x", number), ip)
	guest.InterfaceID = guest.Name
	vm := s.PlugVM(s.Ctx, "w2", n.Bridge(), guest)
	began := time.Now()
	testenv.Within(s.T, slowly, "a new port", func() error {
		status, body, err := s.Do(s.Ctx, http.MethodPost, server.NetworkingPath+"/port", testbed.PortBody(guest.Name, n.ID, guest.MAC, ip, "", "open"))
		if err == nil && status != http.StatusCreated && status != http.StatusConflict { // the latter follows a timeout
			err = fmt.Errorf("%d %s", status, body)
		}
		return err
	})
	s.NoError(probe.Ping(harness.Context(s.T, slowly), vm.NS, internetService.Addr()))
	return time.Since(began)
}
