package compat

import (
	"fmt"
	"net/http"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/go-openapi/spec"
	"sigs.k8s.io/yaml"

	"kvnet/integration/server"
)

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// routes returns the routes, parameters and JSON fields in the OpenAPI descriptions that
// srv serves. The tests of northbound/rest keep those equal to its route table.
func routes(t *testing.T, srv *server.Server) surface {
	s := surface{}
	for _, api := range []string{"onos/kubevirtnetworking", "onos/kubevirtnode", "kvnet/v1"} {
		var doc struct {
			BasePath    string
			Paths       map[string]map[string]*spec.Operation
			Definitions spec.Definitions
		}
		check(t, srv.Read(bounded(t), "/onos/v1/docs/apis/"+api+"/swagger.json", &doc))
		for pattern, methods := range doc.Paths {
			pattern = pathParameter.ReplaceAllString(path.Join(doc.BasePath, pattern), "{}")
			for method, op := range methods {
				s.addOperation("route "+pattern+" "+strings.ToUpper(method), op, doc.Definitions)
			}
		}
	}
	return s
}

func (s surface) addOperation(route string, op *spec.Operation, defs spec.Definitions) {
	s.add(route)
	for _, p := range op.Parameters {
		if p.In == "body" {
			s.addSchema(route+" request", p.Schema, defs)
		} else if p.In != "path" {
			s.add(route, p.In, p.Name)
		}
	}
	for status, response := range op.Responses.StatusCodeResponses {
		name := route + " " + strconv.Itoa(status)
		if status >= http.StatusBadRequest {
			name = "route * error"
		}
		s.addSchema(name, response.Schema, defs)
	}
}

// addSchema adds the fields of a schema by their paths, with types and enum values. The names
// of definitions do not appear: they are not on the wire. parents ends recursive schemas.
func (s surface) addSchema(name string, schema *spec.Schema, defs spec.Definitions, parents ...string) {
	if schema == nil {
		return
	}
	if ref := schema.Ref.String(); ref != "" && !slices.Contains(parents, ref) {
		s.addSchema(name, new(defs[path.Base(ref)]), defs, append(slices.Clone(parents), ref)...)
	}
	for _, part := range schema.AllOf {
		s.addSchema(name, &part, defs, parents...)
	}
	if schema.Ref.String() == "" && (len(schema.AllOf) == 0 || len(schema.Type) > 0) {
		s.add(append([]string{name}, schema.Type...)...)
	}
	for _, value := range schema.Enum {
		s.add(name, "=", fmt.Sprintf("%#v", value))
	}
	for field, property := range schema.Properties {
		s.addSchema(name+"."+field, &property, defs, parents...)
	}
	if schema.Items != nil {
		s.addSchema(name+"[]", schema.Items.Schema, defs, parents...)
	}
	if schema.AdditionalProperties != nil {
		s.addSchema(name+".*", schema.AdditionalProperties.Schema, defs, parents...)
	}
}

// crdFields returns the names and fields of the custom resources in the source tree at root.
func crdFields(t *testing.T, root string) surface {
	files, err := filepath.Glob(filepath.Join(root, "deploy/crds/*.yaml"))
	check(t, err)
	s := surface{}
	for _, file := range files {
		var crd struct {
			Spec struct {
				Group, Scope string
				Names        struct {
					Kind, Plural, Singular string
					ShortNames             []string
				}
				Versions []struct {
					Name   string
					Served bool
					Schema struct{ OpenAPIV3Schema *spec.Schema }
				}
			}
		}
		check(t, yaml.Unmarshal(readFile(t, file), &crd))
		names := crd.Spec.Names
		for _, v := range crd.Spec.Versions {
			if !v.Served {
				continue
			}
			kind := "crd " + path.Join(crd.Spec.Group, v.Name, names.Kind)
			s.add(kind, "scope", crd.Spec.Scope)
			for _, name := range append(names.ShortNames, names.Plural, names.Singular) {
				s.add(kind, "name", name)
			}
			s.addSchema(kind, v.Schema.OpenAPIV3Schema, nil)
		}
	}
	return s
}
