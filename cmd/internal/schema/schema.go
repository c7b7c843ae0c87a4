// Package schema is `kvnet explain`: it prints the fields of a kind from the Swagger descriptions.
package schema

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvnet/cli"
	"kvnet/cmd/internal/usage"
	"kvnet/internal/spelling"
	"kvnet/openapi"
)

// definitionOf names the Swagger definition of each kind that has one.
var definitionOf = map[string]string{
	"node": "KubevirtNode", "network": "KubevirtNetwork", "security-group": "KubevirtSecurityGroup", "router": "KubevirtRouter",
	"port": "KubevirtPort", "loadbalancer": "KubevirtLoadBalancer", "floating-ip": "KubevirtFloatingIp", "gateway": "Gateway",
	"hold-down": "HoldDown", "switch": "Switch", "flow": "Flow", "member": "rest.Member", "event": "PastEvent", "api-config": "KubevirtApiConfig",
	"firewall-policy": "FirewallPolicy", "evpn-route": "EvpnRoute",
}

// schema is the part of a Swagger schema that is printed.
type schema struct {
	Ref               string `json:"$ref"`
	AllOf             []schema
	Type, Description string
	Items             *schema
	Properties        map[string]schema
	Required          []string
	Enum              []json.RawMessage
	Example           json.RawMessage
	ReadOnly          bool
}

type definitions map[string]schema

// Command returns `kvnet explain`.
func Command() *cobra.Command {
	var recursive bool
	cmd := &cobra.Command{
		Use:   "explain KIND[.FIELD...]",
		Short: "Describe the fields of a kind",
		Long: `Describe the fields of a kind, as "kvnet get -o yaml" prints them and "kvnet apply" reads them.
It needs no server. For Kubernetes resources, use kubectl explain.`,
		Example:   "  kvnet explain router\n  kvnet explain loadbalancer.healthCheck.interval\n  kvnet explain network --recursive",
		Args:      usage.Arguments("KIND"),
		ValidArgs: slices.Sorted(maps.Keys(definitionOf)),
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := explain(args[0], recursive)
			if err == nil {
				_, err = fmt.Fprint(cmd.OutOrStdout(), text)
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&recursive, "recursive", false, "list the names and types of all nested fields")
	return cmd
}

func load() (definitions, error) {
	var all struct{ Definitions definitions }
	for _, d := range openapi.Descriptions() {
		if err := json.Unmarshal(d.JSON, &all); err != nil { // adds to the map
			return nil, fmt.Errorf("read %s: %w", d.Title, err)
		}
	}
	return all.Definitions, nil
}

func explain(path string, recursive bool) (string, error) {
	steps := strings.Split(path, ".")
	k, err := cli.KindNamed(steps[0])
	if err != nil {
		return "", usage.Wrap(err)
	}
	defs, err := load()
	if err != nil {
		return "", err
	}
	s, ok := defs[definitionOf[k.Singular]]
	if !ok {
		return "", fmt.Errorf("%s have no field descriptions; see kvnet get %[1]s -o yaml", k.Plural)
	}
	for i, name := range steps[1:] {
		fields := defs.object(s).Properties
		if s, ok = fields[name]; !ok {
			parent := strings.Join(steps[:i+1], ".")
			hint := cmp.Or(spelling.Hint(name, slices.Values(slices.Sorted(maps.Keys(fields)))), "; see kvnet explain "+parent)
			return "", fmt.Errorf("%s has no field %q%s", parent, name, hint)
		}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "KIND:   %s\n", k.Singular)
	if len(steps) > 1 {
		fmt.Fprintf(&b, "FIELD:  %s <%s>\n", strings.Join(steps[1:], "."), typeName(s))
	}
	if text := details(s, "  "); text != "" {
		b.WriteString("\nDESCRIPTION:\n" + text)
	}
	if object := defs.object(s); len(object.Properties) > 0 {
		b.WriteString("\nFIELDS:\n" + strings.TrimRight(defs.fields(object, "  ", recursive, k.Writable()), "\n") + "\n")
		if k.Writable() && len(object.Required) > 0 {
			b.WriteString("\n-required- refers to the REST API. kvnet apply has defaults for many such fields: see docs/reference/files.md.\n")
		}
	}
	return b.String(), nil
}

// object follows lists and references to the schema that has the fields.
func (d definitions) object(s schema) schema {
	switch {
	case s.Items != nil:
		return d.object(*s.Items)
	case len(s.AllOf) > 0:
		return d.object(s.AllOf[0])
	case s.Ref != "":
		return d[strings.TrimPrefix(s.Ref, "#/definitions/")]
	}
	return s
}

func typeName(s schema) string {
	if s.Items != nil {
		return "[]" + typeName(*s.Items)
	}
	return cmp.Or(s.Type, "object")
}

func (d definitions) fields(object schema, indent string, recursive, writable bool) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(object.Properties)) {
		field, mark := object.Properties[name], ""
		if writable && field.ReadOnly {
			mark = " -read-only-"
		} else if writable && slices.Contains(object.Required, name) {
			mark = " -required-"
		}
		fmt.Fprintf(&b, "%s%s <%s>%s\n", indent, name, typeName(field), mark)
		if recursive {
			b.WriteString(d.fields(d.object(field), indent+"  ", true, writable))
		} else {
			b.WriteString(details(field, indent+"  ") + "\n")
		}
	}
	return b.String()
}

// details returns the description of a field, with its possible values or an example.
func details(s schema, indent string) string {
	text := wrap(s.Description, indent)
	var values []string
	for _, v := range s.Enum {
		values = append(values, strings.Trim(string(v), `"`))
	}
	if values != nil {
		return text + wrap("Values: "+strings.Join(values, ", "), indent)
	}
	if example, err := json.Marshal(s.Example); err == nil && s.Example != nil && s.Type != "boolean" {
		return text + wrap("Example: "+string(example), indent)
	}
	return text
}

const lineWidth = 100

func wrap(text, indent string) string {
	var lines []string
	for word := range strings.FieldsSeq(text) {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+1+len(word) <= lineWidth {
			lines[last] += " " + word
		} else {
			lines = append(lines, indent+word)
		}
	}
	return strings.Join(append(lines, ""), "\n")
}
