package defaults

import (
	"cmp"
	"strings"

	"kvnet/model"
)

// ProviderScope takes the place of the namespace in the id of a provider network. No namespace has a dot
// in its name.
const ProviderScope = model.ProviderScope

// ID returns the id of a named object. Neither part may contain a slash or a colon.
func ID(namespace, name string) string { return namespace + "/" + name }

// The roles of objects that are derived from a named one. Their ids end in a colon and the role.
const (
	RoleIngress = "ingress"
	RoleEgress  = "egress"
	RoleService = "service"
)

// IngressGroupID returns the id of a network's default group for ingress.
func IngressGroupID(network string) string { return network + ":" + RoleIngress }

// EgressGroupID returns the id of a network's default group for egress.
func EgressGroupID(network string) string { return network + ":" + RoleEgress }

// ServiceOrigin is the kind in the origin of what is stored for a Service.
const ServiceOrigin = "Service." + ProviderScope

// ServiceAddressID returns the id of a load balancer's floating IP.
func ServiceAddressID(balancer string) string { return balancer + ":" + RoleService }

// SplitID reverses the functions that return ids. ok is false for an id without a namespace.
func SplitID(id string) (namespace, name, role string, ok bool) {
	namespace, name, ok = strings.Cut(id, "/")
	name, role, _ = strings.Cut(name, ":")
	return namespace, name, role, ok
}

// Namespace returns the namespace in an id, or "". A provider network is in none.
func Namespace(id string) string {
	if namespace, _, _, ok := SplitID(id); ok && !strings.Contains(namespace, ".") {
		return namespace
	}
	return ""
}

// VMPath returns namespace/name for the VM of a port, or the name alone. A VM without a namespace of its own
// is in that of its network.
func VMPath(namespace, name, network string) string {
	if namespace == "" && Namespace(name) != "" {
		return name
	}
	if namespace = cmp.Or(namespace, Namespace(network)); namespace == "" {
		return name
	}
	return ID(namespace, name)
}
