package rest

import (
	"bytes"
	"encoding/json"
	"reflect"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/api/fields"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/rest/internal/view"
)

// rawObject has the fields of a request that decoding drops, as well as the others.
type rawObject map[string]json.RawMessage

func rawBodyOf(c *gin.Context) (body rawObject) {
	text := bytes.TrimPrefix(bodyOf(c), []byte("\ufeff"))
	_ = json.NewDecoder(bytes.NewReader(text)).Decode(&body) // api.Read has accepted it
	return body
}

// warnOfReadOnly warns of the read-only fields that a write has tried to change.
func warnOfReadOnly(c *gin.Context, w diagnosis.Write) {
	switch w.New.(type) {
	case *model.Port:
		warnAll(c, readOnlyWarnings[api.Port](rawBodyOf(c), w.Before, w.Old))
	case *model.Router:
		warnAll(c, readOnlyWarnings[api.Router](rawBodyOf(c), w.Before, w.Old))
	}
}

// warnOfReadOnlyInNodes is warnOfReadOnly for the nodes of a request, in their order.
func warnOfReadOnlyInNodes(c *gin.Context, before state.Snapshot, written []*model.Node) {
	var nodes []rawObject
	_ = json.Unmarshal(rawBodyOf(c)["nodes"], &nodes) // api.Read has accepted it
	var found lint.Findings
	for i, node := range nodes[:min(len(nodes), len(written))] { // two parsers have read the body
		for _, text := range readOnlyWarnings[api.Node](node, before, before.Get(model.KindNode, written[i].Hostname)) {
			found.Add("nodes[%d].%s", i, text)
		}
	}
	warnOf(c, found.Bounded())
}

// readOnlyWarnings compares with the stored object, which may be nil, so that a client can write back what it has read.
func readOnlyWarnings[T api.Port | api.Router | api.Node](body rawObject, db state.Snapshot, stored model.Object) (warnings []string) {
	for _, f := range fields.Of(reflect.TypeFor[T]()) {
		raw := body[f.Name]
		if !f.ReadOnly || raw == nil || string(raw) == "null" {
			continue
		}
		shown, exists := view.Object(db, stored).(*T)
		if !exists {
			shown = new(T)
		}
		read := func(v reflect.Value) error { return json.Unmarshal(raw, v.Addr().Interface()) }
		if w := f.IgnoredWarning(reflect.ValueOf(shown).Elem(), read); w != "" {
			warnings = append(warnings, w)
		}
	}
	return warnings
}
