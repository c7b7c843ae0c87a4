package kubernetes

import "kvnet/model"

// bandwidthOf returns the limits of an interface's port. A guest in a network may only lower the network's.
func (m *mirror) bandwidthOf(r *portRequest) model.Bandwidth {
	asked := nth(r.vm.vm.addresses[r.network], r.index)
	b := asked.bandwidth
	if asked.keepsBandwidth {
		b = model.BandwidthOf(r.current())
	}
	if !r.attachment.confined {
		return b
	}
	capped := func(direction string, kbps *int32, limit model.Kbps) *int32 {
		if kbps == nil || limit == 0 || *kbps != 0 && model.Kbps(*kbps) <= limit {
			return kbps
		}
		r.note("bandwidth.%s is refused: network %s does not belong to this namespace, and allows at most %s", direction, r.attachment.network, limit)
		return nil
	}
	limits := model.BandwidthOf(m.db.Snapshot().Network(r.attachment.network)).Rates()
	return model.Bandwidth{IngressKbps: capped("ingress", b.IngressKbps, limits.Ingress), EgressKbps: capped("egress", b.EgressKbps, limits.Egress)}
}
