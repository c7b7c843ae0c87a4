package model

// IPHeaderLength returns the length of the family's header, without options.
func (f Family) IPHeaderLength() int32 {
	if f == IPv6 {
		return 40
	}
	return 20
}

// TunnelOverhead returns the bytes that a tunnel over a family adds to a VM's IP packet. It is 0 for STT, which splits
// packets itself, and for the types without tunnels.
func (t NetworkType) TunnelOverhead(outer Family) int32 {
	const ethernet, udp, vxlanOrGeneve, greWithKey = 14, 8, 8, 8
	switch t {
	case NetworkVXLAN, NetworkGENEVE:
		return outer.IPHeaderLength() + udp + vxlanOrGeneve + ethernet
	case NetworkGRE:
		return outer.IPHeaderLength() + greWithKey + ethernet
	default:
		return 0
	}
}

// RunsOver reports whether the tunnels of a type can have an outer header of a family.
func (t NetworkType) RunsOver(outer Family) bool { return t != NetworkSTT || outer == IPv4 }
