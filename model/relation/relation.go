// Package relation says what an object uses, and who uses it. Of and AddressesNamedBy have the only lists of the fields
// that refer to something. Package state indexes their results, and Users reads those indexes.
package relation

import (
	"slices"

	"kvnet/model"
)

// Role says what a referenced object is to the one that names it.
type Role int

// The values of Role.
const (
	// Parent contains the object, as a network contains a port.
	Parent Role = iota
	// Attached is served by the object, as a network is by its router.
	Attached
	// Needed serves the object, as a security group does a port.
	Needed
	// Selected is filtered by the object, which works without it.
	Selected
	// Optional is named for another reason, and may be absent without a mistake.
	Optional
)

// Required reports whether the object lacks something while the referenced one does not exist.
func (r Role) Required() bool { return r == Parent || r == Attached || r == Needed }

// Affected reports whether the object changes how the referenced one works.
func (r Role) Affected() bool { return r == Attached || r == Selected }

// Reference is a field of one object that names another.
type Reference struct {
	Field string // as in REST
	Role  Role
	model.Ref
}

// Of returns the references of an object, which may be nil. Their targets need not exist. A port names its node by the
// integration bridge, which is of model.KindSwitch.
func Of(o model.Object) (out []Reference) {
	add := func(field string, role Role, kind model.Kind, keys ...string) {
		for _, key := range keys {
			if key != "" {
				out = append(out, Reference{field, role, model.Ref{Kind: kind, Key: key}})
			}
		}
	}
	switch o := o.(type) {
	case *model.Network:
		add("cidr6From", Optional, model.KindNetwork, o.CIDR6From)
	case *model.SecurityGroup:
		for _, list := range o.Lists() {
			add("remoteGroupId", Needed, model.KindSecurityGroup, list.Group)
		}
	case *model.FirewallPolicy:
		add("networks", Selected, model.KindNetwork, o.Networks...)
		for _, mac := range o.Ports {
			add("ports", Selected, model.KindPort, mac.String())
		}
	case *model.Router:
		add("internal", Attached, model.KindNetwork, o.Internal...)
		if o.External != nil {
			add("external.network", Needed, model.KindNetwork, o.External.NetworkID)
		}
		for _, p := range o.Peerings {
			add("peerings", Optional, model.KindRouter, p.Router)
		}
		add("gateway", Optional, model.KindNode, o.Gateway)
	case *model.Port:
		add("securityGroups", Needed, model.KindSecurityGroup, o.SecurityGroups...)
		add("networkId", Parent, model.KindNetwork, o.NetworkID)
		add("firewallPolicies", Optional, model.KindFirewallPolicy, o.FirewallPolicies...)
		if bridge, ok := o.DeviceID.DPID(); ok {
			add("deviceId", Optional, model.KindSwitch, bridge.String())
		}
	case *model.LoadBalancer:
		add("networkId", Parent, model.KindNetwork, o.NetworkID)
	case *model.FloatingIP:
		add("routerName", Parent, model.KindRouter, o.RouterName)
		add("networkName", Optional, model.KindNetwork, o.NetworkName)
	}
	return out
}

// ParentOf returns the reference to the object that contains o. It is zero if there is none.
func ParentOf(o model.Object) Reference {
	references := Of(o)
	if i := slices.IndexFunc(references, func(r Reference) bool { return r.Role == Parent }); i >= 0 {
		return references[i]
	}
	return Reference{}
}

// Names reports whether an object has a reference to another.
func Names(o model.Object, target model.Ref) bool {
	return slices.ContainsFunc(Of(o), func(r Reference) bool { return r.Ref == target })
}
