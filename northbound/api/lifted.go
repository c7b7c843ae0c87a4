package api

import (
	"fmt"
	"reflect"
	"strings"

	"kvnet/model"
	"kvnet/northbound/api/fields"
)

// LiftedRestrictions warns of each field with the tag restricts that a stored object had and its next version lacks.
// A client that does not know a field drops it with every write, and nothing else would show that.
func LiftedRestrictions(stored, next model.Object) []string {
	before := restricting(stored)
	if before == nil {
		return nil
	}
	return append(lifted("", reflect.ValueOf(before), reflect.ValueOf(restricting(next))), droppedFromNetwork(stored, next)...)
}

// droppedFromNetwork warns of the fields without which kvnet does more on a physical network than it did.
func droppedFromNetwork(stored, next model.Object) (out []string) {
	before, isNetwork := stored.(*model.Network)
	if !isNetwork {
		return nil
	}
	now := next.(*model.Network)
	if !before.ServesDHCP() && now.DHCP == nil {
		out = append(out, "dhcp was false and is now removed, so kvnet answers DHCP requests instead of the network's own server: "+repeatIt)
	}
	if before.PhysicalNetwork != "" && now.PhysicalNetwork == "" && !before.Type.IsTunnel() && !now.Type.IsTunnel() {
		out = append(out, fmt.Sprintf("physicalNetwork was %s and is now removed, so each node chooses the uplink itself: %s", model.Shown(before.PhysicalNetwork), repeatIt))
	}
	return out
}

const repeatIt = "a write replaces the whole object, so repeat the field to keep it"

// restricting returns the JSON type of an object, or nil if only the items of its lists restrict: those have no identity
// that lasts from one write to the next.
func restricting(o model.Object) any {
	switch x := o.(type) {
	case *model.Network:
		return NetworkOf(x)
	case *model.Port:
		return PortOf(x)
	case *model.Router:
		return &Router{Bandwidth: bandwidthOf(x.Bandwidth)}
	case *model.LoadBalancer:
		return LoadBalancerOf(x)
	}
	return nil
}

// lifted compares two pointers to one struct type.
func lifted(path string, before, now reflect.Value) (out []string) {
	if before.IsNil() {
		return nil
	}
	if now.IsNil() {
		now = reflect.New(before.Type().Elem())
	}
	for field, had := range before.Elem().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		has := now.Elem().FieldByIndex(field.Index)
		switch {
		case field.Tag.Get("restricts") == "true":
			if has.IsZero() && !had.IsZero() && !reflect.Indirect(had).IsZero() {
				out = append(out, fmt.Sprintf("%s was %s and is now removed, which lifts that restriction: %s",
					joinPath(path, name), cutValue(fields.Show(had)), repeatIt))
			}
		case field.Type.Kind() == reflect.Pointer && field.Type.Elem().Kind() == reflect.Struct:
			out = append(out, lifted(joinPath(path, name), had, has)...)
		}
	}
	return out
}
