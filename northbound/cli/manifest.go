package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"gopkg.in/yaml.v3"
)

// Manifest holds the objects of some files. What others refer to comes first.
type Manifest struct{ objects []object }

// ReadManifest reads files, of which "-" is stdin. See Manifest.Read for kind.
func ReadManifest(files []string, stdin io.Reader, kind *Kind) (m Manifest, err error) {
	for _, file := range files {
		var content []byte
		if file == "-" {
			content, err = io.ReadAll(stdin)
		} else {
			content, err = os.ReadFile(file)
		}
		if err == nil {
			err = m.Read(bytes.NewReader(content), kind)
		}
		if err != nil {
			return m, fmt.Errorf("read %s: %w; nothing was changed", file, err)
		}
	}
	return m, nil
}

// Read adds the objects in documents of YAML or JSON. A document is an object as REST takes it, a list
// of such, or lists by kind. kind is that of objects that name none; nil: their fields tell it.
func (m *Manifest) Read(r io.Reader, kind *Kind) error {
	before := len(m.objects)
	for d := yaml.NewDecoder(r); ; {
		var tree yaml.Node
		if err := d.Decode(&tree); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		keepTexts(&tree)
		var document any
		if err := tree.Decode(&document); err != nil {
			return err
		}
		if err := m.add(document, kind); err != nil {
			return fmt.Errorf("document at line %d: %w", tree.Content[0].Line, err)
		}
	}
	if len(m.objects) == before {
		return errors.New("it has no objects")
	}
	slices.SortStableFunc(m.objects, func(a, b object) int { return cmp.Compare(slices.Index(Kinds, a.kind), slices.Index(Kinds, b.kind)) })
	return nil
}

// keepTexts keeps YAML from reading a name such as 0123, 1.10 or 2026-01-01 as something else.
func keepTexts(n *yaml.Node) {
	if n.Tag == "!!timestamp" || n.Tag == "!!float" || n.Tag == "!!int" && !json.Valid([]byte(n.Value)) {
		n.Tag = "!!str"
	}
	for _, child := range n.Content {
		keepTexts(child)
	}
}

func (m *Manifest) add(v any, kind *Kind) error {
	switch v := v.(type) {
	case nil:
	case []any:
		for i, item := range v {
			if err := m.add(item, kind); err != nil {
				return fmt.Errorf("item %d: %w", i+1, err)
			}
		}
	case map[string]any:
		if !holdsLists(v) {
			return m.addObject(v, kind)
		}
		for _, name := range slices.Sorted(maps.Keys(v)) {
			k, err := KindNamed(name)
			if err != nil {
				return err
			}
			if err := m.add(v[name], k); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	default:
		return errors.New("it is neither an object nor a list")
	}
	return nil
}

func holdsLists(fields map[string]any) bool {
	for _, v := range fields {
		if _, ok := v.([]any); !ok && v != nil {
			return false
		}
	}
	return len(fields) > 0
}

func (m *Manifest) addObject(fields map[string]any, kind *Kind) (err error) {
	if fields["apiVersion"] != nil {
		return errors.New("it is an object of Kubernetes: apply it with kubectl")
	}
	if name, ok := fields["kind"].(string); ok {
		if kind, err = KindNamed(name); err != nil {
			return err
		}
		delete(fields, "kind")
	}
	for _, k := range slices.Backward(Kinds) {
		if kind == nil && k.Writable() && k.store.recognizes(fields) {
			kind = k
		}
	}
	switch {
	case kind == nil:
		return errors.New(`its fields don't tell its kind; add one, such as "kind: router"`)
	case !kind.Writable():
		return fmt.Errorf("%s can't be written", kind.Plural)
	}
	o, err := kind.store.read(fields)
	if err != nil {
		return fmt.Errorf("%s: %w", kind.Singular, err)
	}
	if slices.ContainsFunc(m.objects, func(x object) bool { return x.kind == kind && x.key == o.key }) {
		return fmt.Errorf("%s %q is there twice", kind.Singular, o.key)
	}
	o.kind = kind
	m.objects = append(m.objects, o)
	return nil
}
