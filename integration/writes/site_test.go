package writes

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/api"
)

// site is a set of objects, as REST shows them. Neither it nor they are modified.
type site map[model.Ref]model.Object

// fromKubernetes stands for the origin of an object, which REST does not show.
var fromKubernetes = model.Origin{Kind: "Kubernetes"}

// with returns a site in which some objects are written.
func (s site) with(objects ...model.Object) site {
	next := maps.Clone(s)
	for _, o := range objects {
		next[model.RefOf(o)] = o
	}
	return next
}

func (s site) without(objects ...model.Object) site {
	next := maps.Clone(s)
	for _, o := range objects {
		delete(next, model.RefOf(o))
	}
	return next
}

func (s site) sorted() []model.Object {
	return slices.SortedFunc(maps.Values(s), func(a, b model.Object) int {
		return cmp.Or(cmp.Compare(slices.Index(model.WantedKinds, a.Kind()), slices.Index(model.WantedKinds, b.Kind())), cmp.Compare(a.Key(), b.Key()))
	})
}

func (s site) String() string {
	var text []byte
	for _, o := range s.sorted() {
		fields, _ := json.Marshal(o) // the store does the same
		text = fmt.Appendf(text, "%s %s\n", o.Kind(), fields)
	}
	return string(text)
}

// get returns an object of a site, or nil.
func get[T model.Object](s site, key string) (o T) {
	o, _ = s[model.Ref{Kind: o.Kind(), Key: key}].(T)
	return o
}

// ownedBy returns the objects of a type that a tenant writes by REST and files.
func ownedBy[T model.Object](s site, tenant string) (out []T) {
	for _, o := range s.sorted() {
		if typed, ok := o.(T); ok && ownerOf(o) == tenant {
			out = append(out, typed)
		}
	}
	return out
}

// ownerOf returns the tenant that the manual gives an object of REST. It is empty for the administrator's.
func ownerOf(o model.Object) string {
	name := o.Key()
	switch o := o.(type) {
	case *model.Port:
		name = o.VMName
	case *model.Router:
		if o.Name == commonName {
			name = o.Internal[0]
		}
	}
	if tenant, _, ok := strings.Cut(name, "/"); model.OriginOf(o) == fromKubernetes {
		return fromKubernetes.Kind
	} else if ok {
		return tenant
	}
	return ""
}

func decode(kind model.Kind, body []byte) (model.Object, error) {
	switch kind {
	case model.KindNetwork:
		return decodeAs[api.Network](body)
	case model.KindPort:
		return decodeAs[api.Port](body)
	case model.KindRouter:
		return decodeAs[api.Router](body)
	case model.KindFloatingIP:
		return decodeAs[api.FloatingIP](body)
	case model.KindLoadBalancer:
		return decodeAs[api.LoadBalancer](body)
	case model.KindSecurityGroup:
		return decodeAs[api.SecurityGroup](body)
	case model.KindFirewallPolicy:
		return decodeAs[api.FirewallPolicy](body)
	}
	return nil, fmt.Errorf("no tenant writes a %s", kind)
}

func decodeAs[T any, B interface {
	*T
	Apply(model.Object) model.Object
}](text []byte) (model.Object, error) {
	body := B(new(T))
	if err := json.Unmarshal(text, body); err != nil {
		return nil, fmt.Errorf("read %s: %w", text, err)
	}
	return body.Apply(nil), nil
}

// bodyOf returns an object as a request has it. One of the addresses that stand for an allocation is left to kvnet.
func bodyOf(o model.Object) json.RawMessage {
	var body api.Body
	switch o := o.(type) {
	case *model.Network:
		body = api.NetworkOf(o)
	case *model.Port:
		p := api.PortOf(o)
		if isAllocated(o.IP) {
			p.IP = new("auto")
		}
		body = p
	case *model.Router:
		r := api.RouterOf(o, "", cmp.Or(o.Peer, &model.PeerRouter{}).MAC)
		if isAllocated(o.SNATIP()) {
			r.External[0].IP = nil
		}
		body = r
	case *model.FloatingIP:
		f := api.FloatingIPOf(o)
		if isAllocated(o.FloatingIP) {
			f.FloatingIP = nil
		}
		body = f
	case *model.LoadBalancer:
		lb := api.LoadBalancerOf(o)
		if isAllocated(o.VIP) {
			lb.VIP = nil
		}
		body = lb
	case *model.SecurityGroup:
		body = api.SecurityGroupOf(o)
	case *model.FirewallPolicy:
		body = api.FirewallPolicyOf(o)
	}
	var fields map[string]json.RawMessage
	text, _ := json.Marshal(body) // neither can fail for these types
	_ = json.Unmarshal(text, &fields)
	maps.DeleteFunc(fields, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
	text, _ = json.Marshal(fields)
	return json.RawMessage(strings.ReplaceAll(string(text), `"ip":null,`, ""))
}

// same reports whether two objects, which may be nil, have one body.
func same(a, b model.Object) bool {
	return a == nil && b == nil || a != nil && b != nil && string(bodyOf(a)) == string(bodyOf(b))
}
