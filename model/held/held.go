// Package held says which values an object holds, such as addresses, MACs and segment ids, and which holdings of one value
// exclude each other. It is pure. The store refuses a write whose result has a duplicate that was not there before.
package held

import (
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/ipam"
	"kvnet/model/state"
)

// Kind is a kind of value. Its comment names the fields of Value that it uses.
type Kind uint8

// The kinds of values.
const (
	Address        Kind = iota // Addr in the address space of Network
	VIPPorts                   // ports of Protocol at the VIP Addr of Network
	ForwardedPorts             // ports of Protocol at the address Addr that Router's floating IPs share
	MAC                        // MAC, and the Network of a port
	Segment                    // the tunnel key ID: a segment id or a VNI
	VLAN                       // the VLAN ID on the wire of Network; 0 is untagged
	Prefix                     // the allocated IPv6 prefix that begins at Addr
	Attachment                 // Network, as an internal network of a router
	Target                     // the fixed address Addr behind Router
)

// Value is what several objects may want.
type Value struct {
	Kind     Kind
	Network  string
	Router   string
	Addr     netip.Addr
	MAC      model.MAC
	ID       uint32
	Protocol string
}

// Holding is one object's use of a value. It has all that decides whether it excludes another, so a write
// can only cause a duplicate through a holding that was not there before.
type Holding struct {
	Value
	Holder model.Ref
	// Field is the field of REST that sets the value.
	Field string
	// Role is that of an address or a MAC. A router's MAC has the role ipam.SNAT.
	Role ipam.Role
	// Answered says that kvnet responds at a gateway address. Otherwise a VM or an upstream router may.
	Answered bool
	// Derived says that the holder's own fields do not name the value.
	Derived bool

	first, last int32  // ports
	group       string // holdings of the same group share their value on purpose
	vm          string // of a target
	created     int64  // the age of a router with a MAC
	wire        wire   // of Network
	subnet      subnet // of a VLAN
}

// wire is what decides with which other networks a network shares its addresses. It is zero for a tunnel network.
type wire struct {
	physical bool
	vlan     uint16
	name     string
	explicit bool // name is the physicalNetwork, and not the network's own name
	strict   bool
}

func wireOf(n *model.Network) wire {
	switch {
	case n == nil || n.Type.IsTunnel():
		return wire{}
	case n.PhysicalNetwork != "":
		return wire{physical: true, vlan: n.VLAN(), name: n.PhysicalNetwork, explicit: true}
	}
	return wire{physical: true, vlan: n.VLAN(), name: n.Name, strict: n.Strict}
}

// subnet is what the addresses in a network follow from.
type subnet struct {
	cidr              string
	floating          [2]netip.Addr
	gateway, gateway6 netip.Addr
	addressing6       model.Addressing6
}

func subnetOf(n *model.Network) subnet {
	if n == nil {
		return subnet{}
	}
	return subnet{n.CIDR, [2]netip.Addr{n.FloatingPool.Start, n.FloatingPool.End}, n.GatewayIP, n.Gateway6(), n.Addressing6()}
}

// By returns what an object holds beside the other objects of db. It need not be stored, and may be nil.
func By(db state.View, o model.Object) []Holding {
	if o == nil {
		return nil
	}
	var out []Holding
	switch o := o.(type) {
	case *model.Network:
		out = byNetwork(o)
	case *model.Port:
		out = byPort(db, o)
	case *model.Router:
		out = byRouter(db, o)
	case *model.FloatingIP:
		out = byFloatingIP(db, o)
	case *model.LoadBalancer:
		out = byLoadBalancer(db, o)
	case *model.Node:
		out = addresses(db, o, "", nil)
	}
	if e := model.EVPNOf(o); e.HasVNI() {
		out = append(out, Holding{Kind: Segment, ID: e.VNI, Field: "evpn.vni"})
	}
	holder := model.RefOf(o)
	for i := range out {
		h := &out[i]
		h.Holder = holder
		if n, ok := o.(*model.Network); ok {
			h.wire = wireOf(n)
		} else if h.Network != "" {
			h.wire = wireOf(db.Network(h.Network))
		}
	}
	return out
}

func address(h ipam.Holder) Holding {
	return Holding{Kind: Address, Network: h.Network, Addr: h.Addr, Role: h.Role, Field: state.AddressField(h)}
}

// addresses appends an object's addresses in both families. Those that are no next hop belong to group.
func addresses(db state.View, o model.Object, group string, out []Holding) []Holding {
	written := db.AddressesOf(o)
	all := written
	if derived, ok := decide.IPv6Address(db, o); ok && !slices.Contains(written, derived) {
		all = append(all, derived)
	}
	for i, a := range all {
		h := address(a)
		if h.Derived = i >= len(written); a.Role != ipam.NextHop {
			h.group = group
		}
		out = append(out, h)
	}
	return out
}

func byNetwork(n *model.Network) (out []Holding) {
	if id, ok := n.Segment(); ok && n.Type.IsTunnel() {
		out = append(out, Holding{Kind: Segment, ID: id, Field: "segmentId"})
	} else if !n.Type.IsTunnel() {
		out = append(out, Holding{Kind: VLAN, Network: n.ID, ID: uint32(n.VLAN()), Field: "segmentId", subnet: subnetOf(n)})
	}
	if n.CIDR6From != "" && n.CIDR6.IsValid() {
		out = append(out, Holding{Kind: Prefix, Addr: n.CIDR6.Addr(), Field: "cidr6"})
	}
	out = gateways(n, "", out, n.GatewayIP, n.Gateway6())
	if n.Addressing6().Served() { // kvnet advertises from it even without a router
		out = gateways(n, "advertisements", out, n.LinkLocalGateway())
	}
	return out
}

// gateways appends gateway addresses of a network. answerer is empty if kvnet does not respond at them.
func gateways(n *model.Network, answerer string, out []Holding, ips ...netip.Addr) []Holding {
	for _, ip := range ips {
		if ip.IsValid() {
			h := address(ipam.Holder{Network: n.ID, Addr: ip, Role: ipam.Gateway})
			h.Answered, h.Derived, h.group = answerer != "", answerer != "", answerer
			out = append(out, h)
		}
	}
	return out
}

func byPort(db state.View, p *model.Port) []Holding {
	out := make([]Holding, 0, 2) // its MAC and its address
	out = append(out, Holding{Kind: MAC, Network: p.NetworkID, MAC: p.MAC, Role: ipam.Port, Field: "macAddress"})
	for _, mac := range p.AllowedMACs {
		out = append(out, Holding{
			Kind: MAC, Network: p.NetworkID, MAC: mac, Role: ipam.Allowed, Field: "allowedMacs", group: p.Origin.Namespace + " " + p.NetworkID,
		})
	}
	out = addresses(db, p, "", out)
	if db.Network(p.NetworkID).Addressing6().Prefix.IsValid() {
		out = append(out, Holding{Kind: Address, Network: p.NetworkID, Addr: p.LinkLocalAddress(), Role: ipam.Port, Field: "the link-local address", Derived: true})
	}
	return out
}

func byRouter(db state.View, r *model.Router) (out []Holding) {
	out = addresses(db, r, sharedBy(r.Name), out)
	for _, id := range r.Internal {
		out = append(out, Holding{Kind: Attachment, Network: id, Field: "internal"})
		if n := db.Network(id); n != nil {
			out = gateways(n, "gateways of "+r.Name, out, n.GatewayIP)
			if n.Addressing6().Served() {
				out = gateways(n, "gateways of "+r.Name, out, n.Gateway6())
			}
		}
	}
	if !r.MAC.IsZero() {
		out = append(out,
			Holding{Kind: MAC, MAC: r.MAC, Role: ipam.SNAT, Field: "mac", created: r.Created},
			Holding{Kind: MAC, MAC: r.SubstituteMAC(), Role: ipam.SNAT, Field: "mac", created: r.Created, Derived: true})
	}
	return out
}

// sharedBy is the group of a router's external address, and of its floating IPs with shareAddress.
func sharedBy(router string) string { return "ports of " + router }

func byFloatingIP(db state.View, f *model.FloatingIP) []Holding {
	group := ""
	if f.ShareAddress && f.RouterName != "" {
		group = sharedBy(f.RouterName)
	}
	out := addresses(db, f, group, nil)
	if f.FixedIP.IsValid() {
		target := Holding{Kind: Target, Router: f.RouterName, Addr: f.FixedIP, Field: "fixedIp"}
		if f.VMName != nil {
			target.vm = *f.VMName
		}
		if f.ShareAddress {
			target.group = f.FloatingIP.String()
		}
		out = append(out, target)
	}
	return out
}

func byLoadBalancer(db state.View, l *model.LoadBalancer) []Holding {
	vips := addresses(db, l, "VIPs of "+l.NetworkID, nil)
	out := vips
	for _, vip := range vips {
		out = ports(l, Holding{Kind: VIPPorts, Network: l.NetworkID, Addr: vip.Addr}, out)
	}
	for r := range db.RoutersByInternal(l.NetworkID) {
		for f := range db.FloatingIPsByTarget(r.Name, l.VIP) {
			if f.ShareAddress && f.FloatingIP.IsValid() {
				out = ports(l, Holding{Kind: ForwardedPorts, Router: r.Name, Addr: f.FloatingIP, group: l.VIP.String()}, out)
			}
		}
	}
	return out
}

// ports appends a copy of h for each rule of a load balancer that has an effect.
func ports(l *model.LoadBalancer, h Holding, out []Holding) []Holding {
	for _, r := range l.Rules {
		h.Protocol, h.Field = strings.ToUpper(r.Protocol), "rules"
		known := h.Protocol == model.ProtocolTCP || h.Protocol == model.ProtocolUDP
		if known && r.PortRangeMin != nil && r.PortRangeMax != nil && *r.PortRangeMin >= 0 && *r.PortRangeMin <= *r.PortRangeMax {
			h.first, h.last = *r.PortRangeMin, *r.PortRangeMax
			out = append(out, h)
		}
	}
	return out
}
