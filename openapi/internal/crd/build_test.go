package crd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
	"k8s.io/kube-openapi/pkg/validation/spec"
	"k8s.io/kube-openapi/pkg/validation/strfmt"
	"k8s.io/kube-openapi/pkg/validation/validate"

	"kvnet/northbound/api"
	"kvnet/openapi"
)

func built(t *testing.T) map[string][]byte {
	files, err := Build(openapi.Descriptions()[0].JSON)
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// The definitions in the repository are those that the types of REST give.
func TestTheDefinitionsAreGenerated(t *testing.T) {
	for name, want := range built(t) {
		got, err := os.ReadFile(filepath.Join("../../../deploy/crds", name))
		if err != nil {
			t.Error(err)
		} else if !bytes.Equal(got, want) {
			t.Errorf("deploy/crds/%s is not what the types give: run make generate", name)
		}
	}
}

// specOf is the schema of spec, as the API server applies it.
func specOf(t *testing.T, crd []byte) *spec.Schema {
	t.Helper()
	var d struct {
		Spec struct {
			Versions []struct {
				Schema struct {
					OpenAPIV3Schema struct{ Properties map[string]any } `yaml:"openAPIV3Schema"`
				}
			}
		}
	}
	if err := yaml.Unmarshal(crd, &d); err != nil {
		t.Fatal(err)
	}
	x := d.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties["spec"]
	unfold(x)
	content, err := json.Marshal(x)
	if err != nil {
		t.Fatal(err)
	}
	var s spec.Schema
	if err := json.Unmarshal(content, &s); err != nil {
		t.Fatal(err)
	}
	return &s
}

// unfold says in plain JSON Schema what x-kubernetes-int-or-string means.
func unfold(x any) {
	switch x := x.(type) {
	case map[string]any:
		if x["x-kubernetes-int-or-string"] == true {
			x["type"] = []any{"integer", "string"}
		}
		for _, v := range x {
			unfold(v)
		}
	case []any:
		for _, v := range x {
			unfold(v)
		}
	}
}

// refused is the error of REST.
func refused[T any, E interface {
	*T
	api.Body
}](body []byte) error {
	_, err := api.Decode[T, E](body)
	return err
}

// Whatever REST takes, a definition takes as a spec.
func TestDefinitionsRefuseNothingThatRESTTakes(t *testing.T) {
	files := built(t)
	for entity, k := range map[string]struct {
		file string
		rest func(body []byte) error
	}{
		"router":        {"virtualrouters", refused[api.Router]},
		"floatingip":    {"floatingips", refused[api.FloatingIP]},
		"loadbalancer":  {"loadbalancers", refused[api.LoadBalancer]},
		"securitygroup": {"securitygroups", refused[api.SecurityGroup]},
		"securitygrouprule": {"securitygrouprules", func(body []byte) error {
			return refused[api.SecurityGroup](fmt.Appendf(nil, `{"id":"g","name":"g","rules":[%s]}`, body))
		}},
	} {
		v := validate.NewSchemaValidator(specOf(t, files[k.file+".yaml"]), nil, "spec", strfmt.Default)
		recorded, err := filepath.Glob("../../../northbound/rest/testdata/fixtures/" + entity + "-*.json")
		if err != nil || len(recorded) == 0 {
			t.Fatalf("no bodies of a %s were recorded: %v", entity, err)
		}
		taken := 0
		for _, file := range recorded {
			content, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var body map[string]any
			if err := json.NewDecoder(bytes.NewReader(content)).Decode(&body); err != nil {
				continue // no JSON, or no object: kubectl doesn't send it
			}
			variants(body, func(change string) {
				content, err := json.Marshal(body)
				if err != nil {
					t.Fatal(err)
				}
				if k.rest(content) != nil {
					return
				}
				taken++
				if r := v.Validate(withoutNulls(body)); !r.IsValid() {
					t.Errorf("%s, %s: REST takes it, the definition says %v", filepath.Base(file), change, r.Errors)
				}
			})
		}
		if taken < 20 {
			t.Errorf("REST takes %d bodies of a %s only", taken, entity)
		}
	}
}

// variants calls f with the body as it is, and with each of its fields in turn left out or
// replaced by other values.
func variants(body map[string]any, f func(change string)) {
	f("as it is")
	var walk func(x any, path string)
	walk = func(x any, path string) {
		switch x := x.(type) {
		case map[string]any:
			for name, old := range maps.Clone(x) {
				delete(x, name)
				f("without " + path + name)
				for _, other := range []any{nil, "", "5", "true", "tcp", "fe:00:00:00:00:01", "::ffff:10.0.0.1", "2001:db8::1", "10.0.0.9/8",
					0, 5, -1, 70000, map[string]any{}, []any{}, []any{"10.0.0.1"}, []any{5}} {
					x[name] = other
					f(fmt.Sprintf("%s%s = %#v", path, name, other))
				}
				x[name] = old
				walk(old, path+name+".")
			}
		case []any:
			for _, v := range x {
				walk(v, path)
			}
		}
	}
	walk(body, "")
}

// withoutNulls copies a value without the fields that are null, as the API server does before it
// looks at the schema.
func withoutNulls(x any) any {
	switch x := x.(type) {
	case map[string]any:
		out := map[string]any{}
		for name, v := range x {
			if v != nil {
				out[name] = withoutNulls(v)
			}
		}
		return out
	case []any:
		out := make([]any, 0, len(x))
		for _, v := range x {
			out = append(out, withoutNulls(v))
		}
		return out
	}
	return x
}

// A misspelt field of a security group's rule would allow more than was meant: kvnet has to see
// it, and refuses it.
func TestDefinitionsKeepUnknownFields(t *testing.T) {
	for name, crd := range built(t) {
		s := specOf(t, crd)
		if list, ok := s.Properties["rules"]; ok {
			s = list.Items.Schema
		}
		if keep, _ := s.Extensions.GetBool("x-kubernetes-preserve-unknown-fields"); !keep {
			t.Errorf("%s drops unknown fields", strings.TrimSuffix(name, ".yaml"))
		}
	}
}
