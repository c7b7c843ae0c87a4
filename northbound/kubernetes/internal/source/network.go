package source

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/api/fields"
)

// NetworkAnnotation has the network of a NetworkAttachmentDefinition as JSON, with the fields of REST.
const NetworkAnnotation = "network-config"

// networkOf is the network that a NetworkAttachmentDefinition describes. One without the
// annotation is not about kvnet.
func networkOf(m *metav1.ObjectMeta, definition []byte) (Wanted, error) {
	text, ok := m.Annotations[NetworkAnnotation]
	if !ok {
		return nil, nil
	}
	fault := func(err error) error { return fmt.Errorf("annotation %s: %w", NetworkAnnotation, err) }
	var written map[string]any
	if err := decodeJSON(text, &written); err != nil {
		return nil, fault(err)
	}
	if written["plain"] == true { // It would get around --plain-networks, and other namespaces may use such a definition.
		return nil, fault(errors.New("plain is not supported here: create a Network of kvnet.io"))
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
	if plugin, _ := readPlugin(definition); plugin.Type == PluginKvnet && n.DedicatedBridge == nil && model.NetworkType(*n.Type).IsTunnel() {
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
	terms Terms
}

// ForKvnet reports whether a definition is meant for a network of kvnet's.
func (o *Object) ForKvnet() bool {
	return o.Wanted != nil || o.Err != nil || o.Plugin.usesKvnetBridge()
}

// Copies reports whether a definition describes the same network as another one, or none of its own.
func (o *Object) Copies(original *Object) bool {
	if o.Wanted == nil {
		return o.Err == nil
	}
	if original.Wanted == nil {
		return false
	}
	a, b := o.Wanted.Apply(nil).(*model.Network), original.Wanted.Apply(nil).(*model.Network)
	return SameSegment(a, b) && a.Prefix() == b.Prefix()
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

// SameSegment reports whether two networks use one tunnel key or VLAN.
func SameSegment(a, b *model.Network) bool {
	return a.Type == b.Type && a.SegmentID == b.SegmentID && a.PhysicalNetwork == b.PhysicalNetwork
}

// GeneratedLabel marks the NetworkAttachmentDefinitions that kvnet creates. It grants nothing: the name of
// a definition alone decides the network.
const GeneratedLabel = "kvnet.io/managed"

// IsGenerated reports whether a definition has GeneratedLabel.
func IsGenerated(definition *Object) bool { return definition.Labels[GeneratedLabel] == "true" }
