package describe

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"slices"

	"github.com/go-openapi/spec"
	"github.com/swaggo/swag"
)

// Build makes the descriptions from the annotations of the package in the first
// directory. The others have types that these name. The descriptions are returned by the
// name of their file.
func Build(directories ...string) (map[string][]byte, error) {
	p := swag.New(swag.SetDebugger(log.New(io.Discard, "", 0)), swag.SetStrict(true))
	// Calls that share a handler are annotated by comments of their own.
	p.ParseFuncBody = true
	if err := p.ParseAPIMultiSearchDir(directories, "doc.go", 1); err != nil {
		return nil, fmt.Errorf("read the annotations in %s: %w", directories[0], err)
	}
	read := p.GetSwagger()

	added := map[*spec.Operation]bool{}
	for path, item := range read.Paths.Paths {
		for method, op := range operations(&item) {
			if err := complete(method, op); err != nil {
				return nil, fmt.Errorf("%s %s: %w", method, path, err)
			}
			typeExamples(op)
			added[op] = take(op, "x-added")
		}
	}
	combined, err := buildAllRoutes(read.Paths.Paths, read.Definitions)
	if err != nil {
		return nil, fmt.Errorf("write %s: %w", allRoutes.file, err)
	}

	built := map[string]*spec.Swagger{}
	for _, d := range documents {
		built[d.file] = d.empty()
	}
	add := func(method, path string, added bool, op *spec.Operation) {
		d, under := documentOf(path, added)
		target := built[d.file].Paths.Paths
		into := target[under]
		*slot(&into, method) = op
		target[under] = into
	}
	for path, item := range read.Paths.Paths {
		for method, op := range operations(&item) {
			add(method, path, added[op], op)
			if r, ok := repeats[op.ID]; ok {
				add(method, path, true, r.of(op))
			}
		}
	}
	if err := addExamples(built); err != nil {
		return nil, err
	}
	files := map[string][]byte{allRoutes.file: combined}
	for name, doc := range built {
		if files[name], err = write(doc, read.Definitions); err != nil {
			return nil, fmt.Errorf("write %s: %w", name, err)
		}
	}
	return files, nil
}

// slot is where an item keeps the operation of a method.
func slot(item *spec.PathItem, method string) **spec.Operation {
	switch method {
	case http.MethodGet:
		return &item.Get
	case http.MethodPost:
		return &item.Post
	case http.MethodPut:
		return &item.Put
	case http.MethodDelete:
		return &item.Delete
	}
	panic("describe: no calls have the method " + method)
}

// methods are those that calls have.
var methods = []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete}

// operations are those of an item, by method.
func operations(item *spec.PathItem) map[string]*spec.Operation {
	out := map[string]*spec.Operation{}
	for _, m := range methods {
		if op := *slot(item, m); op != nil {
			out[m] = op
		}
	}
	return out
}

// take reports whether an operation has an extension of ours, and removes it.
func take(op *spec.Operation, name string) bool {
	_, ok := op.Extensions[name]
	delete(op.Extensions, name)
	return ok
}

// write adds the models and tags that a document uses, and encodes it.
func write(doc *spec.Swagger, models spec.Definitions) ([]byte, error) {
	if err := addModels(doc, models); err != nil {
		return nil, err
	}
	for _, t := range tags {
		if usesTag(doc, t.Name) {
			doc.Tags = append(doc.Tags, t)
		}
	}
	content, err := json.Marshal(doc)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	if err := json.Indent(&out, content, "", "  "); err != nil {
		return nil, err
	}
	out.WriteByte('\n')
	return out.Bytes(), nil
}

func usesTag(doc *spec.Swagger, name string) bool {
	for _, item := range doc.Paths.Paths {
		for _, op := range operations(&item) {
			if slices.Contains(op.Tags, name) {
				return true
			}
		}
	}
	return false
}
