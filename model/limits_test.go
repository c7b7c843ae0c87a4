package model

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// limitedKinds are all that clients write, but for the API configuration with its certificates.
func limitedKinds() []Kind { return WantedKinds[1:] }

// eachField calls f for each list and text of a struct, with a function that finds or makes that field in a value.
func eachField(t reflect.Type, path string, at func(reflect.Value) reflect.Value, f func(string, func(reflect.Value) reflect.Value)) {
	switch t.Kind() {
	case reflect.String:
		f(path, at)
	case reflect.Map:
		if path != "instances" && t != reflect.TypeFor[Labels]() { // kvnet writes these: a short text for each member, or MaxLabels
			panic(path + " is a map, which Sizes does not measure")
		}
	case reflect.Slice:
		f(path, at)
		eachField(t.Elem(), path+"[]", func(root reflect.Value) reflect.Value {
			v := at(root)
			v.Set(reflect.MakeSlice(t, 1, 1))
			return v.Index(0)
		}, f)
	case reflect.Pointer:
		eachField(t.Elem(), path, func(root reflect.Value) reflect.Value {
			v := at(root)
			v.Set(reflect.New(t.Elem()))
			return v.Elem()
		}, f)
	case reflect.Struct:
		for field := range t.Fields() {
			if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); field.IsExported() && field.Type != originType {
				eachField(field.Type, strings.TrimPrefix(path+"."+name, "."), func(root reflect.Value) reflect.Value {
					return at(root).FieldByIndex(field.Index)
				}, f)
			}
		}
	}
}

func TestEveryListAndTextHasALimitThatStoredObjectsMayExceed(t *testing.T) {
	for _, kind := range limitedKinds() {
		eachField(reflect.TypeOf(New(kind)).Elem(), "", reflect.Value.Elem, func(path string, at func(reflect.Value) reflect.Value) {
			if path == "clusterPrefixes" { // nobody writes it: it has the addresses of the nodes
				return
			}
			if path == "firewallPolicies" || path == "selectors" { // kvnet writes them, and a refusal would leave a VM without its Deny
				return
			}
			sized := func(n int) Object {
				o := New(kind)
				if v := at(reflect.ValueOf(o)); v.Kind() == reflect.String {
					v.SetString(strings.Repeat("x", n))
				} else {
					v.Set(reflect.MakeSlice(v.Type(), n, n))
				}
				return o
			}
			err, ok := errors.AsType[*LimitError](CheckLimits(nil, sized(5000)))
			if !ok || err.Field != path {
				t.Errorf("%s of a %s has no limit: add it to Sizes", path, kind)
				return
			}
			limit := err.Limit
			for _, c := range []struct {
				stored, next int
				ok           bool
			}{
				{0, limit, true}, {0, limit + 1, false}, {limit, limit + 1, false},
				{10 * limit, 10 * limit, true}, {10 * limit, 2 * limit, true}, {10 * limit, 10*limit + 1, false},
			} {
				if err := CheckLimits(sized(c.stored), sized(c.next)); (err == nil) != c.ok {
					t.Errorf("%s of a %s from %d to %d: %v", path, kind, c.stored, c.next, err)
				}
			}
		})
	}
}

func TestPortRangesAreCountedAndComparedLikeTheirPorts(t *testing.T) {
	var masks func(low, high, from, size int32) int
	masks = func(low, high, from, size int32) int {
		switch {
		case high < from || from+size <= low:
			return 0
		case low <= from && from+size-1 <= high:
			return 1
		}
		return masks(low, high, from, size/2) + masks(low, high, from+size/2, size/2)
	}
	rapid.Check(t, func(t *rapid.T) {
		low := rapid.Int32Range(0, 65535).Draw(t, "low")
		high := rapid.Int32Range(low, 65535).Draw(t, "high")
		if got, want := portMasks(&low, &high), masks(low, high, 0, 1<<16); got != want {
			t.Fatalf("%d masks, want %d", got, want)
		}
		var set portSet
		set.add(low, high)
		for port := range int32(1 << 16) {
			if set.has(port) != (low <= port && port <= high) {
				t.Fatalf("has(%d) is %t", port, set.has(port))
			}
		}
	})
}
