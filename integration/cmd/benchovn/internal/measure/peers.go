package measure

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"kvnet/integration/cmd/benchovn/internal/backend"
	"kvnet/integration/cmd/benchovn/internal/report"
	"kvnet/integration/internal/peers"
	"kvnet/integration/lab"
)

// peersOfSample is the number of connections in one sample.
const peersOfSample = 200

// peerPath has another outside peer for each connection.
type peerPath struct {
	name   string
	public netip.Addr // what the peers connect to; invalid: the client connects to them
	server string
	goal   *report.Goal
}

var peerPaths = []peerPath{
	{"floating IP", backend.FloatingIP, floating.Name(), report.RatioAtMost(0.9)},
	{"SNAT under a policy", netip.Addr{}, lab.External, report.RatioAtMost(1.2)},
	{"checked load balancer", backend.PublicVIP, routedRemote.Name(), report.RatioAtMost(1.4)},
}

// newPeers measures what a connection costs whose peer no switch has seen.
func (c *comparison) newPeers(ctx context.Context) error {
	c.table = "New peers"
	for _, s := range c.sites {
		if err := s.preparePeers(ctx); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	for _, p := range peerPaths {
		if !strings.Contains(p.name, c.Path) {
			continue
		}
		c.column = p.name
		rows := []row{{name: "µs for a connection", goal: p.goal}, {name: "upcalls for a connection"}}
		if err := c.sample(ctx, c.Samples, p.sample, rows...); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) preparePeers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := errors.Join(
		peers.Host(ctx, s.Host(lab.External).NS, peers.Prefix4),
		s.serve(s.Host(floating.Name()), floating.Name()),
		s.Publish(ctx, s.members(), client),
	); err != nil {
		return err
	}
	for _, p := range peerPaths {
		if err := retry(ctx, func(attempt context.Context) error { return p.connect(attempt, s, 1) }); err != nil {
			return fmt.Errorf("path %q: %w", p.name, err)
		}
	}
	return s.waitIdle(ctx)
}

// sample returns the time and the upcalls for each connection.
func (p peerPath) sample(ctx context.Context, s *site, i int) ([]float64, error) {
	if i == 0 { // to warm the caches
		if err := p.connect(ctx, s, peersOfSample); err != nil {
			return nil, err
		}
	}
	before, err := s.upcalls(ctx)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	if err := p.connect(ctx, s, peersOfSample); err != nil {
		return nil, err
	}
	elapsed := time.Since(began)
	after, err := s.upcalls(ctx)
	return []float64{float64(elapsed.Microseconds()) / peersOfSample, float64(after-before) / peersOfSample}, err
}

// connect makes one short connection with each of the next n peers.
func (p peerPath) connect(ctx context.Context, s *site, n int) error {
	for range n {
		s.peers++
		peer := peers.Address(peers.Prefix4, s.peers)
		var err error
		if p.public.IsValid() {
			dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: peer.AsSlice()}}
			err = exchange(ctx, s.Host(lab.External).NS, dialer, netip.AddrPortFrom(p.public, backend.ServicePort), p.server, bulk(1))
		} else {
			err = s.request(ctx, client, peer, p.server, bulk(1))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *site) upcalls(ctx context.Context) (int, error) {
	var total peers.Cost
	for _, n := range s.nodes {
		if err := total.Add(ctx, n.Instance); err != nil {
			return 0, err
		}
	}
	return total.Upcalls, nil
}
