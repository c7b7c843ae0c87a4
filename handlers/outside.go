package handlers

import (
	"net/netip"
	"slices"

	"kvnet/handlers/internal/byaddress"
	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// AnswerOutside is the rule by which a router's gateway answers the upstream router's
// questions for an address. The address is announced when the rule comes to a switch, with
// the tag of the external network. An answer keeps the question's tag.
func (s Site) AnswerOutside(ip netip.Addr, mac model.MAC) flow.Rule {
	patch := flow.NamedPort(s.Patch)
	r := ARPResponder{Switch: s.Integration, From: flow.Match{InPort: patch}, IP: ip, MAC: mac}.Rule()
	r.Announce = &flow.Announcement{
		Address: ip, Scope: s.External, Ports: []flow.Port{patch},
		Frame:   string(packet.Tagged(packet.AnnouncementFrame(mac, ip), s.ExternalTag)),
		Refresh: string(s.refreshFrame(ip, mac)),
	}
	return r
}

// refreshFrame returns a unicast ARP request for the upstream router's address, from which that router learns that ip is at mac
// (RFC 826). It is nil for a routed address, which has no ARP entry, and for IPv6, which detects an outdated entry by itself.
func (s Site) refreshFrame(ip netip.Addr, mac model.MAC) []byte {
	if !ip.Is4() || !s.externalPrefix.Contains(ip) || !s.PeerIP.Is4() || s.PeerMAC.IsZero() {
		return nil
	}
	frame := packet.RequestFrame(mac, ip, s.PeerIP)
	copy(frame, s.PeerMAC[:]) // the Ethernet destination
	return packet.Tagged(frame, s.ExternalTag)
}

// Leave are the last actions for an untagged packet to the outside. It has the upstream router's MAC, which
// stays unless the next hop is another host of the external network.
func (s Site) Leave() []flow.Action {
	return []flow.Action{SubjectOf(s.MAC).Load(), flow.Resubmit{Table: flow.TableGwLeave}}
}

// FloatingMAC returns the MAC of a floating IP in the external network. p is the port that it leads to, or nil. That
// port's MAC won't do if its network shares uplink and VLAN with the external one: switches would see it in two places.
// A combined node avoids it in any VLAN, because its uplink is often a Linux bridge, which learns MACs for all VLANs at once.
// Nor is it used if a node has it too, or if several nodes may send from the address.
func (s Site) FloatingMAC(db state.View, f *model.FloatingIP, p *model.Port) model.MAC {
	if DistributesFloatingIPs(db, s.External) {
		return s.ExternalMAC
	}
	if p != nil {
		d, _ := s.DeliveryIn(db, p.NetworkID)
		if (s.Combined || d.tag == s.ExternalTag) && slices.Contains(d.ports, flow.NamedPort(s.Patch)) || checkUnprotectedMAC(db, s.Hostname, p) != nil {
			return s.ExternalMAC
		}
	}
	return f.ExternalMAC(p, s.ExternalMAC)
}

// FirstFloatingIP returns the floating IP of the same router and fixed address that comes
// before f, if it is another address; nil: there is none. Answers don't tell which of the two
// a client has asked (row L-23 of docs/develop/onos-differences.md).
func FirstFloatingIP(db state.View, f *model.FloatingIP) *model.FloatingIP {
	first := f
	for _, id := range byaddress.FloatingIPs(db, f.RouterName, f.FixedIP) {
		o := db.FloatingIP(id)
		if f.CompetesWith(o) && o.FloatingIP.Is4() && ranksBefore(db, o, first) && FloatingIPStands(db, o) {
			first = o
		}
	}
	if first == f {
		return nil
	}
	return first
}

func ranksBefore(db state.View, a, b *model.FloatingIP) bool {
	if db.Policy().RanksFloatingIPsByAge() {
		return a.Before(b)
	}
	return a.ID < b.ID
}

// FloatingIPStands reports whether there is somebody for whom a floating IP stands.
func FloatingIPStands(db state.View, f *model.FloatingIP) bool {
	return len(byaddress.BalancersBehind(db, f.RouterName, f.FixedIP)) > 0 || db.PortOfFloatingIP(f) != nil
}

// CheckSNATAddress says which older router or floating IP of the same external network has the external
// address of a router, or whether it is that network's IPv6 gateway, so that the router can't use it. It is empty if none has.
func CheckSNATAddress(db state.View, r *model.Router) *model.Problem {
	ip := r.SNATIP()
	if !ip.IsValid() {
		return nil
	}
	// A router responds for that address with another MAC. In IPv4 a refusal would end SNAT that works with either.
	if ip.Is6() && ip == GatewayAddress(db, r.External.NetworkID) {
		return waitfor.Another(model.KindRouter, r.Name, db.Family().Field("external.ip"), "another external address for router %s, because %s is the gateway of its external network", r.Name, ip)
	}
	if first := db.RouterBySNAT(r.External.NetworkID, ip); first != nil && first.Name != r.Name {
		return waitfor.Another(model.KindRouter, r.Name, db.Family().Field("external.ip"), "another external address for router %s, because the older %s has %s", r.Name, model.NameFor(r, first), ip)
	}
	for f := range db.FloatingIPsByAddress(ip) {
		other := db.Router(f.RouterName)
		if other != nil && other.Name != r.Name && other.External != nil && other.External.NetworkID == r.External.NetworkID && model.Older(f, r) {
			return waitfor.Another(model.KindRouter, r.Name, "external.ip", "another external address for router %s, because the older %s has %s", r.Name, model.NameFor(r, f), ip)
		}
	}
	if h := db.AddressHoldDown(r, r.External.NetworkID, ip); h != nil {
		return waitfor.AddressHoldDown(r, h)
	}
	return nil
}

// outsider is somebody else who has an address in an external network.
type outsider struct {
	router, namespace string
	upstream          bool // it is the address of the router's upstream router, and not its SNAT address
}

func (o outsider) nameFor(f *model.FloatingIP) string {
	name := model.Ref{Kind: model.KindRouter, Key: o.router}.NameFor(f, o.namespace)
	if o.upstream {
		return "the upstream router of " + name
	}
	return name
}

// outsiders are the routers of an external network, and their upstream routers, by address.
var outsiders = state.NewFact(func(db state.View, external string) map[netip.Addr][]outsider {
	out := map[netip.Addr][]outsider{}
	for r := range db.RoutersByExternal(external) {
		if CheckSNATAddress(db, r) == nil {
			ip := r.SNATIP()
			out[ip] = append(out[ip], outsider{r.Name, r.Origin.Namespace, false})
		}
		if r.Peer != nil {
			out[r.Peer.IP] = append(out[r.Peer.IP], outsider{r.Name, r.Origin.Namespace, true})
		}
	}
	return out
})

// outsidersAt keeps a new router from recomputing the floating IPs of all other tenants.
var outsidersAt = state.NewFact(func(db state.View, a externalAddress) []outsider {
	return outsiders.Of(db, a.network)[a.ip]
})

// CheckFloatingAddress says who has the address of a floating IP already: a router, or another
// floating IP that stands for somebody and comes first. Those that it shares the address with do not count.
func CheckFloatingAddress(db state.View, f *model.FloatingIP) *model.Problem {
	if !f.FloatingIP.Is4() {
		return waitfor.Field(model.KindFloatingIP, f.ID, "floatingIp", "an IPv4 floatingIp on floating IP %s", f.ID)
	}
	site := SiteOf(db, f.RouterName)
	external := site.External
	if onNodeEgress.Of(db, external) && db.PortOfFloatingIP(f) != nil { // no zone would limit the VM's entries in the host's conntrack
		return waitfor.Field(model.KindRouter, f.RouterName, "external", "another external network than %s, in which VMs have no floating IPs", external)
	}
	if isOnAnotherWire(db, f, external) {
		return waitfor.Field(model.KindFloatingIP, f.ID, "floatingIp", "an address of network %s, because network %s is another LAN", external, f.NetworkName)
	}
	for _, o := range outsidersAt.Of(db, externalAddress{external, f.FloatingIP}) {
		if !f.ShareAddress || o.upstream || o.router != f.RouterName {
			return waitfor.Another(model.KindFloatingIP, f.ID, "floatingIp", "address %s, which is in use by %s", f.FloatingIP, o.nameFor(f))
		}
	}
	if h := db.AddressHoldDown(f, external, f.FloatingIP); h != nil {
		return waitfor.AddressHoldDown(f, h)
	}
	if f.ShareAddress {
		// Only the oldest counts, so that one which has lost the address keeps nobody from sharing it.
		o := addressHolders.Of(db, externalAddress{external, f.FloatingIP})
		if o == nil || site.SNATIP == f.FloatingIP || !o.Before(f) || f.SharesWith(o) || o.RouterName == f.RouterName && o.FixedIP == f.FixedIP {
			return nil
		}
		return waitfor.Another(model.KindFloatingIP, f.ID, "floatingIp", "address %s, which is in use by %s", f.FloatingIP, model.NameFor(f, o))
	}
	for o := range db.FloatingIPsByAddress(f.FloatingIP) {
		same := o.RouterName == f.RouterName && o.FixedIP == f.FixedIP // they have the same rules
		if o.Before(f) && !same && SiteOf(db, o.RouterName).External == external && FloatingIPStands(db, o) {
			return waitfor.Another(model.KindFloatingIP, f.ID, "floatingIp", "address %s, which is in use by %s", f.FloatingIP, model.NameFor(f, o))
		}
	}
	return nil
}

// isOnAnotherWire reports whether the address of a floating IP is that of the LAN which it names, while its router leaves by another.
func isOnAnotherWire(db state.View, f *model.FloatingIP, external string) bool {
	if f.NetworkName == external {
		return false
	}
	own, named := db.Network(external), db.Network(f.NetworkName)
	return own != nil && named.InPrefixOrFloatingPool(f.FloatingIP) && !own.InPrefixOrFloatingPool(f.FloatingIP) &&
		!named.Type.IsTunnel() && !db.ShareWire(own, named)
}

var onNodeEgress = state.NewFact(func(db state.View, network string) bool { return db.Network(network).IsNodeEgress() })

type externalAddress struct {
	network string
	ip      netip.Addr
}

// addressHolders are the oldest floating IPs with an address that stand for somebody.
var addressHolders = state.NewFact(func(db state.View, a externalAddress) (oldest *model.FloatingIP) {
	for f := range db.FloatingIPsByAddress(a.ip) {
		if (oldest == nil || f.Before(oldest)) && SiteOf(db, f.RouterName).External == a.network && FloatingIPStands(db, f) {
			oldest = f
		}
	}
	return oldest
})

// ICMPErrorTypes are the ICMP errors that quote a packet: unreachable, time exceeded and parameter problem.
var ICMPErrorTypes = []uint8{3, 11, 12}
