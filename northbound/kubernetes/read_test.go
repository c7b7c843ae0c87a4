package kubernetes

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"kvnet/model"
)

// recorded reads the objects of a file of testdata.
func recorded(t testing.TB, file string) []*object {
	t.Helper()
	text, err := os.ReadFile("testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	return manifest(t, string(text))
}

// manifest reads the objects of a manifest as they come from the API server.
func manifest(t testing.TB, text string) (out []*object) {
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
		o, err := kindOf(t, v).read(raw)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, o)
	}
}

// kindOf returns the kind of an object. Its apiVersion may be left out, except for a kind of kvnet.io that
// shares its name with one of ONOS.
func kindOf(t testing.TB, o map[string]any) *kind {
	name := o["kind"]
	for _, k := range kinds {
		if k.name == name && (o["apiVersion"] == nil || o["apiVersion"] == k.resource.GroupVersion().String()) {
			return k
		}
	}
	t.Fatalf("%s is not watched", name)
	return nil
}

// one reads a manifest of one object.
func one(t testing.TB, text string) *object {
	t.Helper()
	return manifest(t, text)[0]
}

// stored is what comes of an object, as the store has it.
func stored(t testing.TB, o *object) string {
	t.Helper()
	if o.err != nil {
		return "refused: " + o.err.Error()
	}
	if o.wanted == nil {
		return "nothing"
	}
	return asJSON(t, o.wanted.Apply(nil))
}

func asJSON(t testing.TB, o model.Object) string {
	t.Helper()
	b, err := json.Marshal(o)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
