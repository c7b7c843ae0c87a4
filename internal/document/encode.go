package document

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"kvnet/internal/quote"
)

// EncodeJSON returns v as indented JSON in which all control characters are escaped.
func EncodeJSON(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, err
	}
	return escapeRemaining(b.Bytes()), nil
}

// escapeRemaining escapes the control characters that an encoder has left in double-quoted texts.
func escapeRemaining(encoded []byte) []byte {
	unescaped := func(r rune) bool { return r > '~' && quote.IsControl(r) }
	if !bytes.ContainsFunc(encoded, unescaped) {
		return encoded
	}
	var out bytes.Buffer
	for _, r := range string(encoded) {
		if unescaped(r) {
			fmt.Fprintf(&out, `\u%04x`, r)
		} else {
			out.WriteRune(r)
		}
	}
	return out.Bytes()
}

// EncodeYAML returns the JSON form of v as YAML. Parsers of YAML 1.1 and 1.2 read the same values from it.
func EncodeYAML(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	tree, err := yamlTree(d)
	if err != nil {
		return nil, err
	}
	// A long text stays on one line, where grep and diff find it whole.
	out, err := yaml.Dump(tree, yaml.WithV3Defaults(), yaml.WithIndent(2), yaml.WithLineWidth(-1))
	if err != nil {
		return nil, err
	}
	return escapeRemaining(out), nil
}

// retyped matches the plain scalars that YAML 1.1 does not read as text: booleans, null, special keys,
// numbers in bases 2 to 60, and dates.
var retyped = regexp.MustCompile(`(?i)^(y|yes|n|no|true|false|on|off|null|~|=|<<|` +
	`[-+]?(0[box][\da-f_]+|[\d_]*\.?[\d_]*(e[-+]?\d+)?|[\d_]+(:\d{1,2})+(\.[\d_]*)?|\.inf|\.nan)|\d{4}-\d\d?-\d\d?([t ].*)?)$`)

// yamlTree converts the next JSON value, and keeps the order of its fields.
func yamlTree(d *json.Decoder) (*yaml.Node, error) {
	t, err := d.Token()
	if err != nil {
		return nil, err
	}
	n := &yaml.Node{Kind: yaml.ScalarNode}
	switch t := t.(type) {
	case nil:
		n.Value = "null"
	case string:
		n.Tag, n.Value = "!!str", t
		if retyped.MatchString(t) || strings.ContainsFunc(t, func(r rune) bool { return !strconv.IsPrint(r) }) {
			n.Style = yaml.DoubleQuotedStyle
		}
	case json.Delim:
		if n.Kind = yaml.SequenceNode; t == '{' {
			n.Kind = yaml.MappingNode
		}
		for d.More() {
			child, err := yamlTree(d)
			if err != nil {
				return nil, err
			}
			n.Content = append(n.Content, child)
		}
		_, err = d.Token()
	default:
		n.Value = fmt.Sprint(t)
	}
	return n, err
}
