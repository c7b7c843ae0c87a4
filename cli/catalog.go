package cli

import (
	"context"
	"fmt"
	"maps"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// fewObjects is how many objects of a kind are fetched one by one. A list of all may be long.
const fewObjects = 20

// catalog holds objects by kind and key, and reads the others when they are needed.
type catalog struct {
	objects map[*Kind]map[string]any // a nil value: there is no such object
	// complete has the kinds of which all objects are there.
	complete map[*Kind]bool
	get      func(*Kind, string) (any, error)
	list     func(*Kind) (map[string]any, error)
	// search finds objects on the server. It may be nil.
	search func(*Kind, client.Selection) ([]api.StoredObject, error)
	// err is the first error of Network and Router.
	err error
}

func newCatalog(get func(*Kind, string) (any, error), list func(*Kind) (map[string]any, error)) *catalog {
	return &catalog{objects: map[*Kind]map[string]any{}, complete: map[*Kind]bool{}, get: get, list: list}
}

func (x *catalog) set(k *Kind, key string, o any) {
	if x.objects[k] == nil {
		x.objects[k] = map[string]any{}
	}
	x.objects[k][key] = o
}

// onServer returns the server's objects. It lists a kind as soon as one of its objects is needed, except for ports and for
// kinds of which load has brought some.
func onServer(ctx context.Context, c client.Client) *catalog {
	x := newCatalog(nil, func(k *Kind) (map[string]any, error) {
		objects, err := k.store.list(ctx, c)
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", k.Plural, err)
		}
		return objects, nil
	})
	x.search = func(k *Kind, s client.Selection) ([]api.StoredObject, error) {
		return c.SelectObjects(ctx, model.Kind(k.Singular), s)
	}
	fetched := map[*Kind]int{}
	x.get = func(k *Kind, key string) (any, error) {
		if fetched[k]++; fetched[k] > fewObjects || k != ports && len(x.objects[k]) == 0 {
			all, err := x.all(k)
			return all[key], err
		}
		o, err := k.store.get(ctx, c, key)
		if err != nil {
			return nil, fmt.Errorf("get %s: %w", objectID{k, key}, err)
		}
		return o, nil
	}
	return x
}

// load adds objects that the server has listed.
func (x *catalog) load(list []api.StoredObject) error {
	for _, o := range list {
		k := kindNamed(o.Kind)
		if k == nil || !k.Writable() {
			continue // of a later release
		}
		if err := x.add(k, o); err != nil {
			return err
		}
	}
	return nil
}

func (x *catalog) add(k *Kind, list ...api.StoredObject) error {
	for _, o := range list {
		body, err := k.store.parse(o.Object)
		if err != nil {
			return fmt.Errorf("read %s: %w", objectID{k, o.Key}, err)
		}
		x.set(k, o.Key, body)
	}
	return nil
}

// loadSelected adds at least the selected objects of a kind.
func (x *catalog) loadSelected(k *Kind, s client.Selection) error {
	if x.search != nil && !x.complete[k] {
		list, err := x.search(k, s)
		if err != nil {
			return fmt.Errorf("list %s: %w", k.Plural, err)
		}
		return x.add(k, list...)
	}
	_, err := x.all(k)
	return err
}

// loadPorts fetches the ports of a manifest together, unless they are few. Otherwise all ports would be listed for them.
func (x *catalog) loadPorts(objects []object) error {
	var keys []string
	for _, o := range objects {
		if _, known := x.objects[ports][o.key]; o.kind == ports && !known {
			keys = append(keys, o.key)
		}
	}
	if len(keys) <= fewObjects {
		return nil
	}
	if err := x.loadSelected(ports, client.Selection{Names: keys}); err != nil {
		return err
	}
	for _, key := range keys {
		if !x.complete[ports] && x.objects[ports][key] == nil {
			x.set(ports, key, nil)
		}
	}
	return nil
}

// one returns an object, or nil.
func (x *catalog) one(k *Kind, key string) (any, error) {
	if o, ok := x.objects[k][key]; ok || x.complete[k] {
		return o, nil
	}
	o, err := x.get(k, key)
	if err == nil && !x.complete[k] {
		x.set(k, key, o)
	}
	return o, err
}

// all returns the objects of a kind by key.
func (x *catalog) all(k *Kind) (map[string]any, error) {
	if !x.complete[k] {
		listed, err := x.list(k)
		if err != nil {
			return nil, err
		}
		objects := map[string]any{}
		maps.Copy(objects, listed)
		maps.Copy(objects, x.objects[k])
		maps.DeleteFunc(objects, func(_ string, o any) bool { return o == nil })
		x.objects[k], x.complete[k] = objects, true
	}
	return x.objects[k], nil
}

func (x *catalog) network(id string) (*api.Network, error) {
	o, err := x.one(networks, id)
	n, _ := o.(*api.Network)
	return n, err
}

func (x *catalog) router(name string) (*api.Router, error) {
	o, err := x.one(routers, name)
	r, _ := o.(*api.Router)
	return r, err
}

// Network implements defaults.Objects. The caller checks x.err afterwards.
func (x *catalog) Network(id string) *model.Network {
	n, _ := x.model(networks, id).(*model.Network)
	return n
}

// Router is like Network.
func (x *catalog) Router(name string) *model.Router {
	r, _ := x.model(routers, name).(*model.Router)
	return r
}

func (x *catalog) model(k *Kind, key string) model.Object {
	o, err := x.one(k, key)
	if x.err == nil {
		x.err = err
	}
	if o == nil {
		return nil
	}
	return modelOf(o)
}
