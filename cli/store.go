package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"kvnet/internal/document"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/api/fields"
	"kvnet/northbound/client"
)

// store reads the objects of one kind from files, and writes them to a server.
type store interface {
	// recognizes reports whether an object has fields that only this kind has.
	recognizes(n *document.Node) bool
	// knownFields counts the fields of an object that this kind has.
	knownFields(n *document.Node) int
	// taggedHeadings returns the headings of the fields that have the tag wide.
	taggedHeadings() []string
	// read checks an object as far as that is possible without a server.
	read(n *document.Node) (key string, warnings []string, err error)
	// model returns an object with the defaults that need no server.
	model(n *document.Node) (model.Object, error)
	// list returns the stored objects by key, and get one of them or nil.
	list(ctx context.Context, c client.Client) (map[string]any, error)
	get(ctx context.Context, c client.Client, key string) (any, error)
	// getWithETag is get with the object's ETag.
	getWithETag(ctx context.Context, c client.Client, key string) (any, string, error)
	// parse reads an object of a response.
	parse(response json.RawMessage) (any, error)
	// plan compares an object with the stored one, which may be nil.
	plan(o object, stored any, refs references) (change, error)
	// sameSpec reports whether the value of a row and a stored object differ at most in their status.
	sameSpec(listed, stored any) bool
	DeleteRequest(key string) api.WriteRequest
}

type typedStore[T any] struct {
	client.Collection[T]
	// telling are sets of field names, separated by spaces. An object with all of one set is of this kind.
	telling []string
	// fill adds the defaults. stored may be nil.
	fill func(o, stored *T, refs references) error
	// decode validates a body as the server would.
	decode func(body []byte, o api.Options) (*T, []string, error)
	// preview returns an object as the server would show it after a write. stored may be nil.
	preview func(o, stored *T) *T
}

func keyOf(o any) string {
	if n, ok := o.(*api.Node); ok {
		return text(n.Hostname)
	}
	return o.(api.Object).Key()
}

func (s typedStore[T]) recognizes(n *document.Node) bool {
	return slices.ContainsFunc(s.telling, func(names string) bool {
		return !slices.ContainsFunc(strings.Fields(names), func(name string) bool { return n.Get(name).Absent() })
	})
}

func (typedStore[T]) knownFields(n *document.Node) (count int) {
	for _, f := range fields.Of(reflect.TypeFor[T]()) {
		if n.Get(f.Name) != nil {
			count++
		}
	}
	return count
}

func (typedStore[T]) taggedHeadings() []string {
	headings, _ := taggedColumns(*new(T))
	return headings
}

func (s typedStore[T]) read(n *document.Node) (key string, warnings []string, err error) {
	o, r, err := s.body(n, nil, nil)
	if err != nil {
		return "", nil, err
	}
	return keyOf(o), r.warnings, nil
}

func (s typedStore[T]) model(n *document.Node) (model.Object, error) {
	o, _, err := s.body(n, nil, nil)
	if err != nil {
		return nil, err
	}
	return modelOf(o), nil
}

func modelOf(body any) model.Object {
	if n, ok := body.(*api.Node); ok {
		return n.Model()
	}
	return body.(api.Object).Apply(nil)
}

// body returns the valid request body for an object of a file.
func (s typedStore[T]) body(n *document.Node, stored *T, refs references) (o *T, r fieldReader, err error) {
	o = new(T)
	if err := r.object(n, reflect.ValueOf(o).Elem(), ""); err != nil {
		return nil, r, err
	}
	if err := clearAuto(o); err != nil {
		return nil, r, err
	}
	if err := s.fill(o, stored, refs); err != nil {
		return nil, r, err
	}
	for _, path := range api.Unallocated(o) {
		if v := n.Get(path); v != nil && !isAuto(v) {
			return nil, r, document.Errorf(v.Line, "%s has no value", path)
		}
	}
	encoded, err := json.Marshal(o)
	if err != nil {
		return nil, r, err
	}
	o, warnings, err := s.decode(encoded, api.Options{Allocate: true, Plain: true})
	r.warnings = append(r.warnings, warnings...)
	return o, r, err
}

func (s typedStore[T]) list(ctx context.Context, c client.Client) (map[string]any, error) {
	list, err := s.List(ctx, c)
	byKey := make(map[string]any, len(list))
	for i := range list {
		byKey[keyOf(&list[i])] = &list[i]
	}
	return byKey, err
}

func (s typedStore[T]) get(ctx context.Context, c client.Client, key string) (any, error) {
	o, _, err := s.getWithETag(ctx, c, key)
	return o, err
}

func (s typedStore[T]) getWithETag(ctx context.Context, c client.Client, key string) (any, string, error) {
	o, etag, err := s.GetWithETag(ctx, c, key)
	if o == nil {
		return nil, "", err
	}
	return o, etag, err
}

func (typedStore[T]) parse(response json.RawMessage) (any, error) {
	o := new(T)
	return o, json.Unmarshal(response, o)
}

// withAllocated returns a body with the values that the server would keep. The command shows and sends them, so what a
// diff has shown is what gets stored.
func withAllocated[T any](o, stored *T, refs references) (_ *T, err error) {
	body, ok := any(o).(api.Object)
	if !ok || stored == nil {
		return o, nil
	}
	kept := api.KeepAllocated(body, modelOf(stored), func(id string) *model.Network {
		var n *api.Network
		if n, err = refs.network(id); n == nil {
			return nil
		}
		return modelOf(n).(*model.Network)
	})
	return any(kept).(*T), err
}

func (s typedStore[T]) plan(from object, current any, refs references) (change, error) {
	stored, _ := current.(*T)
	o, r, err := s.body(from.node, stored, refs)
	if err != nil {
		return change{}, err
	}
	if o, err = withAllocated(o, stored, refs); err != nil {
		return change{}, err
	}
	if err := checkPool(o, refs); err != nil {
		return change{}, err
	}
	c := change{object: from, result: created, body: o}
	c.warnings = slices.Concat(c.warnings, readOnlyWarnings(from.node, stored))
	if from.followsVM() {
		old, _ := current.(*api.FloatingIP)
		if c.addressOf, err = resolveFixedIP(any(o).(*api.FloatingIP), old, refs); err != nil {
			return c, err
		}
	}
	if c.addressOf != "" {
		c.needs = []objectID{{ports, c.addressOf}}
	}
	if c.after = s.preview(o, stored); c.addressOf != "" {
		c.after.(*api.FloatingIP).FixedIP = new(autoAddress)
	}
	c.request = func() (api.WriteRequest, error) { return s.CheckedCreateRequest(o) }
	c.rewrite = func() (api.WriteRequest, error) { return s.UpdateRequest(from.key, o) }
	if stored != nil {
		if c.before = s.preview(stored, stored); reflect.DeepEqual(c.before, c.after) {
			// A write would take the object from Kubernetes, or bootstrap a node again.
			c.result, c.request = unchanged, nil
			return c, nil
		}
		c.result, c.request = configured, c.rewrite
	}
	c.addresses = addressUseOf(c.after)
	if g, ok := any(o).(*api.SecurityGroup); ok {
		old, _ := current.(*api.SecurityGroup)
		if err := g.CheckUpdate(old); err != nil {
			return c, err
		}
	}
	return c, r.doubt
}

func (s typedStore[T]) sameSpec(listed, stored any) bool {
	before, now := listed.(T), stored.(*T)
	return reflect.DeepEqual(s.preview(&before, now), s.preview(now, now))
}

func decodeNode(body []byte, o api.Options) (*api.Node, []string, error) {
	list, warnings, err := api.Read[api.Nodes](fmt.Appendf(nil, `{"nodes":[%s]}`, body), o)
	if err != nil {
		return nil, nil, errors.New(strings.ReplaceAll(err.Error(), "nodes[0].", ""))
	}
	return &(*list.Nodes)[0], warnings, nil
}
