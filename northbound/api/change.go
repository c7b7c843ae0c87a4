package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

const (
	maxFieldChanges = 20
	maxValueLength  = 200
	// shortList is the length of the longest text with which a changed list is shown whole.
	shortList = 60
)

// FieldChange is a field that an event has changed. Long values are cut.
type FieldChange struct {
	Field string `json:"field" validate:"required" example:"peerRouter.mac"`
	// It is absent if the field was not set. Of a long list it has only the removed items.
	Old string `json:"old,omitempty" example:"52:54:00:00:00:01"`
	// It is absent if the field is no longer set. Of a long list it has only the added items.
	New string `json:"new,omitempty" example:"52:54:00:00:00:02"`
} // @name FieldChange

// ChangesBetween compares two versions of an object, and returns nothing if one is absent. If very many fields
// differ, the last entry only counts the rest.
func ChangesBetween(old, now json.RawMessage) []FieldChange {
	before, after := decodeFields(old), decodeFields(now)
	if before == nil || after == nil {
		return nil
	}
	out := appendChanges(nil, "", before, after)
	if more := len(out) - maxFieldChanges; more > 0 {
		out = append(out[:maxFieldChanges:maxFieldChanges], FieldChange{Field: fmt.Sprintf("and %d more", more)})
	}
	return out
}

func decodeFields(object json.RawMessage) (fields map[string]any) {
	d := json.NewDecoder(bytes.NewReader(object))
	d.UseNumber()
	if d.Decode(&fields) != nil {
		return nil
	}
	return fields
}

func appendChanges(out []FieldChange, path string, old, now any) []FieldChange {
	if reflect.DeepEqual(old, now) || path == "electedGatewayHash" || path == "peerRouter.learnedMacHash" { // these follow another field
		return out
	}
	if before, after := partsOf(path, old), partsOf(path, now); before != nil && after != nil {
		all := maps.Clone(before)
		maps.Copy(all, after)
		for _, part := range slices.Sorted(maps.Keys(all)) {
			out = appendChanges(out, part, before[part], after[part])
		}
		return out
	}
	c := FieldChange{path, valueText(old), valueText(now)}
	before, wasList := old.([]any)
	after, isList := now.([]any)
	if wasList && isList && max(len(c.Old), len(c.New)) > shortList {
		if removed, added := itemsNotIn(before, after), itemsNotIn(after, before); removed != added { // else only the order differs
			c.Old, c.New = removed, added
		}
	}
	return append(out, FieldChange{cutValue(c.Field), cutValue(c.Old), cutValue(c.New)})
}

// partsOf returns, by their paths, the fields of an object or the items of a list in which each has its own id. It
// returns nil for other values.
func partsOf(path string, value any) map[string]any {
	parts := map[string]any{}
	switch v := value.(type) {
	case map[string]any:
		for name, field := range v {
			parts[strings.TrimPrefix(path+"."+name, ".")] = field
		}
		return parts
	case []any:
		for _, item := range v {
			fields, _ := item.(map[string]any)
			for _, name := range []string{"id", "address", "ipAddress", "destination"} {
				if id, ok := fields[name].(string); ok {
					parts[path+"["+id+"]"] = item
					break
				}
			}
		}
		if len(parts) == len(v) {
			return parts
		}
	}
	return nil
}

func itemsNotIn(list, other []any) string {
	known := map[string]bool{}
	for _, item := range other {
		known[valueText(item)] = true
	}
	var texts []string
	for _, item := range list {
		if text := valueText(item); !known[text] {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, ", ")
}

// valueText writes a JSON value on one line and without quotes.
func valueText(value any) string {
	var parts []string
	switch v := value.(type) {
	case nil:
		return ""
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, name+": "+valueText(v[name]))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case []any:
		for _, item := range v {
			parts = append(parts, valueText(item))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	}
	return fmt.Sprint(value)
}

func cutValue(text string) string {
	if len(text) <= maxValueLength {
		return text
	}
	return strings.ToValidUTF8(text[:maxValueLength], "") + "…"
}
