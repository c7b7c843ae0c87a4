package evpn

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"kvnet/model"
)

// The limits of a peer's settings. Each prefix of VTEPs has rules in the tunnel filter of every node.
const (
	maxRanges   = 64
	maxPrefixes = 16
)

// Settings bound what a peer gets and what it may announce, as they are written.
type Settings struct {
	VNIs  []string `json:"vnis"`
	VTEPs []string `json:"vteps"`
}

// Scope is the validated form of Settings. The zero value is that of a peer without EVPN.
type Scope struct {
	vnis  []vniRange
	VTEPs []netip.Prefix
}

type vniRange struct{ first, last uint32 }

// Scope validates the settings. An error begins with the path of the field.
func (s Settings) Scope() (out Scope, err error) {
	switch {
	case len(s.VNIs) == 0 || len(s.VNIs) > maxRanges:
		return out, fmt.Errorf(`vnis has %d entries, but needs 1 to %d, such as "10000-19999"`, len(s.VNIs), maxRanges)
	case len(s.VTEPs) == 0 || len(s.VTEPs) > maxPrefixes:
		return out, fmt.Errorf("vteps has %d entries, but needs 1 to %d prefixes that contain the other side's VTEPs", len(s.VTEPs), maxPrefixes)
	}
	for i, text := range s.VNIs {
		r, ok := parseRange(text)
		if !ok {
			return Scope{}, fmt.Errorf("vnis[%d] %q is not a VNI from 1 to %d, or a range such as 10000-19999", i, model.Shown(text), model.MaxVNI)
		}
		out.vnis = append(out.vnis, r)
	}
	for i, text := range s.VTEPs {
		p, err := netip.ParsePrefix(text)
		if err != nil || p.Bits() == 0 || p.Addr().Is4In6() {
			return Scope{}, fmt.Errorf("vteps[%d] %q is not a prefix that is longer than /0, such as 10.1.0.0/24", i, model.Shown(text))
		}
		out.VTEPs = append(out.VTEPs, p.Masked())
	}
	return out, nil
}

func parseRange(text string) (r vniRange, ok bool) {
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, errFirst := strconv.ParseUint(from, 10, 32)
	last, errLast := strconv.ParseUint(to, 10, 32)
	return vniRange{uint32(first), uint32(last)}, errFirst == nil && errLast == nil && 1 <= first && first <= last && last <= model.MaxVNI
}

// IsZero reports whether the peer has no EVPN.
func (s Scope) IsZero() bool { return len(s.vnis) == 0 }

// Equal reports whether two scopes were written alike.
func (s Scope) Equal(o Scope) bool {
	return slices.Equal(s.vnis, o.vnis) && slices.Equal(s.VTEPs, o.VTEPs)
}

// HasVNI reports whether the peer gets and gives routes of a VNI.
func (s Scope) HasVNI(vni uint32) bool {
	return slices.ContainsFunc(s.vnis, func(r vniRange) bool { return r.first <= vni && vni <= r.last })
}

func (s Scope) hasVTEP(ip netip.Addr) bool {
	return ip.IsGlobalUnicast() && slices.ContainsFunc(s.VTEPs, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// Peer is a BGP peer with EVPN.
type Peer struct {
	Address netip.Addr
	ASN     uint32
	Scope
}

// couldEnd reports whether the peer is one of those whose lack of a stored route ends it.
func (p Peer) couldEnd(r *model.EVPNRoute) bool {
	return slices.Contains(r.From, p.ASN) && p.HasVNI(r.To.VNI) && p.hasVTEP(r.NextHop)
}
