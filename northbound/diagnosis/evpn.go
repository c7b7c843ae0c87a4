package diagnosis

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// withVNI makes a check of the networks and routers that have a VNI.
func withVNI(run func(db state.Snapshot, o model.Object, vni uint32) lint.Findings) lint.Func {
	return func(db state.Snapshot, o model.Object) lint.Findings {
		if e := model.EVPNOf(o); e.HasVNI() {
			return run(db, o, e.VNI)
		}
		return nil
	}
}

func takenVNI(db state.Snapshot, o model.Object, vni uint32) lint.Findings {
	if holder := db.HolderOfVNI(vni); holder != nil && model.RefOf(holder) != model.RefOf(o) {
		return lint.Found("{evpn} has no effect, because the older %s has its VNI", model.NameFor(o, holder))
	}
	return nil
}

func withoutVTEP(db state.Snapshot, o model.Object, vni uint32) lint.Findings {
	for range db.EVPNRoutesIn(vni, model.RouteToVTEP) {
		return nil
	}
	if takenVNI(db, o, vni) != nil {
		return nil
	}
	return lint.Found("{evpn} reaches nobody, because no VTEP outside the cluster has announced VNI %d in a route that kvnet accepts: configure it on the other side", vni).Passing()
}

// smallFabricMTU is for routers too, because no worker checks the length of what it sends into a VRF.
func smallFabricMTU(db state.Snapshot, _ model.Object, _ uint32) lint.Findings {
	if limit := maxTunnelMTU.Of(db.View, struct{}{}); limit != 0 && limit < defaults.PhysicalMTU {
		return lint.Found("the nodes' tunnels carry only %d bytes, so the hosts that {evpn} reaches need that MTU: "+
			"raise that of the nodes by %d, unless they have it", limit, defaults.PhysicalMTU-limit)
	}
	return nil
}

func idleVRF(db state.Snapshot, r *model.Router) (out lint.Findings) {
	vrf := handlers.VRFOf(db.View, r.Name)
	if vrf.VNI == 0 {
		return nil
	}
	if vrf6 := handlers.VRFOf(db.In(model.IPv6), r.Name); len(vrf.Subnets)+len(vrf6.Subnets) == 0 {
		out.Add("{evpn} has no effect, because none of the router's tunnel networks lies inside its routedPrefixes")
	}
	return out
}

// rivals says that a host outside the cluster claims the MAC of a running VM, or the address of a port with another MAC.
func rivals(db state.Snapshot, p *model.Port) (out lint.Findings) {
	if handlers.VNIOf(db.View, p.NetworkID) == 0 {
		return nil
	}
	macs, addresses := handlers.ClaimedMACs(db.View, p), []netip.Addr{p.IP}
	for _, mac := range macs {
		if own := handlers.RouteToMAC(db.View, p.NetworkID, mac); own.IsLocal() {
			addresses = append(addresses, own.Addresses...)
			if own.Rival.IsValid() {
				out.Add("VTEP %s announces the MAC %s too, so hosts outside the cluster may not reach the VM: stop one of the two machines", own.Rival, mac)
			}
		}
	}
	out = out.Passing() // as while a machine moves
	for _, ip := range addresses {
		if other := handlers.RemoteHostOf(db.View, p.NetworkID, ip); other != nil && !slices.Contains(macs, other.To.MAC) {
			out.Add("%s behind VTEP %s has the address %s too, and its packets are dropped: give one of the two machines another", other.To.MAC, other.NextHop, ip)
			break
		}
	}
	return out
}
