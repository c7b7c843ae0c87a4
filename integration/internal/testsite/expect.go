package testsite

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"kvnet/integration/internal/workload"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
)

// NewToken returns a payload that is unique in the site.
func (s *Site) NewToken() []byte { return fmt.Appendf(nil, "<token %d>", s.Next()) }

// ExpectDelivery sends a packet until one arrives at all of want. That one must arrive once, and
// none may arrive at any of not.
func (s *Site) ExpectDelivery(what string, send Sender, want, not []*Host) {
	s.T.Helper()
	series := s.NewToken()
	defer func() { // also if it never arrives
		s.T.Helper()
		for _, h := range not {
			if frames := h.Received(series); len(frames) > 0 {
				s.T.Errorf("%s: %s got %d frames, want none", what, h.Name, len(frames))
			}
		}
	}()
	var payload []byte
	attempts := 0
	s.Eventually(what, func() error {
		attempts++
		payload = fmt.Appendf(nil, "%s attempt %d.", series, attempts)
		s.NoError(send(payload))
		s.SendMarkers()
		var missing []string
		for _, h := range want {
			if len(h.Received(payload)) == 0 {
				missing = append(missing, h.Name)
			}
		}
		if len(missing) > 0 {
			return fmt.Errorf("it does not arrive at %v", missing)
		}
		return nil
	})
	for _, h := range want {
		if n := len(h.Received(payload)); n != 1 {
			s.T.Errorf("%s: %s got %d copies, want 1", what, h.Name, n)
		}
	}
}

// ExpectDrop sends a packet that may arrive at none of the hosts. It sends twice, because a first
// packet may be lost to address resolution, and a second one takes a cached flow.
func (s *Site) ExpectDrop(what string, send Sender, not ...*Host) {
	s.T.Helper()
	s.ExpectDelivery(what, func(payload []byte) error {
		err := send(payload)
		s.SendMarkers()
		return errors.Join(err, send(payload))
	}, nil, not)
}

// ExpectConnection waits until a TCP connection to an address ends at the given host, which must see
// the client as source.
func (s *Site) ExpectConnection(from *Host, address netip.Addr, to *Host, source netip.Addr) {
	s.T.Helper()
	s.Eventually(fmt.Sprintf("%s connects to %s at %s", from.Name, to.Name, address), func() error {
		ctx, cancel := context.WithTimeout(s.Ctx, ovs.Patience(time.Second))
		defer cancel()
		before := len(to.Service.Peers())
		seen, err := probe.AskTCP(ctx, from.NS, 0, netip.AddrPortFrom(address, TCPPort))
		switch {
		case err != nil:
			return err
		case !slices.Contains(to.Service.Peers()[before:], seen):
			s.T.Errorf("%s connects to %s, and a host other than %s accepts", from.Name, address, to.Name)
		case seen.Addr() != source:
			s.T.Errorf("%s sees %s as %s, want %s", to.Name, from.Name, seen.Addr(), source)
		}
		return nil
	})
}

// ExpectReach is ExpectConnection without NAT.
func (s *Site) ExpectReach(from, to *Host) {
	s.T.Helper()
	s.ExpectConnection(from, to.Addr, to, from.Addr)
}

// ExpectSNAT waits until a VM reaches the Internet with its router's address.
func (s *Site) ExpectSNAT(vm *Host, r *Router) {
	s.T.Helper()
	s.ExpectConnection(vm, netip.MustParseAddr(lab.InternetIP), s.Upstream, r.SNAT)
}

// ExpectNoConnection checks that a TCP connection to an address fails.
func (s *Site) ExpectNoConnection(from *Host, address netip.Addr) {
	s.T.Helper()
	connected, err := probe.ConnectsBefore(from.NS, netip.AddrPortFrom(address, TCPPort), func() {
		s.SendMarkers() // for ARP
		s.SendMarkers()
	})
	s.NoError(err)
	if connected {
		s.T.Errorf("%s connects to %s, want no connection", from.Name, address)
	}
}

// Dial opens a TCP connection as soon as that works. It lasts until the test ends.
func (s *Site) Dial(from *lab.Host, to netip.AddrPort) (c *probe.Connection) {
	s.T.Helper()
	s.Eventually(fmt.Sprintf("a connection from %s to %s", from.Name, to), func() (err error) {
		c, err = probe.OpenTCP(s.Within(ovs.Patience(2*time.Second)), from.NS, to)
		return err
	})
	s.T.Cleanup(func() { _ = c.Reset() }) // its path may be gone
	return c
}

// StartWorkload runs traffic on the paths until the test ends.
func (s *Site) StartWorkload(c workload.Config, paths ...workload.Path) *workload.Workload {
	s.T.Helper()
	traffic, err := workload.Start(s.Ctx, c, paths...)
	s.NoError(err)
	s.T.Cleanup(traffic.Stop)
	return traffic
}
