package model

// Kind names a kind of object. The table of kinds says what each of them is.
type Kind string

// The kinds of entities.
const (
	KindNetwork       Kind = "network"
	KindRouter        Kind = "router"
	KindPort          Kind = "port"
	KindFloatingIP    Kind = "floating-ip"
	KindLoadBalancer  Kind = "loadbalancer"
	KindSecurityGroup Kind = "security-group"
	KindNode          Kind = "node"
	KindAPIConfig     Kind = "api-config"

	KindFirewallPolicy Kind = "firewall-policy"

	KindRouterStatus       Kind = "router-status"
	KindLoadBalancerStatus Kind = "loadbalancer-status"
	KindNodeStatus         Kind = "node-status"
	KindPortStatus         Kind = "port-status"
	KindNetworkStatus      Kind = "network-status"
	KindEVPNRoute          Kind = "evpn-route"
	KindPolicy             Kind = "policy"
	KindHoldDown           Kind = "hold-down"

	KindSwitch     Kind = "switch"
	KindSwitchPort Kind = "switch-port"
	KindHost       Kind = "host"
	KindInterface  Kind = "interface"
	KindNextHop    Kind = "next-hop"

	KindCopyFailure Kind = "copy-failure"
)

// Object is a stored or observed object. It must not be modified once it is shared: clone
// it first.
type Object interface {
	// Kind returns the kind of the object.
	Kind() Kind
	// Key returns its name within the kind.
	Key() string
	// Revisions returns the revisions of the object. They are zero for objects that
	// are not stored.
	Revisions() *Meta
}

// Meta holds the revisions that the store gives to an object. They are no part
// of the stored value.
type Meta struct {
	// Created is the revision at which this life of the object began. An object
	// that is deleted and written again has another one.
	Created int64 `json:"-"`
	// Modified is the revision of the last write.
	Modified int64 `json:"-"`
}

// Revisions implements Object.
func (m *Meta) Revisions() *Meta { return m }

// Older reports whether a was created before b. Of two objects that want the same MAC, segment or
// address, the older one keeps it.
func Older(a, b Object) bool {
	x, y := a.Revisions().Created, b.Revisions().Created
	return x < y || x == y && a.Key() < b.Key()
}

// Change is the step of one entity from one version to the next. Old is nil for
// a new entity, New for one that is gone.
type Change struct {
	Kind Kind
	Key  string
	Old  Object
	New  Object
}

// Versions returns the versions of c that exist, as T. It yields nothing for a
// change of another kind.
func Versions[T Object](c Change) []T {
	var out []T
	if o, ok := c.Old.(T); ok && c.Old != nil {
		out = append(out, o)
	}
	if n, ok := c.New.(T); ok && c.New != nil {
		out = append(out, n)
	}
	return out
}

// OldNew returns both versions of c as T. A version that does not exist is T's
// zero value.
func OldNew[T Object](c Change) (old, new T) {
	old, _ = c.Old.(T)
	new, _ = c.New.(T)
	return old, new
}
