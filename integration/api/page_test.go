package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"testing"

	"kvnet/integration/server"
	"kvnet/openapi"
)

// operation is one that Swagger UI shows.
type operation struct {
	ID         string `json:"operationId"`
	Tags       []string
	Parameters []parameter

	method, path string
	// group is the position of its group on the page.
	group int
}

type parameter struct {
	Name, In, Description string
	Required              bool
	Default               json.RawMessage
	Example               json.RawMessage `json:"x-example"`
}

// pageOperations returns the operations that srv describes, in the order of openapi/page/page.js.
// The browser test goes by the page itself.
func pageOperations(t *testing.T, srv *server.Server) []operation {
	t.Helper()
	methods := []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete}
	var all []operation
	for _, d := range openapi.Descriptions() {
		var doc struct {
			BasePath string
			Tags     []struct{ Name string }
			Paths    map[string]map[string]operation
		}
		if err := srv.Read(t.Context(), "/onos/v1/docs/apis/"+d.Key+"/swagger.json", &doc); err != nil {
			t.Fatal(err)
		}
		var ops []operation
		for pattern, item := range doc.Paths {
			for method, op := range item {
				op.method = strings.ToUpper(method)
				op.path = path.Join(doc.BasePath, pattern)
				op.group = slices.Index(doc.Tags, struct{ Name string }{op.Tags[0]})
				if doc.BasePath == "/" && op.method == http.MethodDelete {
					op.group = 2*len(doc.Tags) - op.group // last, and in reverse
				}
				ops = append(ops, op)
			}
		}
		slices.SortFunc(ops, func(a, b operation) int {
			return cmp.Or(a.group-b.group, strings.Compare(a.path, b.path), slices.Index(methods, a.method)-slices.Index(methods, b.method))
		})
		all = append(all, ops...)
	}
	return all
}

// prefilled returns the value that the page shows for a parameter other than the body.
func (p parameter) prefilled() string {
	value := p.Example
	if value == nil {
		value = p.Default
	}
	return strings.Trim(string(value), `"`)
}

// blank returns a required parameter that the user has to fill in, or nil.
func (op operation) blank() *parameter {
	for _, p := range op.Parameters {
		if p.In != "body" && p.Required && p.prefilled() == "" {
			return &p
		}
	}
	return nil
}

// request returns the path with its query, and the body, that "Try it out" sends.
func (op operation) request() (target string, body json.RawMessage) {
	target = op.path
	query := url.Values{}
	for _, p := range op.Parameters {
		switch {
		case p.In == "body":
			body = p.Example
		case p.In == "path":
			target = strings.Replace(target, fmt.Sprintf("{%s}", p.Name), url.PathEscape(p.prefilled()), 1)
		case p.In == "query" && p.prefilled() != "":
			query.Set(p.Name, p.prefilled())
		}
	}
	return strings.TrimSuffix(target+"?"+query.Encode(), "?"), body
}
