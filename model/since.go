package model

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// UpgradeError refuses a write that sets a field which some servers of the cluster do not know.
type UpgradeError struct {
	Object Ref
	// Field is the path in the stored JSON, without indexes.
	Field   string
	Servers []string
}

// Error implements error.
func (e *UpgradeError) Error() string {
	return fmt.Sprintf("%s of %s %q: finish the upgrade first, because these servers would ignore and drop the field: %s",
		e.Field, e.Object.Kind, Shown(e.Object.Key), strings.Join(e.Servers, ", "))
}

// CheckNewFields returns an *UpgradeError if next sets a field that stored, which may be nil, does not have, and that is
// newer than some server. A field's tag since has the first rules version that knows it. serversBefore names the servers
// below a rules version.
//
// The store calls it for every write.
func CheckNewFields(stored, next Object, serversBefore func(rulesVersion int) []string) error {
	had := versionedFields(stored)
	for _, f := range versionedFields(next) {
		if older := serversBefore(f.since); len(older) > 0 && !slices.Contains(had, f) {
			return &UpgradeError{Object: RefOf(next), Field: f.path, Servers: older}
		}
	}
	return nil
}

// RestrictedSince returns the first rules version that enforces all of an object, or 0 if every version does. An earlier
// server would ignore a field, and so could admit more than the object says. That holds for each field with the tag since,
// unless it also has the tag rollback:"safe".
func RestrictedSince(o Object) (rulesVersion int) {
	for _, f := range versionedFields(o) {
		if !f.safeToIgnore {
			rulesVersion = max(rulesVersion, f.since)
		}
	}
	return rulesVersion
}

type versionedField struct {
	path         string
	since        int
	safeToIgnore bool
}

// versionedFields returns the fields with the tag since that are set in the policy, or in an object which clients write.
func versionedFields(o Object) (set []versionedField) {
	_, isPolicy := o.(*Policy)
	if _, fromClients := o.(written); !fromClients && !isPolicy {
		return nil
	}
	var walk func(v reflect.Value, prefix string)
	walk = func(v reflect.Value, prefix string) {
		switch {
		case v.Kind() == reflect.Pointer:
			walk(v.Elem(), prefix)
		case v.Kind() == reflect.Slice:
			for _, item := range v.Seq2() {
				walk(item, prefix)
			}
		case v.Kind() == reflect.Struct && v.Type().PkgPath() == originType.PkgPath():
			for field, value := range v.Fields() {
				if value.IsZero() || value.Kind() == reflect.Slice && value.Len() == 0 {
					continue
				}
				name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
				if tag, ok := field.Tag.Lookup("since"); ok {
					since, _ := strconv.Atoi(tag)
					set = append(set, versionedField{path: prefix + name, since: since, safeToIgnore: field.Tag.Get("rollback") == "safe"})
				}
				walk(value, prefix+name+".")
			}
		}
	}
	walk(reflect.ValueOf(o), "")
	return set
}
