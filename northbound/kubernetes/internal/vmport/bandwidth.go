package vmport

import (
	"kvnet/model"
	"kvnet/northbound/diagnosis"
)

// bandwidthOf returns the limits of an interface's port. A guest in a network may only lower the network's.
func (r *request) bandwidthOf() model.Bandwidth {
	asked := r.asked
	b := asked.Bandwidth
	if asked.KeepsBandwidth {
		b = model.BandwidthOf(r.current())
	}
	if !r.attachment.confined {
		return b
	}
	capped := func(direction string, kbps *int32, limit model.Kbps) *int32 {
		if kbps == nil || limit == 0 || *kbps != 0 && model.Kbps(*kbps) <= limit {
			return kbps
		}
		r.warn(diagnosis.RequestRefused, "bandwidth.%s is refused: network %s does not belong to this namespace, and allows at most %s", direction, r.attachment.network, limit)
		return nil
	}
	limits := model.BandwidthOf(r.in.DB.Network(r.attachment.network)).Rates()
	return model.Bandwidth{IngressKbps: capped("ingress", b.IngressKbps, limits.Ingress), EgressKbps: capped("egress", b.EgressKbps, limits.Egress)}
}
