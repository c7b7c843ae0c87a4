package fields

import (
	"fmt"
	"reflect"
)

// readOnlyRemedies has the read-only fields that look like a request. The others are states, which change between an export and its use.
var readOnlyRemedies = map[string]string{
	"firewallPolicies": "list the port's MAC in the ports of each policy",
	"vmNamespace":      "only a port from Kubernetes has a namespace",
	"drained":          "use kvnet gateway drain or undrain",
	"upstreamRoutes":   "add these routes on the upstream router, or write routes for this one",
	"selects":          "change the policy's selectors with kubectl",
}

// OnlyInKubernetes follows the path of a read-only field that restricts. To ignore it would allow more, so it is refused.
const OnlyInKubernetes = "is read-only: only the kinds of kvnet.io in Kubernetes can choose peers by label"

// IgnoredWarning returns the warning for a write that tries to change a read-only field, or "". stored is the struct as
// responses show it, and read decodes the written value into its argument.
func (f Field) IgnoredWarning(stored reflect.Value, read func(reflect.Value) error) string {
	remedy := readOnlyRemedies[f.Name]
	if !f.ReadOnly || remedy == "" {
		return ""
	}
	has := stored.Field(f.Index)
	written := reflect.New(has.Type()).Elem()
	if read(written) == nil && reflect.DeepEqual(orZero(written), orZero(has)) {
		return ""
	}
	return fmt.Sprintf("%s is read-only and is ignored: %s", f.Name, remedy)
}

// orZero makes an absent field equal to one with the zero value or an empty list.
func orZero(v reflect.Value) any {
	if v = reflect.Indirect(v); !v.IsValid() || v.IsZero() || v.Kind() == reflect.Slice && v.Len() == 0 {
		return nil
	}
	return v.Interface()
}
