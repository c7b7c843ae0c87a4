// Package jsonpath evaluates kubectl's JSONPath templates.
package jsonpath

import (
	"fmt"
	"io"
	"strings"

	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/util/jsonpath"

	"kvnet/internal/quote"
)

// Template is a valid template.
type Template struct{ text string }

// Parse checks a template. A single path such as .name needs no braces.
func Parse(text string) (Template, error) {
	if !strings.Contains(text, "{") && (strings.HasPrefix(text, ".") || strings.HasPrefix(text, "$")) {
		text = "{" + text + "}"
	}
	if !strings.Contains(text, "{") {
		return Template{}, fmt.Errorf("%q is not a template such as {.name}", text)
	}
	return Template{text}, jsonpath.New("").Parse(text)
}

// Execute prints what the template selects of the JSON form of v. A missing field gives nothing.
// Control characters are escaped in values, and kept in the template's own text.
func (t Template) Execute(w io.Writer, v any) error {
	encoded, err := json.Marshal(v)
	if err != nil {
		return err
	}
	var data any
	if err := json.Unmarshal(encoded, &data); err != nil {
		return err
	}
	path := jsonpath.New("").AllowMissingKeys(true) // an execution with range uses it up
	if err := path.Parse(t.text); err != nil {
		return err
	}
	return path.Execute(w, escape(data))
}

// escape escapes the control characters in the texts of decoded JSON.
func escape(v any) any {
	switch v := v.(type) {
	case string:
		return quote.Message(v)
	case []any:
		for i := range v {
			v[i] = escape(v[i])
		}
	case map[string]any:
		out := make(map[string]any, len(v))
		for name, value := range v {
			out[quote.Message(name)] = escape(value)
		}
		return out
	}
	return v
}
