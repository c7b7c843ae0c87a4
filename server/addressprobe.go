package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"time"

	"kvnet/cluster/gossip"
	"kvnet/model"
)

// addressProbeKind asks the leader, which alone sends packets, who has an address of an external network.
const addressProbeKind = "cluster/address-probe"

const addressProbeTimeout = 1500 * time.Millisecond

type addressProbe struct {
	Network string
	IP      netip.Addr
}

// addressHolder returns the MAC of the host that has an address. That is zero also if no leader can tell, so that
// objects can be created without one.
func (s *server) addressHolder(ctx context.Context, network string, ip netip.Addr) (mac model.MAC) {
	ctx, cancel := context.WithTimeout(ctx, addressProbeTimeout)
	defer cancel()
	if l := s.leading.Load(); l != nil {
		return l.addressHolder(ctx, network, ip)
	}
	request, err := json.Marshal(addressProbe{network, ip})
	leader := toLeader{s}.name()
	if err != nil || leader == "" {
		return mac
	}
	response, err := s.node.Gossip().Call(ctx, leader, addressProbeKind, request)
	if err == nil {
		err = json.Unmarshal(response, &mac)
	}
	if err != nil {
		s.log.Warn("the leader did not probe an address before its first use", "address", ip, "error", err)
	}
	return mac
}

func (s *server) serveAddressProbe(ctx context.Context, _ gossip.Member, request []byte) ([]byte, error) {
	defer s.passedCalls.Add(-1)
	if s.passedCalls.Add(1) > maxPassedCalls {
		return nil, gossip.ErrBusy
	}
	var p addressProbe
	if err := json.Unmarshal(request, &p); err != nil {
		return nil, fmt.Errorf("read the address to probe: %w", err)
	}
	l := s.leading.Load()
	if l == nil {
		return nil, s.node.NotLeading()
	}
	return json.Marshal(l.addressHolder(ctx, p.Network, p.IP))
}
