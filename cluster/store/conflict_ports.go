package store

import (
	"fmt"
	"math/big"
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
)

// This file refuses a write that would take a TCP or UDP port of a shared VIP or floating IP.

// requireFreePorts demands that the ports which a load balancer gains are free, at its VIP and at the addresses that forward to it.
func (p *plan) requireFreePorts(old, next *model.LoadBalancer) error {
	if !next.VIP.IsValid() {
		return nil
	}
	var had []model.LoadBalancerRule
	if old != nil && old.NetworkID == next.NetworkID && old.VIP == next.VIP {
		had = old.Rules
	}
	gained := portsOf(next.Rules).without(portsOf(had))
	if gained.isEmpty() {
		return nil
	}
	p.lock(next.NetworkID + next.VIP.String())
	for _, other := range p.balancersAt(next.NetworkID, next.VIP) {
		if other.Name != next.Name {
			if err := gained.requireUnusedBy(other, "rules", next.VIP); err != nil {
				return err
			}
		}
	}
	for f := range p.db.FloatingIPsByFixed(next.VIP.String()) {
		if r := p.db.Router(f.RouterName); !f.ShareAddress || r == nil || !slices.Contains(r.Internal, next.NetworkID) {
			continue
		}
		if err := p.requireUnforwarded(gained, f, "rules", next.Name); err != nil {
			return err
		}
	}
	return nil
}

// requireFreeForwardedPorts demands that the ports of a floating IP's load balancers are free at the address that it shares.
func (p *plan) requireFreeForwardedPorts(old, next *model.FloatingIP) error {
	unchanged := old != nil && old.ShareAddress && old.RouterName == next.RouterName && old.FloatingIP == next.FloatingIP && old.FixedIP == next.FixedIP
	if !next.ShareAddress || !next.FloatingIP.IsValid() || unchanged {
		return nil
	}
	for _, l := range p.balancersBehind(next) {
		p.lock(l.NetworkID + l.VIP.String())
		if err := p.requireUnforwarded(portsOf(l.Rules), next, "floatingIp", l.Name); err != nil {
			return err
		}
	}
	return nil
}

// requireUnforwarded demands that no other floating IP at the address of f forwards one of a load balancer's ports elsewhere.
func (p *plan) requireUnforwarded(ports portSet, f *model.FloatingIP, field, balancer string) error {
	p.lock(f.FloatingIP.String())
	for sharer := range p.db.FloatingIPsByAddress(f.FloatingIP) {
		if sharer.ID == f.ID || !f.SharesWith(sharer) || sharer.FixedIP == f.FixedIP {
			continue
		}
		for _, other := range p.balancersBehind(sharer) {
			if other.Name == balancer {
				continue
			}
			if err := ports.requireUnusedBy(other, field, f.FloatingIP); err != nil {
				return err
			}
		}
	}
	return nil
}

// portSet has a bit for each port, by protocol in upper case.
type portSet map[string]*big.Int

func portsOf(rules []model.LoadBalancerRule) portSet {
	set := portSet{model.ProtocolTCP: new(big.Int), model.ProtocolUDP: new(big.Int)}
	for _, r := range rules {
		bits := set[strings.ToUpper(r.Protocol)]
		if bits == nil || r.PortRangeMin == nil || r.PortRangeMax == nil || *r.PortRangeMin < 0 || *r.PortRangeMin > *r.PortRangeMax {
			continue
		}
		first := new(big.Int).SetBit(new(big.Int), int(*r.PortRangeMin), 1)
		end := new(big.Int).SetBit(new(big.Int), int(*r.PortRangeMax)+1, 1)
		bits.Or(bits, end.Sub(end, first))
	}
	return set
}

// without removes the ports of other from s, and returns s.
func (s portSet) without(other portSet) portSet {
	for protocol, bits := range s {
		bits.AndNot(bits, other[protocol])
	}
	return s
}

func (s portSet) isEmpty() bool {
	return s[model.ProtocolTCP].Sign() == 0 && s[model.ProtocolUDP].Sign() == 0
}

// requireUnusedBy returns a TakenError for the first of the ports that a load balancer serves at an address.
func (s portSet) requireUnusedBy(l *model.LoadBalancer, field string, address netip.Addr) error {
	theirs := portsOf(l.Rules)
	for _, protocol := range []string{model.ProtocolTCP, model.ProtocolUDP} {
		if both := new(big.Int).And(s[protocol], theirs[protocol]); both.Sign() != 0 {
			return &TakenError{Field: field + ":", Value: fmt.Sprintf("%s port %d of %s", protocol, both.TrailingZeroBits(), address), Holder: l}
		}
	}
	return nil
}
