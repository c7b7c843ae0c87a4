package source_test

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
	text, err := os.ReadFile("../../testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	return sourcetest.Read(t, string(text))
}

// one reads a manifest of one object.
func one(t testing.TB, text string) *source.Object {
	t.Helper()
	return sourcetest.Read(t, text)[0]
}

func asJSON(t testing.TB, o model.Object) string {
	t.Helper()
	b, err := json.Marshal(o)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// stored is what comes of an object, as the store has it.
func stored(t testing.TB, o *source.Object) string {
	t.Helper()
	if o.Err != nil {
		return "refused: " + o.Err.Error()
	}
	if o.Wanted == nil {
		return "nothing"
	}
	return asJSON(t, o.Wanted.Apply(nil))
}
