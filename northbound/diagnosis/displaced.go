package diagnosis

import (
	"kvnet/handlers"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// displaced names the younger objects that lose an address, a port, a MAC or a segment id to o, as after an edit of o.
func displaced(db state.Snapshot, o model.Object) (out lint.Findings) {
	switch o := o.(type) {
	case *model.Network:
		segment, _ := o.Segment()
		stored, users := db.Network(o.ID), db.NetworksByVLAN(o.VLAN())
		if stored == nil || stored.Modified == stored.Created && o.Modified != 0 || o.IsTeams() || segment == 0 {
			return nil
		}
		if o.Type.IsTunnel() {
			users = db.NetworksBySegment(segment)
		}
		for n := range users {
			theirs, _ := n.Segment()
			sameWire := o.Type.IsTunnel() && n.Type.IsTunnel() || o.Type == n.Type && o.PhysicalNetwork == n.PhysicalNetwork
			later := stored.Modified < n.Created && stored.SegmentID == o.SegmentID // then the younger one caused the conflict
			if theirs == segment && sameWire && n.ID != o.ID && model.Older(o, n) && !later {
				out.Add("{segmentId} %d is also that of the younger %s, whose VMs may lose their network", segment, lint.Name(o, n))
			}
		}
	case *model.Router:
		return displacedRouters(db, o)
	case *model.LoadBalancer:
		for _, x := range loadbalancer.Overlaps(db.View, o.Name) {
			if x.Winner == o.Name {
				out.Add("%s of %s is also in the rules of %s, which therefore gets no connections there",
					x.Ports, x.VIP, lint.Name(o, db.LoadBalancer(x.Loser)))
			}
		}
		return out.At("rules")
	case *model.FloatingIP:
		external, stored := handlers.SiteOf(db.View, o.RouterName).External, db.FloatingIP(o.ID)
		for f := range db.FloatingIPsByAddress(o.FloatingIP) {
			if stored == nil || stored.FloatingIP == o.FloatingIP && stored.Modified < f.Created {
				continue
			}
			if f.ID != o.ID && o.Before(f) && !f.SharesWith(o) && external != "" && handlers.SiteOf(db.View, f.RouterName).External == external {
				out.Add("{floatingIp} %s is also the address of the younger %s, which has no effect while this one is in use",
					o.FloatingIP, lint.Name(o, f))
			}
		}
	}
	return out
}

func displacedRouters(db state.Snapshot, o *model.Router) (out lint.Findings) {
	stored := db.Router(o.Name)
	if stored == nil || stored.Modified == stored.Created && o.Modified != 0 || o.IsTeams() { // a new one takes nothing
		return nil
	}
	loses := func(r *model.Router, isNewValue bool) bool {
		later := stored.Modified < r.Created // what r has got since then is its own mistake
		return r.Name != o.Name && model.Older(o, r) && (!later || isNewValue)
	}
	if !o.MAC.IsZero() {
		for r := range db.RoutersByMAC(o.MAC) {
			if loses(r, stored.MAC != o.MAC) {
				out.Add("{mac} %s is also that of the younger %s, which therefore gets another one", o.MAC, lint.Name(o, r))
			}
		}
	}
	if ip := o.SNATIP(); ip.IsValid() {
		for r := range db.RoutersBySNAT(o.External.NetworkID, ip) {
			if loses(r, stored.SNATIP() != ip) {
				out.Add("{external.ip} %s is also the address of the younger %s, which therefore does no SNAT", ip, lint.Name(o, r))
			}
		}
	}
	return out
}
