package api

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"kvnet/model"
)

// bodies has all types that bodies are read into.
var bodies = []Body{
	&Network{}, &Nodes{}, &Router{}, &FloatingIP{}, &LoadBalancer{}, &SecurityGroup{}, &Port{}, &APIConfig{},
}

// TestZerosAreNotAbsent: for each type and all its parts, false, 0 and "" are
// values, and only what isn't there is missing.
func TestZerosAreNotAbsent(t *testing.T) {
	for _, e := range bodies {
		name := e.Entity()
		required := map[string]bool{}
		zero := reflect.New(reflect.TypeOf(e).Elem())
		fillZero(zero.Elem(), "", required)
		if len(required) == 0 {
			t.Fatalf("%s requires nothing", name)
		}
		var f model.Faults
		validateTags(zero.Interface().(Body), &f, false)
		for _, s := range f {
			if strings.Contains(s, "is required") {
				t.Errorf("%s with zeros: %s", name, s)
			}
		}
		// The same through JSON.
		body, err := json.Marshal(zero.Interface())
		if err != nil {
			t.Fatal(err)
		}
		var d decoder
		again := reflect.New(reflect.TypeOf(e).Elem())
		d.object(body, again.Elem(), "")
		validateTags(again.Interface().(Body), &d.Faults, false)
		for _, s := range d.Faults {
			if strings.Contains(s, "is required") {
				t.Errorf("%s read from %s: %s", name, body, s)
			}
		}
		// Without them, all are missing.
		var missing model.Faults
		validateTags(e, &missing, false)
		for field := range required {
			if !strings.Contains(field, ".") && !strings.Contains(strings.Join(missing, ";")+";", field+" is required in ") {
				t.Errorf("%s without %s: %v", name, field, missing)
			}
		}
	}
}

// fillZero makes all pointers point to zeros, gives lists one element, and notes
// which fields are required.
func fillZero(v reflect.Value, path string, required map[string]bool) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillZero(v.Elem(), path, required)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillZero(v.Index(0), path, required)
	case reflect.Struct:
		for i := range v.NumField() {
			f := v.Type().Field(i)
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if strings.Contains(f.Tag.Get("validate"), "required") {
				required[joinPath(path, name)] = true
			}
			fillZero(v.Field(i), joinPath(path, name), required)
		}
	}
}
