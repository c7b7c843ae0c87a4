package kubernetes

import (
	"encoding/json"
	"os"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/sourcetest"
)

// recorded reads the objects of a file of testdata.
func recorded(t testing.TB, file string) []*source.Object {
	t.Helper()
	text, err := os.ReadFile("testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	return manifest(t, string(text))
}

var manifest = sourcetest.Read

// one reads a manifest of one object.
func one(t testing.TB, text string) *source.Object {
	t.Helper()
	return manifest(t, text)[0]
}

func asJSON(t testing.TB, o model.Object) string {
	t.Helper()
	b, err := json.Marshal(o)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
