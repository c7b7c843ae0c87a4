package model

import (
	"cmp"
	"strconv"
)

// MaxKbps is the highest bandwidth limit: 1 Tbit/s.
const MaxKbps = 1_000_000_000

// Bandwidth holds limits in kbit/s. Ingress is towards a VM, or from the external network into a router.
// A direction that is nil is not set, and 0 says that it has no limit.
type Bandwidth struct {
	IngressKbps *int32 `json:"ingressKbps,omitempty"`
	EgressKbps  *int32 `json:"egressKbps,omitempty"`
}

// IsZero reports whether no direction is set.
func (b Bandwidth) IsZero() bool { return b == Bandwidth{} }

// Or returns b with the directions that it does not set taken from defaults.
func (b Bandwidth) Or(defaults Bandwidth) Bandwidth {
	return Bandwidth{cmp.Or(b.IngressKbps, defaults.IngressKbps), cmp.Or(b.EgressKbps, defaults.EgressKbps)}
}

// Rates returns the limits that b puts in force.
func (b Bandwidth) Rates() Rates {
	rate := func(kbps *int32) Kbps {
		if kbps == nil {
			return 0
		}
		return Kbps(min(max(*kbps, 0), MaxKbps))
	}
	return Rates{rate(b.IngressKbps), rate(b.EgressKbps)}
}

// Validate implements Validator.
func (b Bandwidth) Validate(f *Faults) {
	check := func(field string, kbps *int32) {
		if kbps != nil && (*kbps < 0 || *kbps > MaxKbps) {
			f.Add("bandwidth.%s %d is not a rate from 1 to %d kbit/s, or 0 for no limit", field, *kbps, MaxKbps)
		}
	}
	check("ingressKbps", b.IngressKbps)
	check("egressKbps", b.EgressKbps)
}

// BandwidthOf returns the field of a port, network or router, and the zero value for nil and for other kinds.
func BandwidthOf(o Object) Bandwidth {
	switch o := o.(type) {
	case *Port:
		if o != nil {
			return o.Bandwidth
		}
	case *Network:
		if o != nil {
			return o.Bandwidth
		}
	case *Router:
		if o != nil {
			return o.Bandwidth
		}
	}
	return Bandwidth{}
}

// Rates are the limits in force in both directions.
type Rates struct{ Ingress, Egress Kbps }

// Kbps is a limit in kbit/s; 0: none.
type Kbps uint32

// String writes the limit exactly, in the largest unit that it reaches.
func (k Kbps) String() string {
	in := func(size float64, unit string) string {
		return strconv.FormatFloat(float64(k)/size, 'f', -1, 64) + unit
	}
	switch {
	case k == 0:
		return "unlimited"
	case k >= 1e6:
		return in(1e6, " Gbit/s")
	case k >= 1e3:
		return in(1e3, " Mbit/s")
	}
	return in(1, " kbit/s")
}
