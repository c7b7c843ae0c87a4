package api

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"

	"kvnet/northbound/api/fields"
	"kvnet/northbound/api/lint"
)

// blankRestrictions warns of the restricting fields that a body names without a value, as a template does for an unset
// variable. v is the decoded struct, and given has its raw fields in the order of typeInfo.fields.
func (w *warnings) blankRestrictions(v reflect.Value, given []json.RawMessage, path string) {
	for i, f := range infoOf(v.Type()).fields {
		if form := blankForm(given[i]); f.Restricts && form != "" && needsBlankWarning(v, f.Name) {
			w.add("%s", lint.Unrestricted(joinPath(path, f.Name), form))
		}
	}
}

// blankForm describes a blank value. It returns "" for any other, and for none.
func blankForm(raw json.RawMessage) string {
	switch {
	case isNull(raw):
		return "null"
	case string(raw) == `""`:
		return "empty"
	case len(raw) > 0 && raw[0] == '[' && string(bytes.TrimSpace(raw[1:])) == "]":
		return "an empty list"
	}
	return ""
}

// needsBlankWarning is false if another field of the struct v makes up for a blank one, or if it has a warning of its own.
func needsBlankWarning(v reflect.Value, name string) bool {
	switch x := v.Addr().Interface().(type) {
	case *FirewallPolicy: // emptySelection warns of its lists
		return false
	case *SecurityGroupRule:
		isOpenRule := name == "remoteGroupId" && x.RemoteGroupID != nil && strings.EqualFold(text(x.Direction), "ingress")
		return !isOpenRule && lint.RestrictsRule(name, func(other string) string {
			info := infoOf(v.Type())
			if value := v.Field(info.fields[info.named[other]].Index); !value.IsNil() {
				return fields.Show(value)
			}
			return ""
		})
	}
	return true
}
