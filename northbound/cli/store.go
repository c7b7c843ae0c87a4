package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// store writes the objects of one kind.
type store interface {
	// recognizes reports whether an object has the fields that only this kind has.
	recognizes(fields map[string]any) bool
	// read checks an object as the server would.
	read(fields map[string]any) (object, error)
	Delete(ctx context.Context, c client.Client, key string) (warnings []string, err error)
}

// object is an object of a file.
type object struct {
	kind *Kind
	key  string
	// group is the object if it is a security group.
	group *api.SecurityGroup
	// apply creates or replaces it, and says which of the two.
	apply func(context.Context, client.Client) (result string, warnings []string, err error)
}

type typedStore[T any] struct {
	client.Collection[T]
	telling []string
	decode  func([]byte) (o *T, key string, err error)
}

// storeOf makes a store. telling are the fields by which its objects are recognized.
func storeOf[T any](c client.Collection[T], telling string, decode func([]byte) (*T, string, error)) store {
	return typedStore[T]{c, strings.Fields(telling), decode}
}

func (s typedStore[T]) recognizes(fields map[string]any) bool {
	return !slices.ContainsFunc(s.telling, func(name string) bool { return fields[name] == nil })
}

func (s typedStore[T]) read(fields map[string]any) (object, error) {
	if path := unknownField(fields, reflect.TypeFor[T]()); path != "" {
		return object{}, fmt.Errorf("there is no field %s", path[1:])
	}
	body, err := json.Marshal(fields)
	if err != nil {
		return object{}, err
	}
	o, key, err := s.decode(body)
	group, _ := any(o).(*api.SecurityGroup)
	return object{key: key, group: group, apply: func(ctx context.Context, c client.Client) (string, []string, error) { return s.apply(ctx, c, key, o) }}, err
}

func (s typedStore[T]) apply(ctx context.Context, c client.Client, key string, o *T) (result string, warnings []string, err error) {
	before, err := s.Get(ctx, c, key)
	if err != nil {
		return "", nil, err
	}
	if before == nil {
		warnings, err = s.Create(ctx, c, o)
		return "created", warnings, err
	}
	if sameAsStored(o, before) {
		return "unchanged", nil, nil
	}
	warnings, err = s.Update(ctx, c, key, o)
	return "configured", warnings, err
}

// sameAsStored reports whether a write of o would change nothing. Such a write is left out: it would
// take an object from Kubernetes, and begin the bootstrap of a node again.
func sameAsStored(o, stored any) bool {
	switch x := o.(type) {
	case *api.Node:
		old := stored.(*api.Node).Model()
		return reflect.DeepEqual(api.NodeOf(x.Update(old), "", ""), api.NodeOf(old, "", ""))
	case *api.Router: // what the leader decides stays if it is left out
		wanted, old := *x, stored.(*api.Router)
		wanted.Gateway = cmp.Or(x.Gateway, old.Gateway)
		if x.Peer != nil && old.Peer != nil {
			wanted.Peer = &api.PeerRouter{IP: x.Peer.IP, MAC: cmp.Or(x.Peer.MAC, old.Peer.MAC)}
		}
		o = &wanted
	case *api.Port:
		if wanted, old := *x, stored.(*api.Port); text(x.IP) == "auto" && old.IP != nil {
			wanted.IP, o = old.IP, &wanted
		}
	}
	a, errA := json.Marshal(o.(api.Object).Apply(nil))
	b, errB := json.Marshal(stored.(api.Object).Apply(nil))
	return errA == nil && errB == nil && slices.Equal(a, b)
}

func decodeObject[T any, E interface {
	*T
	api.Object
}](body []byte) (*T, string, error) {
	o, err := api.Decode[T, E](body)
	if err != nil {
		return nil, "", err
	}
	return o, o.Key(), nil
}

func decodeSecurityGroup(body []byte) (*api.SecurityGroup, string, error) {
	g, err := api.DecodeSecurityGroupUpdate(body)
	if err != nil {
		return nil, "", err
	}
	return g, g.Key(), nil
}

// checkLegacyRules refuses a security group with a legacy rule that the server does not already have.
func (o object) checkLegacyRules(ctx context.Context, c client.Client) error {
	if g := o.group; g != nil && g.CheckUpdate(nil) != nil {
		stored, err := client.SecurityGroups.Get(ctx, c, o.key)
		if err != nil {
			return err
		}
		return g.CheckUpdate(stored)
	}
	return nil
}

func decodeNode(body []byte) (*api.Node, string, error) {
	list, err := api.Decode[api.Nodes](fmt.Appendf(nil, `{"nodes":[%s]}`, body))
	if err != nil {
		return nil, "", err
	}
	return &(*list.Nodes)[0], list.Hostnames()[0], nil
}

// unknownField returns the path of a field that v has and t doesn't. REST passes over such fields, as
// ONOS does. In a file they are slips.
func unknownField(v any, t reflect.Type) string {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	list, _ := v.([]any)
	for i, item := range list {
		if path := unknownField(item, t); path != "" {
			return fmt.Sprintf("[%d]%s", i, path)
		}
	}
	fields, ok := v.(map[string]any)
	if !ok || t.Kind() != reflect.Struct {
		return ""
	}
	known := map[string]reflect.Type{}
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		known[name] = f.Type
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if known[name] == nil {
			if rule, ok := reflect.New(t).Interface().(*api.SecurityGroupRule); ok && (fields[name] == nil || rule.Ignores(name)) {
				continue
			}
			return "." + name
		}
		if path := unknownField(fields[name], known[name]); path != "" {
			return "." + name + path
		}
	}
	return ""
}
