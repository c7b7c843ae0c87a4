// Package distribution says which nodes answer for distributed floating IPs, as clients see it.
package distribution

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

// Of returns which node answers for a floating IP, or nil if its external network does not distribute them.
func Of(db state.View, f *model.FloatingIP) *api.Distribution {
	d := handlers.DistributionOf(db, f.ID)
	if !d.Enabled {
		return nil
	}
	return &api.Distribution{Node: handlers.AnsweringNode(db, f), Reason: string(d.Reason)}
}

// ByHome returns the floating IPs that each node answers for because it runs their VMs, sorted by id.
func ByHome(db state.View) map[string][]*model.FloatingIP {
	db = db.CacheFacts()
	homes := map[string][]*model.FloatingIP{}
	for f := range db.FloatingIPs() {
		if home := handlers.DistributionOf(db, f.ID).Home; home != "" {
			homes[home] = append(homes[home], f)
		}
	}
	return homes
}
