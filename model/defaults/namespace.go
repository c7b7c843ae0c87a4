package defaults

import (
	"cmp"
	"slices"
	"strings"

	"kvnet/model"
)

// Objects finds the networks and routers that an object names. A result is nil if there is none. state.View implements it.
type Objects interface {
	Network(id string) *model.Network
	Router(name string) *model.Router
}

// NamespaceOf returns the namespace of an object, or "". A port is in that of its VM. Without one of its own, a port or
// load balancer is in that of its network, and a floating IP in that of its router. A router inherits none, because tenants
// may share it.
func NamespaceOf(db Objects, o model.Object) string {
	inherits := !strings.Contains(o.Key(), "/")
	switch o := o.(type) {
	case *model.Port:
		return cmp.Or(o.Origin.Namespace, Namespace(o.VMName), Namespace(o.NetworkID))
	case *model.LoadBalancer:
		if inherits {
			return Namespace(o.NetworkID)
		}
	case *model.FloatingIP:
		if inherits {
			namespace, _ := TargetNamespace(db, o)
			return namespace
		}
	case *model.Node, *model.FirewallPolicy:
		return ""
	}
	return Namespace(o.Key())
}

// TargetNamespace returns the namespace of a floating IP's router, or else that of the networks to which it may forward.
// It is not known if there is no such network, or if they are in several namespaces.
func TargetNamespace(db Objects, f *model.FloatingIP) (namespace string, known bool) {
	if namespace := Namespace(f.RouterName); namespace != "" {
		return namespace, true
	}
	r := db.Router(f.RouterName)
	if r == nil {
		return "", false
	}
	var namespaces []string
	for _, id := range r.Internal {
		if n := db.Network(id); !f.FixedIP.IsValid() || n != nil && n.Prefix().Contains(f.FixedIP) {
			namespaces = append(namespaces, Namespace(id))
		}
	}
	if namespaces = slices.Compact(namespaces); len(namespaces) == 1 {
		return namespaces[0], true
	}
	return "", false
}
