package cli

import (
	"fmt"
	"reflect"

	"kvnet/internal/document"
)

// readOnlyRemedies has the read-only fields that look like a request. The others are states, which change between an export and its use.
var readOnlyRemedies = map[string]string{
	"firewallPolicies": "list the port's MAC in the ports of each policy",
	"vmNamespace":      "only a port from Kubernetes has a namespace",
	"drained":          "use kvnet gateway drain or undrain",
	"upstreamRoutes":   "add these routes on the upstream router, or write routes for this one",
	"selects":          "change the policy's selectors with kubectl",
}

// readOnlyWarnings names the read-only fields for which a file has another value than the stored object, which may be nil.
func readOnlyWarnings[T any](n *document.Node, stored *T) (warnings []string) {
	if stored == nil {
		stored = new(T)
	}
	for _, member := range n.Fields {
		f, _ := fieldNamed(reflect.TypeFor[T](), member.Name)
		remedy := readOnlyRemedies[member.Name]
		if !f.ReadOnly || remedy == "" || member.Value.Absent() {
			continue
		}
		has := reflect.ValueOf(stored).Elem().Field(f.Index)
		written := reflect.New(has.Type()).Elem()
		err := new(fieldReader).value(member.Value, written, f, member.Name)
		if err != nil || !reflect.DeepEqual(orZero(written), orZero(has)) {
			warnings = append(warnings, fmt.Sprintf("%s is read-only and is ignored: %s", member.Name, remedy))
		}
	}
	return warnings
}

// orZero makes an absent field equal to one with the zero value.
func orZero(v reflect.Value) any {
	if v = reflect.Indirect(v); !v.IsValid() || v.IsZero() {
		return nil
	}
	return v.Interface()
}
