package cli

import (
	"cmp"
	"fmt"
	"reflect"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/api/fields"
)

// taggedColumns returns the headings and the cells of those fields of a REST body that have the tag wide.
func taggedColumns(body any) (headings, cells []string) {
	switch o := body.(type) { // an absent flag shows the default that applies
	case api.Network:
		o.DHCP = cmp.Or(o.DHCP, new(true))
		o.DedicatedBridge = cmp.Or(o.DedicatedBridge, new(model.NetworkType(text(o.Type)).IsTunnel()))
		body = o
	case api.Router:
		o.RouteExternal, o.RouteExternal6 = cmp.Or(o.RouteExternal, new(false)), cmp.Or(o.RouteExternal6, new(false))
		body = o
	}
	v := reflect.ValueOf(body)
	for _, f := range fields.Of(v.Type()) {
		if f.Column != "" {
			headings, cells = append(headings, f.Column), append(cells, cellOf(v.Field(f.Index)))
		}
	}
	if r, ok := body.(api.Router); ok {
		headings, cells = append(headings, "PEERINGS"), append(cells, peeringsCell(r))
	}
	return headings, cells
}

// peeringsCell writes each peering as router=state.
func peeringsCell(r api.Router) string {
	var parts []string
	for _, p := range r.PeeringStatus {
		parts = append(parts, p.Router+"="+p.State)
	}
	return commas(parts)
}

// distributionCell writes the node that answers for a floating IP, as node or node(reason). d may be nil.
func distributionCell(d *api.Distribution) string {
	switch {
	case d == nil:
		return ""
	case d.Reason == "":
		return d.Node
	}
	return cmp.Or(d.Node, none) + "(" + d.Reason + ")"
}

// cellOf writes a field's value as one cell. An object is name=value for each field that is set.
func cellOf(v reflect.Value) string {
	var parts []string
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return ""
		}
		return cellOf(v.Elem())
	case reflect.Slice:
		for _, item := range v.Seq2() {
			parts = append(parts, cellOf(item))
		}
	case reflect.Struct:
		for _, f := range fields.Of(v.Type()) {
			if cell := cellOf(v.Field(f.Index)); cell != "" {
				parts = append(parts, f.Name+"="+cell)
			}
		}
	default:
		return fmt.Sprint(v)
	}
	return commas(parts)
}
