package api

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"reflect"

	"kvnet/model"
)

// statusHash marks a value of a response as status, so that a request which returns it is recognised, even after the
// status has changed. A copy of the value would not do: a search and replace would change both, and be ignored.
func statusHash(value string) string {
	return fmt.Sprintf("crc32-%08x", crc32.ChecksumIEEE([]byte(value)))
}

// MarkElected says in a response that the router runs on its gateway.
func (r *Router) MarkElected() {
	if r.Gateway != nil {
		r.ElectedGatewayHash = new(statusHash(*r.Gateway))
	}
}

// A client may write what kvnet decides otherwise, and nothing else, about an object of
// Kubernetes: that moves a router to another gateway, or gives a port an address. The object
// stays Kubernetes' then. Every other write makes it REST's.

// keepRouter gives a router the origin of old if the client has changed nothing but its gateway
// and the MAC of its upstream router.
func keepRouter(old, next *model.Router) {
	was, is := *old, *next
	for _, r := range []*model.Router{&was, &is} {
		r.Meta, r.Written, r.Gateway, r.GatewayWrite = model.Meta{}, model.Written{}, "", 0
		if r.Peer != nil {
			r.Peer = &model.PeerRouter{IP: r.Peer.IP, IP6: r.Peer.IP6}
		}
	}
	if reflect.DeepEqual(was, is) {
		next.Written = old.Written
	}
}

// keepPort gives a port the origin of old if the client has changed nothing but its address.
func keepPort(old, next *model.Port) {
	next.Incarnation = old.Incarnation
	next.FirewallPolicies = old.FirewallPolicies
	was, is := *old, *next
	for _, p := range []*model.Port{&was, &is} {
		p.Meta, p.Written, p.IP, p.IPGiven, p.InterfaceIDs = model.Meta{}, model.Written{}, netip.Addr{}, false, nil
		p.ForeignInterfaces, p.Labels = nil, nil
		p.NetworkNamespace = ""
	}
	if old.IP != next.IP && reflect.DeepEqual(was, is) {
		next.Written, next.InterfaceIDs, next.NetworkNamespace = old.Written, old.InterfaceIDs, old.NetworkNamespace
		next.Labels = old.Labels
		next.ForeignInterfaces = old.ForeignInterfaces
	}
}
