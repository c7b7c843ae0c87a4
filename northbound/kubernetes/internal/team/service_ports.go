package team

import (
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/diagnosis"
)

// A port of a shared address stays with the load balancer that has it. The rules know only the ages of the objects, so
// a Service's translation leaves out the ports of others.

// sharer is another load balancer at one of a Service's addresses.
type sharer struct {
	*model.LoadBalancer
	// yields says that the rules prefer the Service where both are stored with a port.
	yields bool
}

// omitTakenPorts removes the rules whose ports other load balancers have, at an address that the Service has or is about to get.
func (t Translator) omitTakenPorts(r *Result, o *Object, spec *ServiceSpec, requested netip.Addr, lb, old *model.LoadBalancer) {
	vip := lb.VIP
	if t.Swapping && r.Internal && requested.IsValid() { // another one gets its present VIP
		vip = requested
	}
	sharers := slices.Concat(t.vipSharers(vip, lb, old), t.externalSharers(r, o, spec, requested, lb))
	listed := len(lb.Rules)
	lb.Rules = slices.DeleteFunc(slices.Clone(lb.Rules), func(rule model.LoadBalancerRule) bool {
		i := slices.IndexFunc(sharers, func(s sharer) bool { return hasPort(s.LoadBalancer, rule) && (!s.yields || !hasPort(old, rule)) })
		if i < 0 {
			return false
		}
		holder := sharers[i].LoadBalancer
		r.waitForHolder(Key{model.KindLoadBalancer, lb.Name}, holder)
		r.Warnings.Add(diagnosis.NotServed, "%s port %d is not served: %s has it at the same address", rule.Protocol, *rule.PortRangeMin, sharerName(holder))
		return true
	})
	if listed > 0 && len(lb.Rules) == 0 {
		r.fail(model.CodeConflict, "all its ports are in use")
	}
}

func sharerName(lb *model.LoadBalancer) string {
	if lb.Origin.Kind == KindService.Origin() {
		return "Service " + lb.Origin.Name
	}
	return model.RefOf(lb).String()
}

// hasPort reports whether a load balancer lists the port of a Service's rule.
func hasPort(lb *model.LoadBalancer, rule model.LoadBalancerRule) bool {
	port := *rule.PortRangeMin
	return slices.ContainsFunc(lb.Rules, func(other model.LoadBalancerRule) bool {
		return strings.EqualFold(other.Protocol, rule.Protocol) && other.PortRangeMin != nil && other.PortRangeMax != nil &&
			*other.PortRangeMin <= port && port <= *other.PortRangeMax
	})
}

// vipSharers returns the other load balancers with the VIP of a Service. Only REST and ONOS's kinds can write one.
func (t Translator) vipSharers(vip netip.Addr, lb, old *model.LoadBalancer) (out []sharer) {
	for _, other := range t.balancersAt(vip, lb.NetworkID) {
		if other.Name != lb.Name {
			out = append(out, sharer{other, model.Older(old, other)})
		}
	}
	return out
}

// externalSharers returns the load balancers of the floating IPs that share an address with one of the Service, or will.
func (t Translator) externalSharers(r *Result, o *Object, spec *ServiceSpec, requested netip.Addr, lb *model.LoadBalancer) (out []sharer) {
	id := defaults.ServiceAddressID(o.ID())
	var frontends []*model.FloatingIP
	own := stored[*model.FloatingIP](t.DB, id)
	if own != nil {
		frontends = append(frontends, own)
	}
	if router := t.routerOf(o.Namespace, lb.NetworkID, ""); router != nil {
		frontends = slices.AppendSeq(frontends, t.DB.FloatingIPsByTarget(router.Name, lb.VIP))
		if spec.ShareKey != "" && r.HasFloatingIP() {
			next := &model.FloatingIP{ID: id, RouterName: router.Name, NetworkName: externalOf(router), ShareAddress: true, ShareKey: spec.ShareKey}
			next.FloatingIP = t.sharedAddress(next, next)
			if requested.IsValid() && requested == router.SNATIP() {
				next.FloatingIP = requested
			}
			frontends = append(frontends, next)
		}
	}
	for _, f := range frontends {
		for _, other := range t.sharersOf(f) {
			yields := own != nil && own.Before(other) && sharesAddress(own, other)
			for _, balancer := range t.balancersOf(other) {
				if balancer.Name != lb.Name {
					out = append(out, sharer{balancer, yields})
				}
			}
		}
	}
	return out
}

// sharersOf returns the other floating IPs for which sharesAddress is true. Some may be listed twice.
func (t Translator) sharersOf(f *model.FloatingIP) []*model.FloatingIP {
	if !f.ShareAddress {
		return nil
	}
	all := slices.Collect(t.DB.FloatingIPsByAddress(f.FloatingIP))
	if f.RouterName != "" {
		all = slices.AppendSeq(all, t.DB.FloatingIPsByRouter(f.RouterName))
	}
	return slices.DeleteFunc(all, func(other *model.FloatingIP) bool { return other.ID == f.ID || !sharesAddress(f, other) })
}

// sharesAddress is also true while those with one key follow each other to another address.
func sharesAddress(a, b *model.FloatingIP) bool {
	sameAddress := a.NetworkName == b.NetworkName && a.FloatingIP == b.FloatingIP
	sameKey := a.ShareKey != "" && a.ShareKey == b.ShareKey && a.RouterName != "" && a.RouterName == b.RouterName
	return a.ShareAddress && b.ShareAddress && (sameAddress || sameKey)
}

// balancersOf returns the load balancers to which a floating IP forwards. That of a Service counts also while it has no target.
func (t Translator) balancersOf(f *model.FloatingIP) []*model.LoadBalancer {
	if ref, _ := RefOf(Key{model.KindFloatingIP, f.ID}); ref.Kind == KindService && ref.Owns(f) {
		if lb := stored[*model.LoadBalancer](t.DB, ref.ID()); lb != nil {
			return []*model.LoadBalancer{lb}
		}
	}
	if router := t.DB.Router(f.RouterName); router != nil {
		return t.balancersAt(f.FixedIP, router.Internal...)
	}
	return nil
}

// balancersAt returns the load balancers with a VIP in one of some networks.
func (t Translator) balancersAt(vip netip.Addr, networks ...string) (out []*model.LoadBalancer) {
	for _, network := range networks {
		for h := range t.DB.AddressHolders(network, vip) {
			if lb, ok := t.DB.HolderObject(h).(*model.LoadBalancer); ok && h.Network == network {
				out = append(out, lb)
			}
		}
	}
	return out
}
