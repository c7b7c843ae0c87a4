package explain

import (
	"cmp"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/trace"
)

// scope notes where a packet can get to, because other tenants may use the same allowed MACs.
func (f *fabric) scope(from machine, p trace.Packet) {
	f.reachable = nil
	f.addresses = []netip.Addr{p.Src, p.Dst}
	if r := routerOutside(f.DB, p.Dst); r != nil {
		f.reachable = slices.Clone(r.Internal)
	}
	if from.network != nil {
		f.reachable = append(f.reachable, from.network.ID)
		for r := range f.DB.RoutersByInternal(from.network.ID) {
			f.reachable = append(f.reachable, r.Internal...)
			if entry := r.PeeringFor(p.Dst); entry != nil && handlers.PeerOf(f.DB.View, r.Name, entry.Router).Active {
				f.reachable = append(f.reachable, f.DB.Router(entry.Router).Internal...)
			}
		}
	}
}

// portWith returns the port that a MAC of the traced packet stands for, or nil.
func (f *fabric) portWith(mac model.MAC) *model.Port {
	if p := f.DB.Port(mac); p != nil {
		return p
	}
	var first *model.Port
	for _, network := range f.reachable {
		p := handlers.PortAt(f.DB.View, network, mac)
		if p != nil && slices.ContainsFunc(f.addresses, p.Allows) {
			return p
		}
		first = cmp.Or(first, p)
	}
	return cmp.Or(first, f.DB.PortWithMAC(mac))
}
