package rest

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/ipam"
	"kvnet/model/state"
	"kvnet/northbound/rest/internal/view"
)

// conflict refuses a write that asks for what another object uses, and names that object.
func conflict(e *store.TakenError) *apiError {
	holder := model.RefOf(e.Holder).String()
	if p, ok := e.Holder.(*model.Port); ok {
		holder += " of " + model.Workload(model.Shown(p.QualifiedVMName()))
	}
	switch role := e.Use.Role; {
	case role == ipam.Gateway && e.Holder.Kind() == model.KindRouter:
		holder += ", as the gateway of network " + model.Shown(e.Use.Network)
	case role == ipam.Allowed && !e.Use.Addr.IsValid():
		holder += ", in its allowedMacs"
	case role.IsRouting() || role == ipam.Allowed:
		holder += ", in its " + state.AddressField(e.Use)
	}
	if e.Use.Network != e.Network && e.Use.Role != ipam.Node {
		holder += fmt.Sprintf("; networks %s and %s share their addresses, unless you give them different values of physicalNetwork",
			model.Shown(e.Network), model.Shown(e.Use.Network))
	}
	refusal := refuse(http.StatusConflict, "%s %s is in use by %s", e.Field, e.Value, holder)
	refusal.holder = e.Holder
	return refusal
}

// leaveToTeam returns what to store when a PUT turns old into next. It refuses to take an object from its team, whose later
// edits would have no effect. ONOS's kinds may be taken, as kvnet import does.
func leaveToTeam(db state.Snapshot, old, next model.Object) (model.Object, error) {
	origin := model.OriginOf(old)
	kind, isTeams := strings.CutSuffix(origin.Kind, "."+model.ProviderScope)
	if p, ok := old.(*model.Port); ok && origin.Kind != "" {
		n := db.Network(p.NetworkID)
		isTeams = n != nil && n.IsTeams()
	}
	if !isTeams || model.OriginOf(next) == origin {
		return next, nil
	}
	model.SetOrigin(next, origin) // a port shows its namespace
	if reflect.DeepEqual(view.Object(db, old), view.Object(db, next)) {
		return old, nil
	}
	return nil, refuse(http.StatusConflict, "%s comes from the %s %s in Kubernetes: change it with kubectl", model.RefOf(old), kind, model.Shown(origin.Path()))
}
