package api

import "kvnet/model"

// ObjectSummary is one line about an object, for people.
type ObjectSummary struct {
	Kind model.Kind `json:"kind" validate:"required" swaggertype:"string" enums:"router,network,port,floating-ip,security-group,loadbalancer,node,firewall-policy" example:"port"`
	// The key for describe: the name or id; for a port, its MAC.
	Key string `json:"key" validate:"required" example:"fa:16:3e:00:00:01"`
	// The display name: the key; for a port, the name of its VM; for a security group, also its name.
	Name      string    `json:"name" validate:"required" example:"blue/web-1"`
	Addresses []string  `json:"addresses,omitempty" example:"10.1.0.10"`
	Details   []string  `json:"details,omitempty" example:"on worker-1"`
	Readiness Readiness `json:"readiness" validate:"required"`
	// That of its worst finding. It is absent if nothing is known to be wrong.
	Severity string `json:"severity,omitempty" enums:"problem,warning"`
	// What is wrong.
	Reason string `json:"reason,omitempty"`
	// The worker of a port, if it is known.
	Node string `json:"node,omitempty" example:"worker-1"`
} // @name ObjectSummary

// SearchResult is one page of the objects that match a query.
type SearchResult struct {
	// The number of matches on all pages.
	Total   int             `json:"total" validate:"required"`
	Objects []ObjectSummary `json:"objects" validate:"required"`
} // @name SearchResult

// Inventory says how much is stored.
type Inventory struct {
	// The number of objects by kind.
	Counts map[string]int `json:"counts" validate:"required"`
	// The namespaces that have objects, sorted.
	Namespaces []string `json:"namespaces" validate:"required" example:"blue"`
} // @name Inventory

// Topology is a graph of objects. Its edges lead from the outside towards the VMs.
type Topology struct {
	Vertices []Vertex `json:"vertices" validate:"required"`
	Edges    []Edge   `json:"edges" validate:"required"`
} // @name Topology

// Vertex has either an object or a count of objects that were left out.
type Vertex struct {
	Object *ObjectSummary `json:"object,omitempty"`
	// The object is the external network of a router in the graph.
	External bool `json:"external,omitempty"`
	// The floating IPs that forward to the object.
	FloatingIPs []string `json:"floatingIps,omitempty" example:"203.0.113.20"`
	// Those of them that have a finding, or are not ready.
	FaultyFloatingIPs []ObjectSummary `json:"faultyFloatingIps,omitempty"`
	// The nodes that answer for them, if their external network has distributedFloatingIps.
	Distributions []AddressDistribution `json:"distributions,omitempty"`
	EVPN          *VertexEVPN           `json:"evpn,omitempty"`
	Omitted       *Omitted              `json:"omitted,omitempty"`
} // @name Vertex

// VertexEVPN is the VNI of a network or router.
type VertexEVPN struct {
	VNI uint32 `json:"vni" validate:"required" example:"10100"`
	// How many VTEPs outside the cluster have announced it.
	VTEPs int `json:"vteps" validate:"required" example:"2"`
} // @name VertexEvpn

// AddressDistribution is the distribution of one of a vertex's floating IPs.
type AddressDistribution struct {
	Address      string       `json:"address" validate:"required" example:"203.0.113.20"`
	Distribution Distribution `json:"distribution" validate:"required"`
} // @name AddressDistribution

// Omitted stands for objects that a topology has no room for.
type Omitted struct {
	Kind  model.Kind `json:"kind" validate:"required" swaggertype:"string" example:"port"`
	Count int        `json:"count" validate:"required" example:"240"`
	// The worst severity among them.
	Severity string `json:"severity,omitempty" enums:"problem,warning"`
	// A search for the kind in this scope lists them.
	Scope Scope `json:"scope" validate:"required"`
} // @name Omitted

// Scope selects the objects that belong to a router, a network or a namespace. Empty fields select all.
type Scope struct {
	Router    string `json:"router,omitempty"`
	Network   string `json:"network,omitempty" example:"blue/app"`
	Namespace string `json:"namespace,omitempty"`
} // @name Scope

// Edge joins two vertices by their indexes.
type Edge struct {
	From int `json:"from" validate:"required"`
	To   int `json:"to" validate:"required"`
	// It is set on an edge from a load balancer to a member.
	Member model.MemberState `json:"member,omitempty" swaggertype:"string" enums:"UP,DOWN,UNKNOWN"`
	// It is set on an edge between two routers, of which at least the first has the other in its peerings.
	Peering string `json:"peering,omitempty" enums:"Active,Waiting"`
} // @name Edge
