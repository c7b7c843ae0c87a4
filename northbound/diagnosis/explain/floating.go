package explain

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/northbound/diagnosis/distribution"
)

// answeringSite returns the site of a router that answers for one of its external addresses. If the address is a
// distributed floating IP of a VM, a note says which node that is and why.
func (f *fabric) answeringSite(r *model.Router, ip netip.Addr) handlers.Site {
	db := f.DB.View
	for floating := range db.FloatingIPsByAddress(ip) {
		d := handlers.DistributionOf(db, floating.ID)
		if floating.RouterName != r.Name || !d.Enabled || db.PortOfFloatingIP(floating) == nil {
			continue
		}
		if d.Home != "" {
			f.note("Floating IP %s is distributed: its VM's node %s answers for it.", ip, d.Home)
			return handlers.SiteOn(db, r.Name, d.Home)
		}
		f.note("The router's gateway answers for floating IP %s, because %s (%s).", ip, distribution.Explain(f.DB, floating), d.Reason)
		break
	}
	return handlers.SiteOf(viewOf(f.DB, ip), r.Name)
}
