package bgp

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"kvnet/model"
)

// handOverTimeout bounds how long a server that stops waits for the others.
const handOverTimeout = time.Second

// Supply names the routes that a peer gets. Servers send it to each other.
type Supply struct {
	Peer     netip.Addr        `json:"peer"`
	Networks model.BGPNetworks `json:"networks"`
}

// Supplies reports whether a peer has these routes from this server.
func (s *Service) Supplies(want Supply) bool {
	return slices.ContainsFunc(s.peerings, func(p *peering) bool {
		session, _ := p.state()
		return session.supplied && p.address == want.Peer && slices.Equal(p.networks, want.Networks)
	})
}

// startPatience keeps a peer that is down from blocking a rolling restart.
const startPatience = 15 * time.Second

// IsStarting reports whether an EVPN peer has yet to get the routes of a server that has just started. Few fabrics keep the
// routes of a session that ends, so the next server must not stop before. It waits for startPatience from its first call.
func (s *Service) IsStarting() bool {
	s.startDeadline.CompareAndSwap(nil, new(time.Now().Add(startPatience)))
	lacksRoutes := slices.ContainsFunc(s.peerings, func(p *peering) bool {
		session, _ := p.state()
		return !p.evpn.IsZero() && !session.supplied
	})
	if !lacksRoutes || s.host.DB.Snapshot().Len(model.KindEVPNRoute) == 0 {
		s.startDeadline.Store(new(time.Time))
	}
	return time.Now().Before(*s.startDeadline.Load())
}

// handOver reports whether a session that ends may withdraw its routes, because another server supplies them.
// This one ceases to count before it asks. So if all stop at once, at least one leaves its routes to the peer.
func (p *peering) handOver(ctx context.Context, s *session) bool {
	s.setSupplied(false)
	if p.suppliedElsewhere == nil || !s.get().established() {
		return false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), handOverTimeout)
	defer cancel()
	withdraw := p.suppliedElsewhere(ctx, Supply{p.address, p.networks})
	p.log.Info("closing the BGP session", "withdraw_routes", withdraw)
	return withdraw
}
