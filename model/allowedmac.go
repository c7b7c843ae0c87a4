package model

import (
	"bytes"
	"net/netip"
	"slices"
)

// MACRange is a range of unicast MACs, both ends included.
type MACRange struct {
	Start MAC `json:"start"`
	End   MAC `json:"end"`
}

// Compare orders MACs as numbers.
func (m MAC) Compare(other MAC) int { return bytes.Compare(m[:], other[:]) }

// Contains reports whether a MAC lies in the range.
func (r MACRange) Contains(m MAC) bool { return r.Start.Compare(m) <= 0 && m.Compare(r.End) <= 0 }

// Intersect returns the MACs that both ranges have, and whether there are any.
func (r MACRange) Intersect(other MACRange) (MACRange, bool) {
	both := MACRange{
		Start: slices.MaxFunc([]MAC{r.Start, other.Start}, MAC.Compare),
		End:   slices.MinFunc([]MAC{r.End, other.End}, MAC.Compare),
	}
	return both, both.Start.Compare(both.End) <= 0
}

// String returns "START to END".
func (r MACRange) String() string { return r.Start.String() + " to " + r.End.String() }

// ValidateGrantedMACs checks Network.GrantedMACs.
func ValidateGrantedMACs(ranges []MACRange, f *Faults) {
	for i, r := range ranges {
		switch {
		case r.End.Compare(r.Start) < 0:
			f.Add("grantedMacs[%d] starts at %s, after its end %s", i, r.Start, r.End)
		case r.Start.IsMulticast() || r.Start[0] != r.End[0]:
			f.Add("grantedMacs[%d] %s has multicast addresses: both ends need the same first byte, and it must be even", i, r)
		}
	}
}

// GrantsMAC reports whether the network's owner lets a port list a MAC in its AllowedMACs.
func (n *Network) GrantsMAC(p *Port, mac MAC) bool {
	switch {
	case n.Type.IsTunnel() && (p.Origin == Origin{} || p.Origin.Namespace == n.Origin.Namespace):
		return true
	case p.Origin == Origin{} && len(n.GrantedMACs) == 0: // the administrator has written the port
		return true
	}
	return slices.ContainsFunc(n.GrantedMACs, func(r MACRange) bool { return r.Contains(mac) })
}

// WhyNoAllowedMAC says why no port can list a MAC in its AllowedMACs, or returns "".
func WhyNoAllowedMAC(mac MAC) string {
	switch {
	case mac.IsZero() || mac.IsMulticast():
		return "is not a unicast address"
	case mac[0] == ResponderMAC[0]:
		return "begins with fe, as the MACs of kvnet's own frames do"
	}
	return ""
}

func (p *Port) validateAllowedMACs(f *Faults) {
	for i, mac := range p.AllowedMACs {
		if why := WhyNoAllowedMAC(mac); why != "" {
			f.Add("allowedMacs[%d] %s %s", i, mac, why)
		} else if mac == p.MAC {
			f.Add("allowedMacs[%d] %s is the port's own macAddress", i, mac)
		}
	}
}

// VirtualMAC says that a virtual address was announced from one of its port's AllowedMACs.
type VirtualMAC struct {
	IP  netip.Addr `json:"ip"`
	MAC MAC        `json:"mac"`
}

// MACOf returns the MAC from which a virtual address was announced.
func (s *PortStatus) MACOf(ip netip.Addr) MAC {
	for _, v := range s.VirtualMACs {
		if v.IP == ip {
			return v.MAC
		}
	}
	return s.MAC
}
