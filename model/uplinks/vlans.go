package uplinks

import "slices"

// VLANs is a set of VLAN ids.
type VLANs []VLANRange

// VLANRange includes both ends.
type VLANRange struct {
	First uint16 `json:"first"`
	Last  uint16 `json:"last"`
}

// VLANsOf returns the set of some sorted ids.
func VLANsOf(ids []uint16) (set VLANs) {
	for i, id := range ids {
		if i > 0 && ids[i-1]+1 == id {
			set[len(set)-1].Last = id
		} else {
			set = append(set, VLANRange{id, id})
		}
	}
	return set
}

// Contains reports whether the set has an id.
func (v VLANs) Contains(id uint16) bool {
	return slices.ContainsFunc(v, func(r VLANRange) bool { return r.First <= id && id <= r.Last })
}

// VLANFilter describes a Linux bridge that filters VLANs.
type VLANFilter struct {
	NICs []string `json:"nics,omitempty"`
	// OfNICs are the VLANs that any NIC carries, with or without a tag.
	OfNICs VLANs `json:"ofNics,omitempty"`
	// Untagged are the VLANs that kvnet's port carries without a tag.
	Untagged VLANs `json:"untagged,omitempty"`
	// Manual says that kvnet's port does not follow the NICs.
	Manual bool `json:"manual,omitempty"`
}
