package team

import (
	"encoding/json"
	"net/netip"
	"strings"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
)

// AllocatedAnnotation records on an object what kvnet has chosen for it, so that backups of Kubernetes have that.
// Teams can write it, so it must grant nothing that a spec could not request.
const AllocatedAnnotation = "kvnet.io/allocated"

// maxAllocatedSize is several times what a VM with the most interfaces needs.
const maxAllocatedSize = 64 << 10

// Allocated is the value of AllocatedAnnotation. It is a stored format: fields may be added, and none may change.
type Allocated struct {
	// Kind, Namespace and Name are those of the object. They tell a copy from the original.
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`

	// Interfaces are those of a VM, by name.
	Interfaces map[string]Interface `json:"interfaces,omitempty"`
	// VIP is that of a Service.
	VIP Claim `json:"vip,omitzero"`
	// External is the address of a Router, FloatingIP or Service, or the prefix of a Network, from a ProviderNetwork.
	External Claim `json:"external,omitzero"`
	// FromFloatingPool says that this address came from the floatingPool, which may have changed since.
	FromFloatingPool bool `json:"fromFloatingPool,omitempty"`

	// The defaults that were decided at the object's creation. An older record lacks a later one, so its zero
	// value must be what older objects have.
	MTU          int32 `json:"mtu,omitempty"`
	HostName     bool  `json:"hostName,omitempty"`
	NoDefaultDNS bool  `json:"noDefaultDns,omitempty"`
	HealthCheck  bool  `json:"healthCheck,omitempty"`
	DNSDomain    bool  `json:"dnsDomain,omitempty"`
	InheritsDNS  bool  `json:"inheritsDns,omitempty"`
	// ExplicitMTU says that MTU is no default, but came from the spec.
	ExplicitMTU bool `json:"explicitMtu,omitempty"`
	// Pool is the last one of a ProviderNetwork that needs one. It stays in effect if the spec has none.
	Pool model.IPPool `json:"pool,omitzero"`
}

// Interface is what an interface of a VM has got.
type Interface struct {
	MAC model.MAC `json:"mac,omitzero"`
	// MACRequested says that the spec named the MAC. Whoever removes it there, as Velero can, wants another.
	MACRequested bool       `json:"macRequested,omitempty"`
	Network      string     `json:"network"`
	Address      netip.Addr `json:"address,omitzero"`
	// Prefix is Allocated.External of the Network, which loses its annotation when it is deleted and applied again.
	Prefix Claim `json:"prefix,omitzero"`
	// Qualified says that an entry of the annotation interfaces with a namespace in its network has taken effect.
	Qualified bool `json:"qualified,omitempty"`
}

// Claim is an address or a prefix from the pool of a network, or a MAC.
type Claim struct {
	Network string       `json:"network"`
	Address netip.Addr   `json:"address,omitzero"`
	CIDR6   netip.Prefix `json:"cidr6,omitzero"`
	MAC     model.MAC    `json:"-"`
}

// String names the value, and is empty without one.
func (c Claim) String() string {
	switch {
	case c.Address.IsValid():
		return "address " + c.Address.String() + " of network " + c.Network
	case c.CIDR6.IsValid():
		return "prefix " + c.CIDR6.String() + " of network " + c.Network
	case !c.MAC.IsZero():
		return "MAC " + c.MAC.String()
	}
	return ""
}

// Prefix returns the prefix, or the address as one of full length. It is invalid for a MAC.
func (c Claim) Prefix() netip.Prefix {
	if c.Address.IsValid() {
		return netip.PrefixFrom(c.Address, c.Address.BitLen())
	}
	return c.CIDR6
}

// HasValue reports whether the claim names more than a network.
func (c Claim) HasValue() bool { return c != Claim{Network: c.Network} }

// ParseAllocated reads the annotation of an object. The result is zero if it is unreadable or another object's.
// That of another namespace's object of this name, as after a restore, is read as if its networks had moved along.
func ParseAllocated(text, kind, namespace, name string) Allocated {
	var a Allocated
	if text == "" || len(text) > maxAllocatedSize || json.Unmarshal([]byte(text), &a) != nil || a.Kind != kind || a.Name != name {
		return Allocated{}
	}
	moved := func(network string) string {
		if rest, ok := strings.CutPrefix(network, a.Namespace+"/"); ok {
			return defaults.ID(namespace, rest)
		}
		return network
	}
	a.VIP.Network = moved(a.VIP.Network)
	for key, i := range a.Interfaces {
		i.Network = moved(i.Network)
		a.Interfaces[key] = i
	}
	for _, c := range a.Claims() {
		if !c.wellFormed() {
			return Allocated{}
		}
	}
	if a.MTU != 0 && (a.MTU < 576 || a.MTU > 9216) {
		return Allocated{}
	}
	return a
}

// IsCopied reports whether an annotation names another object, as that of a clone does.
func IsCopied(text, kind, name string) bool {
	var a Allocated
	return len(text) <= maxAllocatedSize && json.Unmarshal([]byte(text), &a) == nil && !a.IsZero() && (a.Kind != kind || a.Name != name)
}

func (c Claim) wellFormed() bool {
	if c.CIDR6.IsValid() {
		return !c.Address.IsValid() && c.CIDR6.Bits() == model.Prefix6Bits && c.CIDR6 == c.CIDR6.Masked()
	}
	return !c.Address.Is6() && !c.MAC.IsMulticast()
}

// IsZero reports whether nothing is recorded, as for a new object.
func (a Allocated) IsZero() bool { return a.Name == "" }

// defaultMTU returns the MTU that kvnet has chosen for a network, or 0.
func (a Allocated) defaultMTU() int32 {
	if a.ExplicitMTU {
		return 0
	}
	return a.MTU
}

// Claims returns the values that only one object can have.
func (a Allocated) Claims() (out []Claim) {
	all := []Claim{a.VIP, a.External}
	for _, i := range a.Interfaces {
		all = append(all, Claim{MAC: i.MAC}, Claim{Network: i.Network, Address: i.Address}, i.Prefix)
	}
	for _, c := range all {
		if c.HasValue() {
			out = append(out, c)
		}
	}
	return out
}

// ClaimOf returns what a stored object, which may be nil, has from a pool. If it is yet to get that, the claim has only the network.
func ClaimOf(o model.Object) Claim {
	switch o := o.(type) {
	case *model.Network:
		if o != nil && o.CIDR6From != "" {
			return Claim{Network: o.CIDR6From, CIDR6: o.CIDR6}
		}
	case *model.Router:
		return Claim{Network: externalOf(o), Address: o.SNATIP()}
	case *model.FloatingIP:
		return Claim{Network: o.NetworkName, Address: o.FloatingIP}
	case *model.LoadBalancer:
		return Claim{Network: o.NetworkID, Address: o.VIP}
	}
	return Claim{}
}

// WithClaim returns a copy of an object that requests a value from its pool.
func WithClaim(o model.Object, c Claim) model.Object {
	switch o := o.(type) {
	case *model.Network:
		n := *o
		n.CIDR6 = c.CIDR6
		return &n
	case *model.Router:
		r := *o
		r.External = &model.External{NetworkID: c.Network, IPText: c.Address.String()}
		return &r
	case *model.FloatingIP:
		f := *o
		f.FloatingIP = c.Address
		return &f
	case *model.LoadBalancer:
		lb := *o
		lb.VIP = c.Address
		return &lb
	}
	return o
}

// For returns what is recorded from the pool that an object takes its value from. ok is false if nothing is.
func (a Allocated) For(o model.Object) (c Claim, ok bool) {
	switch o.(type) {
	case *model.Network:
		c = Claim{Network: a.External.Network, CIDR6: a.External.CIDR6}
	case *model.LoadBalancer:
		c = Claim{Network: a.VIP.Network, Address: a.VIP.Address}
	default:
		c = Claim{Network: a.External.Network, Address: a.External.Address}
	}
	return c, c.HasValue() && c.Network != "" && c.Network == ClaimOf(o).Network
}

// WithStored returns the record with what is stored for an object. Other values stay, because the object may be
// waiting for their network. ok is false if nothing is stored.
func (a Allocated) WithStored(db state.View, ref Ref) (_ Allocated, ok bool) {
	a.Interfaces = nil
	for _, key := range ref.Keys() {
		o := db.Get(key.Kind, key.ID)
		if !ref.Owns(o) || key.Kind == model.KindSecurityGroup {
			continue
		}
		ok = true
		if n, is := o.(*model.Network); is {
			a.MTU = n.MTU
			a.ExplicitMTU = n.ExplicitMTU
			a.Pool = model.IPPool{}
			if ref.Kind == KindProviderNetwork && !n.ExternalIPv4 && !n.IsNodeEgress() {
				a.Pool = n.IPPool
			}
			a.HostName = n.HostNameByDefault
			a.NoDefaultDNS = n.NoDefaultDNS
			a.DNSDomain = n.DNSDomainByDefault
			a.InheritsDNS = n.InheritsDNS
		}
		if lb, is := o.(*model.LoadBalancer); is {
			a.VIP = ClaimOf(lb)
			a.HealthCheck = lb.CheckedByDefault
		} else if c := ClaimOf(o); c.HasValue() {
			if n := db.Network(c.Network); n != nil && key.Kind == model.KindFloatingIP && (c != a.External || n.FloatingPool.Contains(c.Address)) {
				a.FromFloatingPool = !n.Prefix().Contains(c.Address)
			}
			a.External = c
		}
	}
	return a, ok
}

// MayClaim reports whether a namespace may use the network of a claim.
func (t Translator) MayClaim(namespace string, c Claim) bool {
	network, ok := RefOf(Key{model.KindNetwork, c.Network})
	return !ok || t.access(network, namespace, forVMs, false) == nil || t.access(network, namespace, forRouters, false) == nil
}
