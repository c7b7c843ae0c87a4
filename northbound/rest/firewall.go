package rest

import (
	"net/http"

	"kvnet/model"
	"kvnet/model/state"
)

// checkPolicyUnnamed refuses to replace or delete a firewall policy that ports name. Deleting it would cut those ports
// off, and a replacement could select all others. It accepts any other object, and nil.
func checkPolicyUnnamed(db state.Snapshot, stored model.Object) error {
	p, ok := stored.(*model.FirewallPolicy)
	if !ok {
		return nil
	}
	for range db.PortsNamingFirewallPolicy(p.Name) {
		return refuse(http.StatusConflict, "%s comes from Kubernetes and is in use: change or delete it with kubectl", model.RefOf(p))
	}
	return nil
}
