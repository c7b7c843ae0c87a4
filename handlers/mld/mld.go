// Package mld makes gateways listeners (RFC 2710, RFC 3810) of the solicited-node group of each IPv6 address that they
// answer for in a physical network. A switch that snoops forwards neighbour solicitations only to listeners.
package mld

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

const name = "mld"

// New makes the handler of the rules that send queries to the controller. It has an owner for each dual-stack router.
func New() desired.Handler {
	return desired.Handler{Name: name, Each: []desired.Each{rule.For(func(db state.View, r *model.Router, out *rule.Output) {
		rule.IfIPv6(db, r, out, router)
	})}}
}

// attachment is a physical network in which a router answers for addresses.
type attachment struct {
	internal  *model.Network // nil: it is the external network
	tag       uint16
	arrivals  []flow.Match // only their input ports count
	addresses []netip.Addr
}

// attachmentsOf takes the IPv6 view.
func attachmentsOf(db state.View, r *model.Router, site handlers.Site) (out []attachment) {
	if len(site.Check(handlers.RequireGateway, handlers.RequireMAC)) != 0 {
		return nil
	}
	if len(site.Check(handlers.RequireSNATIP, handlers.RequirePatch, handlers.RequireExternalTag)) == 0 {
		from := flow.Match{InPort: flow.NamedPort(site.Patch)}
		out = append(out, attachment{tag: site.ExternalTag, arrivals: []flow.Match{from}, addresses: []netip.Addr{site.SNATIP}})
	}
	for _, s := range handlers.RoutingTableOf(db, r.Name).Internal {
		if !s.Tunnel {
			n := handlers.NetworkOf(db, s.ID)
			arrivals, _ := site.IngressMatches(db, s.ID, s.Tag) // package network says what is missing
			out = append(out, attachment{n, s.Tag, arrivals, slices.Concat(handlers.GatewayAddressesOf(db, n), handlers.VIPsOf(db, s.ID))})
		}
	}
	return out
}

// router gives each uplink and VLAN its own meter, so that a VM that floods does not hide the queries of other networks.
func router(db state.View, r *model.Router, out *rule.Output) {
	const meters = 1 << 12
	site := handlers.SiteOf(db, r.Name)
	set := out.Owner(db, name, r.Name)
	for _, a := range attachmentsOf(db, r, site) {
		for _, from := range a.arrivals {
			priority := flow.PriorityException + 2
			if from.InPort.IsZero() {
				priority--
			}
			meter := flow.Meter{ID: flow.MeterIDPorts + crc32.ChecksumIEEE(fmt.Append(nil, from.InPort.Name, a.tag))%meters}
			query := set.On(site.Integration).InPort(from.InPort).Tagged(a.tag).ICMPType(handlers.MulticastListenerTypes[0])
			query.In(flow.TableClassify, priority).Goto(flow.TableGwMetered)
			query.In(flow.TableGwMetered, priority).Do(meter, act.ToLeader)
		}
	}
	set.Distinct()
}
