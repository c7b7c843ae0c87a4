package describe

import (
	"fmt"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// evpn adds the VNI of a network or router, and what it has learned.
func (d *details) evpn(db state.Snapshot, o model.Object) {
	e := model.EVPNOf(o)
	switch {
	case e == nil:
		return
	case !e.HasVNI():
		d.add("VNI", "none, because EVPNInstance "+e.Instance+" is not granted")
		return
	}
	d.add("VNI", fmt.Sprint(e.VNI))
	if len(e.RouteTargets) > 0 {
		d.add("route targets", e.RouteTargets...)
	} else {
		d.add("route targets", fmt.Sprintf("exports ASN:%d", e.VNI), fmt.Sprintf("imports *:%d", e.VNI))
	}
	var vteps []string
	for r := range db.EVPNRoutesIn(e.VNI, model.RouteToVTEP) {
		vteps = append(vteps, r.NextHop.String())
	}
	d.add("VTEPs", vteps...)
	name, table := "learned MACs", model.RouteToMAC
	if o.Kind() == model.KindRouter {
		name, table = "learned prefixes", model.RouteToPrefix
	}
	learned := slices.DeleteFunc(slices.Collect(db.EVPNRoutesIn(e.VNI, table)), func(r *model.EVPNRoute) bool { return !r.IsRemote() })
	d.add(name, fmt.Sprint(len(learned)))
}

// awaitedMACs adds the VTEPs that have a port's MACs.
func (d *details) awaitedMACs(db state.Snapshot, p *model.Port) {
	for _, mac := range handlers.AwaitedMACs(db.View, p) {
		vtep := handlers.RouteToMAC(db.View, p.NetworkID, mac).NextHop
		d.add("MAC "+mac.String(), fmt.Sprintf("is behind VTEP %s until the guest sends from it here", vtep))
	}
}
