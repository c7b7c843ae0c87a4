package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/internal/fields"
)

// networkAnnotation has the network of a NetworkAttachmentDefinition as JSON, with the fields of REST.
const networkAnnotation = "network-config"

// networkOf is the network that a NetworkAttachmentDefinition describes. One without the
// annotation is not about kvnet.
func networkOf(m *metav1.ObjectMeta, definition []byte) (wanted, error) {
	text, ok := m.Annotations[networkAnnotation]
	if !ok {
		return nil, nil
	}
	fault := func(err error) error { return fmt.Errorf("annotation %s: %w", networkAnnotation, err) }
	var written map[string]any
	if err := decodeJSON(text, &written); err != nil {
		return nil, fault(err)
	}
	body := map[string]any{"defaultRoute": false}
	for _, f := range fields.Of(reflect.TypeFor[api.Network]()) {
		if v := written[f.Name]; v != nil {
			body[f.Name] = v
		}
	}
	body["networkId"], body["name"] = m.Name, m.Name
	if t, ok := body["type"].(string); ok {
		body["type"] = strings.ToUpper(t)
	}
	if routes, ok := body["hostRoutes"].([]any); ok {
		body["hostRoutes"] = keep(routes, func(r any) bool {
			o, ok := r.(map[string]any)
			return !ok || filled(o["destination"]) && filled(o["nexthop"])
		})
	}
	if servers, ok := body["dnses"].([]any); ok {
		body["dnses"] = keep(servers, filled)
	}
	raw, err := json.Marshal(body)
	if err != nil {
		return nil, fault(err)
	}
	n, err := api.Decode[api.Network](raw)
	if err != nil {
		return nil, fault(err)
	}
	// kvnet's plugin attaches to br-int. An unreadable spec.config is reported apart.
	if plugin, _ := readPlugin(definition); plugin.Type == pluginKvnet && n.DedicatedBridge == nil && model.NetworkType(*n.Type).IsTunnel() {
		n.DedicatedBridge = new(false)
	}
	terms, err := readTerms(written)
	if err != nil {
		return nil, fault(err)
	}
	return grantingNetwork{n, terms}, nil
}

// grantingNetwork is a network with the terms on which other namespaces may use it.
type grantingNetwork struct {
	*api.Network
	terms terms
}

// forKvnet reports whether a definition is meant for a network of kvnet's.
func (o *object) forKvnet() bool {
	return o.wanted != nil || o.err != nil || o.plugin.usesKvnetBridge()
}

// copies reports whether a definition describes the same network as another one, or none of its own.
func (o *object) copies(original *object) bool {
	if o.wanted == nil {
		return o.err == nil
	}
	if original.wanted == nil {
		return false
	}
	a, b := o.wanted.Apply(nil).(*model.Network), original.wanted.Apply(nil).(*model.Network)
	return sameSegment(a, b) && a.Prefix() == b.Prefix()
}

// decodeJSON reads the JSON text of an annotation. Numbers stay as they are written.
func decodeJSON(text string, v any) error {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	err := d.Decode(v)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Type.Kind() == reflect.Slice {
		err = fmt.Errorf("found %s instead of a list in [brackets]", wrong.Value)
	}
	if err != nil {
		return fmt.Errorf("not the JSON that is expected: %w", err)
	}
	return nil
}

// filled reports whether a value is there and not the empty text, which ONOS passes over.
func filled(v any) bool { return v != nil && v != "" }

func keep(list []any, ok func(any) bool) []any {
	out := []any{}
	for _, x := range list {
		if ok(x) {
			out = append(out, x)
		}
	}
	return out
}
