package store

import (
	"context"
	"fmt"
	"net/netip"

	"kvnet/model"
	"kvnet/model/state"
)

// maxProbes bounds the addresses in use that one allocation passes.
const maxProbes = 256

// completeProbed is complete, but passes over external addresses that hosts of the physical network have.
func (s *Store) completeProbed(ctx context.Context, db state.View, w Write, a Allocation) (model.Object, error) {
	var (
		first   model.Object
		inUse   []netip.Addr
		holder  model.MAC
		several bool // hosts have responded
	)
	for len(inUse) < maxProbes {
		next, err := complete(db, w, a, inUse...)
		if err != nil && first == nil {
			return nil, err
		}
		if err != nil {
			break
		}
		_, written := externalAddress(w.New)
		network, ip := externalAddress(next)
		if written.IsValid() || !ip.IsValid() || s.c.AddressHolder == nil {
			return next, nil
		}
		if n := db.Network(network); n != nil && n.FloatingPool.Contains(ip) {
			return next, nil // it is not on the link, so only proxy ARP would respond
		}
		mac := s.c.AddressHolder(ctx, network, ip)
		if mac.IsZero() {
			return next, nil
		}
		if first == nil {
			first, holder = next, mac
		}
		inUse, several = append(inUse, ip), several || mac != holder
	}
	if len(inUse) > 1 && !several {
		s.warnOfHolder(ctx, first, holder)
		return first, nil // a router with proxy ARP responds for every address
	}
	network, ip := externalAddress(first)
	return nil, &AllocationError{network, true,
		fmt.Sprintf("other hosts use the free addresses in the pool of network %s: the one with MAC %s has %s", network, holder, ip)}
}

type warningsKey struct{}

// WithWarnings returns a context in which an allocation calls warn if it takes an address that may be in use.
func WithWarnings(ctx context.Context, warn func(text string)) context.Context {
	return context.WithValue(ctx, warningsKey{}, warn)
}

// warnOfHolder warns that one host has responded for all free addresses, unless that is the network's gateway. Proxy
// ARP on another host looks like a host that has those addresses, so a refusal would be wrong.
func (s *Store) warnOfHolder(ctx context.Context, o model.Object, holder model.MAC) {
	network, ip := externalAddress(o)
	if n := s.db.Snapshot().Network(network); n != nil && s.c.AddressHolder(ctx, network, n.GatewayIP) == holder {
		return
	}
	s.log.Warn("allocating an address for which another host responds", "network", network, "address", ip, "mac", holder)
	if warn, ok := ctx.Value(warningsKey{}).(func(string)); ok {
		warn(fmt.Sprintf("address %s may be in use: the host with MAC %s responds for all free addresses of network %s; "+
			"unless that is proxy ARP, keep its addresses out of the pool, and choose another", ip, holder, model.Shown(network)))
	}
}

// externalAddress returns the address that a router or floating IP has in an external network.
func externalAddress(o model.Object) (network string, ip netip.Addr) {
	switch o := o.(type) {
	case *model.Router:
		if o.External != nil {
			return o.External.NetworkID, o.SNATIP()
		}
	case *model.FloatingIP:
		return o.NetworkName, o.FloatingIP
	}
	return "", netip.Addr{}
}
