package lint

import (
	"cmp"
	"strings"

	"kvnet/model"
)

// keyFields are the fields that name an object, where that is not "name".
var keyFields = map[model.Kind]string{
	model.KindNetwork: "networkId", model.KindPort: "vmName", model.KindNode: "hostname", model.KindFloatingIP: "id", model.KindSecurityGroup: "id",
}

// unexpandedTemplate warns of a name that looks like the output of a template with an unset or unexpanded variable.
func unexpandedTemplate(o model.Object) Findings {
	name := o.Key()
	field := cmp.Or(keyFields[o.Kind()], "name")
	if p, ok := o.(*model.Port); ok {
		name = p.VMName
	}
	switch {
	case strings.Contains(name, "${") || strings.Contains(name, "{{"):
		return Found("the name %q is stored as it is: was a template variable not expanded?", model.Shown(name)).At(field)
	case strings.HasPrefix(name, "/") || strings.HasSuffix(name, "/"):
		return Found("the name %q has an empty part: was a template variable not set?", model.Shown(name)).At(field)
	}
	return nil
}
