// Package sourcetest builds the inputs of decisions from manifests, without an API server or a store.
package sourcetest

import (
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
)

// Read reads the objects of a manifest as they come from the API server.
func Read(t testing.TB, text string) (out []*source.Object) {
	t.Helper()
	for d := yaml.NewDecoder(strings.NewReader(text)); ; {
		var v map[string]any
		if err := d.Decode(&v); errors.Is(err, io.EOF) {
			return out
		} else if err != nil {
			t.Fatal(err)
		}
		m := v["metadata"].(map[string]any)
		if m["uid"] == nil {
			m["uid"] = "uid of " + m["name"].(string)
		}
		raw, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		o, err := KindOf(t, v).Read(raw)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, o)
	}
}

// KindOf returns the kind of an object. Its apiVersion may be left out, except for a kind of kvnet.io that
// shares its name with one of ONOS.
func KindOf(t testing.TB, o map[string]any) *source.Kind {
	name := o["kind"]
	for _, k := range source.Kinds {
		if k.Name == name && (o["apiVersion"] == nil || o["apiVersion"] == k.Resource.GroupVersion().String()) {
			return k
		}
	}
	t.Fatalf("%s is not watched", name)
	return nil
}

// Cluster is a cache in which all kinds are listed, and a state.
type Cluster struct {
	source.Inputs
	t testing.TB
}

// New returns a cluster with the objects of some manifests.
func New(t testing.TB, manifests ...string) *Cluster {
	c := &Cluster{t: t, Cache: source.NewCache(), DB: state.New()}
	for _, k := range source.Kinds {
		c.Cache.SetListed(k, true)
	}
	for _, text := range manifests {
		c.Apply(text)
	}
	return c
}

// Apply creates or replaces the objects of a manifest, and returns the first.
func (c *Cluster) Apply(manifest string) *source.Object {
	c.t.Helper()
	objects := Read(c.t, manifest)
	for _, o := range objects {
		c.Cache.Put(o)
	}
	return objects[0]
}

// Store writes an object into the state.
func (c *Cluster) Store(o model.Object) {
	db := c.DB.Snapshot()
	o.Revisions().Modified = db.Revision() + 1
	o.Revisions().Created = db.Revision() + 1
	if old := db.Get(o.Kind(), o.Key()); old != nil {
		o.Revisions().Created = old.Revisions().Created
	}
	c.apply(state.Event{Kind: o.Kind(), Key: o.Key(), Object: o})
}

// Remove deletes an object from the state.
func (c *Cluster) Remove(o model.Object) { c.apply(state.Event{Kind: o.Kind(), Key: o.Key()}) }

func (c *Cluster) apply(e state.Event) {
	if err := c.DB.Apply(c.DB.Snapshot().Revision()+1, []state.Event{e}); err != nil {
		c.t.Fatal(err)
	}
}
