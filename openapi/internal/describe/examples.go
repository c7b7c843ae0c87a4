package describe

import (
	_ "embed" // examples.json
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/go-openapi/spec"
)

// exampleKey is the extension from which the page prefills a parameter or a body.
const exampleKey = "x-example"

// exampleBodies has the request body of each operation, by its id. Annotations cannot hold
// them, because swag would sort the fields.
//
//go:embed examples.json
var exampleBodies []byte

// repeat is an operation of ONOS that kvnet's document has too, under another id.
type repeat struct {
	id, summary string
	// postponed says that only the repeat is prefilled, because the examples in between need the object.
	postponed bool
}

// repeats are by the id of the original. Swagger 2.0 allows an operation one example, and the
// examples need two networks, and must delete nothing before the page ends. Objects are listed where they are created.
var repeats = map[string]repeat{
	"createNetwork":      {id: "createExternalNetwork", summary: "Create an external network"},
	"listRouters":        {id: "listExampleRouters", summary: "List routers"},
	"listSecurityGroups": {id: "listExampleSecurityGroups", summary: "List security groups"},
	"listLoadBalancers":  {id: "listExampleLoadBalancers", summary: "List load balancers"},
	"listFloatingIPs":    {id: "listExampleFloatingIPs", summary: "List floating IPs"},
	"deleteNetwork":      {id: "deleteExampleNetwork", summary: "Delete a network", postponed: true},
	"deleteNode":         {id: "deleteExampleNode", summary: "Delete a node", postponed: true},
	"deleteAPIConfig":    {id: "deleteExampleAPIConfig", summary: "Delete the Kubernetes API configuration", postponed: true},
}

// of returns the repeat of an operation. A postponed one takes the original's examples.
func (r repeat) of(original *spec.Operation) *spec.Operation {
	op := *original
	op.ID = r.id
	op.Summary = r.summary
	op.Description = "This is ONOS's operation, repeated here for the examples. " + original.Description
	op.Extensions = spec.Extensions{"x-repeats": original.ID}
	op.Parameters = slices.Clone(original.Parameters)
	for i := range original.Parameters {
		p := &original.Parameters[i]
		p.Extensions = maps.Clone(p.Extensions)
		if example, ok := p.Extensions[exampleKey]; ok && r.postponed {
			delete(p.Extensions, exampleKey)
			p.Description += fmt.Sprintf(". Not prefilled, because later examples need `%s`", example)
		}
	}
	return &op
}

// typeExamples gives the examples of integers their type. swag reads every extension as a string.
func typeExamples(op *spec.Operation) {
	for _, p := range op.Parameters {
		if text, ok := p.Extensions.GetString(exampleKey); ok && p.Type == "integer" {
			p.Extensions[exampleKey] = json.Number(text)
		}
	}
}

// addExamples gives each request body its example.
func addExamples(docs map[string]*spec.Swagger) error {
	var unused map[string]json.RawMessage
	if err := json.Unmarshal(exampleBodies, &unused); err != nil {
		return fmt.Errorf("read examples.json: %w", err)
	}
	for _, doc := range docs {
		for _, item := range doc.Paths.Paths {
			for _, op := range operations(&item) {
				i := slices.IndexFunc(op.Parameters, func(p spec.Parameter) bool { return p.In == "body" })
				if i < 0 {
					continue
				}
				if unused[op.ID] == nil {
					return fmt.Errorf("the body of %s needs an example in openapi/internal/describe/examples.json", op.ID)
				}
				op.Parameters[i].AddExtension(exampleKey, unused[op.ID])
				delete(unused, op.ID)
			}
		}
	}
	if len(unused) > 0 {
		return fmt.Errorf("examples.json has %v, which are not operations with a body", slices.Sorted(maps.Keys(unused)))
	}
	return nil
}
