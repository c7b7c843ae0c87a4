package store

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/model"
)

// eachVersionedField calls visit for the fields with the tag since, with their paths.
func eachVersionedField(v reflect.Value, path string, visit func(path string, tag reflect.StructTag, value reflect.Value)) {
	switch {
	case v.Kind() == reflect.Pointer:
		eachVersionedField(v.Elem(), path, visit)
	case v.Kind() == reflect.Slice:
		for _, item := range v.Seq2() {
			eachVersionedField(item, path, visit)
		}
	case v.Kind() == reflect.Struct && strings.HasPrefix(v.Type().PkgPath(), "kvnet/"):
		for field, value := range v.Fields() {
			if field.Tag.Get("since") != "" {
				visit(path+field.Name+".", field.Tag, value)
			}
			eachVersionedField(value, path+field.Name+".", visit)
		}
	}
}

// withOnly returns the full object at an index, without the versioned fields that do not contain the one at path.
func withOnly(index int, path string) model.Object {
	o := full()[index]
	eachVersionedField(reflect.ValueOf(o), "", func(other string, _ reflect.StructTag, value reflect.Value) {
		if !strings.HasPrefix(path, other) {
			value.SetZero()
		}
	})
	return o
}

func storedVersion(t *testing.T, value []byte) int {
	t.Helper()
	var e envelope
	if err := json.Unmarshal(value, &e); err != nil {
		t.Fatal(err)
	}
	return e.Version
}

func TestNoEarlierServerReadsAnObjectThatItWouldNotEnforce(t *testing.T) {
	t.Parallel()
	for i, o := range full() {
		if _, fromClients := o.(interface{ WrittenBy() *model.Origin }); !fromClients && o.Kind() != model.KindPolicy {
			continue
		}
		eachVersionedField(reflect.ValueOf(o), "", func(path string, tag reflect.StructTag, _ reflect.Value) {
			since, err := strconv.Atoi(tag.Get("since"))
			if err != nil {
				t.Fatalf("%s.%s: %v", o.Kind(), path, err)
			}
			only, restricts := withOnly(i, path), tag.Get("rollback") != "safe"
			if got := model.RestrictedSince(only); restricts && got < since {
				t.Errorf("%s.%s is known since %d, but counts as enforced since %d", o.Kind(), path, since, got)
			}
			value, err := encodeObject(only, maxRequest)
			if err != nil {
				t.Fatalf("%s.%s: %v; a new restriction must raise newestVersion", o.Kind(), path, err)
			}
			want := schemaVersion
			if restricts {
				want = since
			}
			if got := storedVersion(t, value); got != want {
				t.Errorf("an object with %s.%s has the version %d, want %d", o.Kind(), path, got, want)
			}
		})
	}
}

func TestEachVersionOfAnObjectHasASample(t *testing.T) {
	t.Parallel()
	newest := firstMarkedVersion
	for _, o := range full() {
		version := versionOf(o)
		if version == schemaVersion {
			continue
		}
		newest = max(newest, version)
		sample := testsample.Read(t, fmt.Sprintf("testdata/format-%d-%s.json", version, o.Kind()))
		got := model.New(o.Kind())
		if err := decodeValue(sample, got); err != nil || storedVersion(t, sample) != version || versionOf(got) != version {
			t.Errorf("the sample of a %s of version %d opens as %+v: %v", o.Kind(), version, got, err)
		}
	}
	if newest != newestVersion {
		t.Errorf("newestVersion is %d, but no field is newer than %d: this release would misread a later one's objects", newestVersion, newest)
	}
}
