package describe

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi2"
	"github.com/getkin/kin-openapi/openapi2conv"
	"github.com/getkin/kin-openapi/openapi3"
	"github.com/go-openapi/spec"
)

// allRoutes is the OpenAPI 3 document, for client generators.
var allRoutes = document{
	file: "openapi.json", title: "kvnet API",
	description: "All routes of kvnet. Reading needs the role viewer. POST, PUT, DELETE and the GETs with side effects need the role admin. " +
		"Each path also supports OPTIONS, and HEAD if it supports GET.",
}

const pcapType = "application/vnd.tcpdump.pcap"

const (
	unlessAllocated = "Required unless the request has allocate=true."
	unlessPlain     = "Required unless the network is plain."
)

// conditionalFields are required by their tags, although some requests may leave them out.
var conditionalFields = []struct{ schema, field, condition string }{
	{"KubevirtNetwork", "cidr", unlessPlain},
	{"KubevirtNetwork", "gatewayIp", unlessPlain},
	{"KubevirtNetwork", "ipPool", unlessPlain},
	{"KubevirtNetwork", "defaultRoute", unlessPlain},
	{"KubevirtRouter", "mac", unlessAllocated},
	{"KubevirtRouterExternal", "ip", unlessAllocated},
	{"KubevirtFloatingIp", "floatingIp", unlessAllocated},
	{"KubevirtLoadBalancer", "vip", unlessAllocated},
}

// toOpenAPI3 converts a Swagger 2.0 document that has all routes.
func toOpenAPI3(swagger []byte) ([]byte, error) {
	var source openapi2.T
	if err := json.Unmarshal(swagger, &source); err != nil {
		return nil, err
	}
	doc, err := openapi2conv.ToV3(&source)
	if err != nil {
		return nil, err
	}
	for _, f := range conditionalFields {
		schema := doc.Components.Schemas[f.schema]
		if schema == nil || !slices.Contains(schema.Value.Required, f.field) {
			return nil, fmt.Errorf("%s does not require %s: remove it from conditionalFields", f.schema, f.field)
		}
		schema.Value.Required = slices.DeleteFunc(schema.Value.Required, func(name string) bool { return name == f.field })
		schema.Value.Properties[f.field].Value.Description += " " + f.condition
	}
	var examples map[string]any
	if err := json.Unmarshal(exampleBodies, &examples); err != nil {
		return nil, fmt.Errorf("read examples.json: %w", err)
	}
	for _, item := range doc.Paths.Map() {
		for _, op := range item.Operations() {
			addOpenAPI3Examples(op, examples)
			separateMediaTypes(op)
		}
	}
	if err := doc.Validate(context.Background()); err != nil {
		return nil, err
	}
	content, err := json.MarshalIndent(doc, "", "  ")
	return append(content, '\n'), err
}

// addOpenAPI3Examples sets the example fields, which Swagger 2.0 lacks, from the extension of each parameter and from examples.json.
func addOpenAPI3Examples(op *openapi3.Operation, examples map[string]any) {
	for _, p := range op.Parameters {
		p.Value.Example = p.Value.Extensions[exampleKey]
		delete(p.Value.Extensions, exampleKey)
	}
	if op.RequestBody != nil {
		op.RequestBody.Value.Content[jsonType].Example = examples[op.OperationID]
	}
}

// separateMediaTypes gives JSON to the errors of an operation, and its other media types to its success.
// Swagger 2.0 has one list for all responses, so a generated client would parse a backup as JSON.
func separateMediaTypes(op *openapi3.Operation) {
	for status, response := range op.Responses.Map() {
		isError := strings.HasPrefix(status, "4") || strings.HasPrefix(status, "5")
		if content := response.Value.Content; len(content) > 1 {
			maps.DeleteFunc(content, func(mediaType string, _ *openapi3.MediaType) bool { return (mediaType == jsonType) != isError })
		}
		if response.Value.Content[pcapType] != nil { // the annotation's schema is that of the other format
			response.Value.Content[pcapType] = openapi3.NewMediaType().WithSchema(openapi3.NewStringSchema().WithFormat("binary"))
		}
	}
}

// buildAllRoutes writes the OpenAPI 3 document of completed operations. It does not change them.
func buildAllRoutes(paths map[string]spec.PathItem, models spec.Definitions) ([]byte, error) {
	doc := allRoutes.empty()
	doc.Paths.Paths = paths
	swagger, err := write(doc, models)
	if err != nil {
		return nil, err
	}
	return toOpenAPI3(swagger)
}
