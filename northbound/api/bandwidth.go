package api

import "kvnet/model"

// Bandwidth holds limits in kbit/s, which count Ethernet frames.
type Bandwidth struct {
	// Towards the VM, or from the external network to the router. 0 means no limit. Absent: a port has its network's.
	IngressKbps *int32 `json:"ingressKbps,omitempty" read:"exact" example:"100000" minimum:"0" maximum:"1000000000" restricts:"true" teams:"ingress" unit:"kbit/s"`
	// From the VM, or from the router to the external network. 0 means no limit. Absent: a port has its network's.
	EgressKbps *int32 `json:"egressKbps,omitempty" read:"exact" example:"50000" minimum:"0" maximum:"1000000000" restricts:"true" teams:"egress" unit:"kbit/s"`
} // @name KubevirtBandwidth

// model returns what is stored for b, which may be nil.
func (b *Bandwidth) model() model.Bandwidth {
	if b == nil {
		return model.Bandwidth{}
	}
	return model.Bandwidth(*b)
}

func bandwidthOf(b model.Bandwidth) *Bandwidth {
	if b.IsZero() {
		return nil
	}
	return new(Bandwidth(b))
}
