package crd

import (
	_ "embed" // kinds.yaml
	"encoding/json"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"
)

//go:embed kinds.yaml
var kinds []byte

const header = "# Made by `make generate` of openapi/internal/crd/kinds.yaml and the types of northbound/api.\n"

// models are those of a description, by name.
type models map[string]map[string]any

// Build makes the definitions from a description of REST (Swagger 2.0) that has the models of
// all kinds. They are returned by the name of their file.
func Build(description []byte) (map[string][]byte, error) {
	var doc struct{ Definitions models }
	if err := json.Unmarshal(description, &doc); err != nil {
		return nil, fmt.Errorf("read the description of REST: %w", err)
	}
	var list []struct {
		Metadata struct{ Name string }
		Rest     map[string]any `yaml:",inline"`
	}
	if err := yaml.Unmarshal(kinds, &list); err != nil {
		return nil, fmt.Errorf("read kinds.yaml: %w", err)
	}
	files := map[string][]byte{}
	for _, crd := range list {
		crd.Rest["metadata"] = map[string]any{"name": crd.Metadata.Name}
		doc.Definitions.resolve(crd.Rest)
		out, err := yaml.Dump(crd.Rest, yaml.WithV3Defaults(), yaml.WithIndent(2), yaml.WithLineWidth(-1))
		if err != nil {
			return nil, fmt.Errorf("write the definition %s: %w", crd.Metadata.Name, err)
		}
		plural, _, _ := strings.Cut(crd.Metadata.Name, ".")
		files[plural+".yaml"] = append([]byte(header), out...)
	}
	return files, nil
}

// resolve puts schemas in the place of the references within a value of kinds.yaml.
func (m models) resolve(value any) {
	switch v := value.(type) {
	case map[string]any:
		for key, x := range v {
			if o, ok := x.(map[string]any); ok && o["$ref"] != nil {
				v[key] = m.schema(m[o["$ref"].(string)])
			} else {
				m.resolve(x)
			}
		}
	case []any:
		for _, x := range v {
			m.resolve(x)
		}
	}
}

// schema returns a schema of a description as Kubernetes wants it: without references, with the
// types that REST reads, and with the example in the description, where kubectl explain shows it.
func (m models) schema(from map[string]any) map[string]any {
	if ref, ok := from["$ref"].(string); ok {
		return m.schema(m[strings.TrimPrefix(ref, "#/definitions/")])
	}
	if all, ok := from["allOf"].([]any); ok { // a reference with a description
		out := m.schema(all[0].(map[string]any))
		describe(out, from)
		return out
	}
	out := map[string]any{}
	describe(out, from)
	switch typ := from["type"]; {
	case typ == "object":
		out["type"] = typ
		out["x-kubernetes-preserve-unknown-fields"] = true
		properties := map[string]any{}
		for name, x := range from["properties"].(map[string]any) {
			if p := x.(map[string]any); p["readOnly"] != true { // nobody wants what kvnet says
				properties[name] = m.schema(p)
			}
		}
		keepBlankRestrictions(properties)
		out["properties"] = properties
		if from["required"] != nil {
			out["required"] = from["required"]
		}
	case typ == "boolean" || from["x-or-object"] != nil: // "true" is read, too, and an object in the place of a list
		out["x-kubernetes-preserve-unknown-fields"] = true
	case typ == "array":
		out["type"] = typ
		out["items"] = m.schema(from["items"].(map[string]any))
	default:
		out["x-kubernetes-int-or-string"] = true
		if from["minLength"] != nil {
			out["minLength"] = from["minLength"]
		}
		if from["x-or-auto"] != nil { // no format accepts that word
			break
		}
		switch from["format"] {
		case "ip":
			out["anyOf"] = []any{map[string]any{"format": "ipv4"}, map[string]any{"format": "ipv6"}}
		case "mac", "cidr":
			out["format"] = from["format"]
		}
	}
	return out
}

// describe sets the description of a schema.
func describe(out, from map[string]any) {
	text, _ := from["description"].(string)
	text = strings.ReplaceAll(text, "\n", " ")
	if example := from["example"]; example != nil {
		content, _ := json.Marshal(example) // it was read from JSON
		text = strings.TrimSpace(text + " Example: " + strings.Trim(string(content), `"`))
	}
	if text != "" {
		out["description"] = text
	}
}

// keepBlankRestrictions makes those properties nullable without which more traffic passes. The API server would drop
// a blank one, and kvnet could not warn of it.
func keepBlankRestrictions(properties map[string]any) {
	names := []string{"sourceRanges"}
	if isSecurityRule := properties["remoteIpPrefix"] != nil; isSecurityRule {
		names = []string{"protocol", "portRangeMin", "portRangeMax", "remoteIpPrefix", "remoteGroupId", "cluster"}
	}
	for _, name := range names {
		if property, ok := properties[name].(map[string]any); ok {
			property["nullable"] = true
		}
	}
}
