package all

import (
	"strings"

	"kvnet/handlers"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// ownerKinds are the kinds of the objects that the owners of a handler begin with.
var ownerKinds = map[string]model.Kind{
	"snat": model.KindRouter, "routing": model.KindRouter, "routerarp": model.KindRouter, "network": model.KindRouter,
	"lb": model.KindLoadBalancer, loadbalancer.ChecksName: model.KindLoadBalancer, "fip": model.KindFloatingIP,
}

// ObjectOf returns the router, load balancer or floating IP whose rules an owner wants. part names
// the VM or the member of it that the owner exists for; empty: all of it. Owners of other objects
// give no kind.
func ObjectOf(o flow.Owner) (kind model.Kind, key, part string) {
	handler, _, _ := strings.Cut(string(o), "/")
	kind, ok := ownerKinds[handler]
	if !ok {
		return "", "", ""
	}
	parts, ok := handlers.OwnerParts(handler, o)
	switch {
	case !ok:
		return "", "", ""
	case len(parts) < 3:
		return kind, parts[0], ""
	case parts[1] == "fip":
		return model.KindFloatingIP, parts[2], ""
	}
	return kind, parts[0], parts[2]
}
