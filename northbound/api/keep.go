package api

import (
	"cmp"
	"net/netip"
	"slices"

	"kvnet/model"
)

// KeepAllocated returns a copy of body that has the stored object's values wherever it leaves one to allocation. An address
// is kept only while its network stays and contains it. Nothing else outlasts a write. network returns nil for a missing one.
func KeepAllocated(body Object, stored model.Object, network func(id string) *model.Network) Object {
	kept := func(ip netip.Addr, was string, is *string) *string {
		if !ip.IsValid() || was != text(is) {
			return nil
		}
		if n := network(was); n != nil && !n.InPrefixOrFloatingPool(ip) {
			return nil
		}
		return addressText(ip)
	}
	switch old := stored.(type) {
	case *model.Network:
		n := *body.(*Network)
		if old.Type.IsTunnel() && model.NetworkType(text(n.Type)).IsTunnel() {
			n.SegmentID = cmp.Or(n.SegmentID, textOrNil(old.SegmentID))
		}
		return &n
	case *model.Router:
		r := *body.(*Router)
		r.MAC = cmp.Or(r.MAC, upperMAC(old.MAC))
		if len(r.External) == 1 && r.External[0].IP == nil && old.External != nil {
			r.External = slices.Clone(r.External)
			r.External[0].IP = kept(old.SNATIP(), old.External.NetworkID, r.External[0].Network)
		}
		return &r
	case *model.Port:
		p := *body.(*Port)
		if text(p.IP) == autoAddress {
			p.IP = cmp.Or(kept(old.IP, old.NetworkID, p.NetworkID), p.IP)
		}
		return &p
	case *model.LoadBalancer:
		l := *body.(*LoadBalancer)
		if l.VIP == nil {
			l.VIP = kept(old.VIP, old.NetworkID, l.NetworkID)
		}
		return &l
	case *model.FloatingIP:
		f := *body.(*FloatingIP)
		if f.FloatingIP == nil {
			f.FloatingIP = kept(old.FloatingIP, old.NetworkName, f.NetworkName)
		}
		return &f
	}
	return body
}
