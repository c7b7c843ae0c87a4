package source

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"

	"kvnet/internal/spelling"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/api/fields"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/warning"
)

// This file names what kvnet does not read of its own annotations. No schema checks those.

// unknownAnnotations names the annotations of kvnet.io other than known and those that any object may have.
func unknownAnnotations(annotations map[string]string, known []string) (out warning.List) {
	known = append([]string{team.AllocatedAnnotation, warning.IgnoreAnnotation}, known...)
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		switch name, isKvnets := strings.CutPrefix(key, team.Group+"/"); {
		case !isKvnets && !hasMistypedPrefix(key, known) || slices.Contains(known, key) || len(out) > MaxReasons:
		case slices.Contains(team.ServiceAnnotations, key):
			out.Add(diagnosis.UnreadAnnotation, "annotation %s is not read: it belongs on a Service with loadBalancerClass %s", key, team.LoadBalancerClass)
		case name == AddressesAnnotation || name == SecurityGroupsAnnotation || name == NetworkAnnotation:
			out.Add(diagnosis.UnreadAnnotation, "annotation %s is not read: its name is %s, without a prefix", key, name)
		default:
			out.Add(diagnosis.UnreadAnnotation, "annotation %s is not read%s", model.Shown(key), spelling.Hint(key, slices.Values(known)))
		}
	}
	return out
}

// hasMistypedPrefix reports whether a key has the name of a known one, and nearly its prefix.
func hasMistypedPrefix(key string, known []string) bool {
	prefix, name, _ := strings.Cut(key, "/")
	return slices.Contains(known, team.Group+"/"+name) && spelling.Hint(prefix, slices.Values([]string{team.Group, "kvnet"})) != ""
}

// misplacedAnnotations names those that a VirtualMachine has and that count only on its template, and their singulars there.
func misplacedAnnotations(own, template map[string]string) (out warning.List) {
	for _, key := range []string{AddressesAnnotation, SecurityGroupsAnnotation} {
		if own[key] != "" && own[key] != template[key] {
			out.Add(diagnosis.UnreadAnnotation, "annotation %s is not read in the VirtualMachine's own metadata: move it to spec.template.metadata.annotations", key)
		}
		if singular := strings.TrimSuffix(key, "s"); template[singular] != "" && template[key] == "" {
			out.Add(diagnosis.UnreadAnnotation, "annotation %s is not read; did you mean %s?", singular, key)
		}
	}
	return out
}

// unreadOfNetwork is unreadJSON for NetworkAnnotation, whose keys must have the right case.
func unreadOfNetwork(name, text string) warning.List {
	w := jsonWalker{annotation: NetworkAnnotation, equal: func(a, b string) bool { return a == b }}
	w.check(text, reflect.TypeFor[api.Network](), SharedKey, GrantKey, GroupGrantKey)
	var written map[string]any
	_ = decodeJSON(text, &written) // networkOf reports that
	if id := written["networkId"]; filled(id) && id != name {
		w.warn("networkId is not read: the network has the name of the definition")
	}
	return w.found
}

// unreadJSON names what encoding/json drops when it decodes an annotation into a T. Its reader reports invalid JSON.
func unreadJSON[T any](annotation, text string) warning.List {
	w := jsonWalker{annotation: annotation, equal: strings.EqualFold}
	w.check(text, reflect.TypeFor[T]())
	return w.found
}

type jsonWalker struct {
	annotation string
	equal      func(a, b string) bool
	found      warning.List
}

func (w *jsonWalker) warn(format string, args ...any) {
	if len(w.found) <= MaxReasons {
		w.found.Add(diagnosis.UnreadAnnotation, "annotation %s: %s", w.annotation, fmt.Sprintf(format, args...))
	}
}

func (w *jsonWalker) check(text string, t reflect.Type, moreKeys ...string) {
	d := json.NewDecoder(strings.NewReader(text))
	var value json.RawMessage
	if d.Decode(&value) != nil {
		return
	}
	w.walk("", value, t, moreKeys...)
	if rest := strings.TrimSpace(text[d.InputOffset():]); rest != "" {
		w.warn("%q is not read, because the JSON ends before it", model.Shown(rest))
	}
}

// walk takes valid JSON.
func (w *jsonWalker) walk(path string, value json.RawMessage, t reflect.Type, moreKeys ...string) {
	switch {
	case t.Kind() == reflect.Pointer:
		w.walk(path, value, t.Elem())
	case t.Kind() == reflect.Struct && value[0] == '{':
		w.walkObject(path, value, t, moreKeys)
	case t.Kind() == reflect.Slice:
		var list []json.RawMessage
		_ = json.Unmarshal(value, &list) // what is no list has no elements
		for i, element := range list {
			w.walk(fmt.Sprintf("%s[%d]", path, i), element, t.Elem())
		}
	}
}

func (w *jsonWalker) walkObject(path string, value json.RawMessage, t reflect.Type, moreKeys []string) {
	own := fields.Of(t)
	known := slices.Clone(own)
	for _, key := range moreKeys {
		known = append(known, fields.Field{Name: key})
	}
	seen := map[int]bool{}
	for key, member := range members(value) {
		at := strings.TrimPrefix(path+"."+model.Shown(key), ".")
		i := slices.IndexFunc(known, func(f fields.Field) bool { return w.equal(f.Name, key) })
		switch {
		case len(w.found) > MaxReasons:
			return
		case i < 0:
			w.warn("%s is not read%s", at, fields.Hint(known, model.Shown(key)))
		case seen[i]:
			w.warn("%s is written twice, and only the last is read", at)
		case i < len(own):
			w.walk(at, member, t.Field(own[i].Index).Type)
		}
		seen[i] = true
	}
}

// members iterates over a JSON object as it is written, with its duplicates.
func members(object json.RawMessage) iter.Seq2[string, json.RawMessage] {
	return func(yield func(string, json.RawMessage) bool) {
		d := json.NewDecoder(bytes.NewReader(object))
		_, _ = d.Token() // the brace
		for d.More() {
			var value json.RawMessage
			key, err := d.Token()
			if err != nil || d.Decode(&value) != nil || !yield(fmt.Sprint(key), value) {
				return
			}
		}
	}
}
