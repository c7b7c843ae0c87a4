package uplink

import (
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"

	"kvnet/internal/uplinks"
)

func filtersVLANs(link netlink.Link) bool {
	bridge, ok := link.(*netlink.Bridge)
	return ok && bridge.VlanFiltering != nil && *bridge.VlanFiltering
}

// taggedVLANs returns the sorted VLANs that kvnet's port of a bridge, and any of its NICs, carry with a tag. port may be nil.
func (h *Host) taggedVLANs(bridge, port netlink.Link) (ofPort, ofNICs []uint16, err error) {
	byIndex, err := netlink.BridgeVlanList()
	if err != nil {
		return nil, nil, fmt.Errorf("list the VLANs: %w", err)
	}
	tagged := func(links ...netlink.Link) (ids []uint16) {
		for _, link := range links {
			for _, vlan := range byIndex[int32(link.Attrs().Index)] {
				if !vlan.EngressUntag() {
					ids = append(ids, vlan.Vid)
				}
			}
		}
		slices.Sort(ids)
		return slices.Compact(ids)
	}
	ofNICs = tagged(h.nics(bridge)...)
	if port == nil {
		return nil, ofNICs, nil
	}
	// The port's untagged VLAN must stay untagged, because FLAT networks use it.
	for _, vlan := range byIndex[int32(port.Attrs().Index)] {
		if vlan.EngressUntag() {
			ofNICs = slices.DeleteFunc(ofNICs, func(id uint16) bool { return id == vlan.Vid })
		}
	}
	return tagged(port), ofNICs, nil
}

// allowVLANs gives kvnet's port of a filtering bridge the tagged VLANs of its NICs, and returns those that it then has.
// A port that has some already stays as it is, because the administrator may have chosen them.
func (h *Host) allowVLANs(bridge netlink.Link) (uplinks.VLANs, error) {
	if !filtersVLANs(bridge) {
		return nil, nil
	}
	name := uplinks.Veth(bridge.Attrs().Name).Outer
	port, err := netlink.LinkByName(name) // It may be newer than the snapshot.
	if err != nil {
		return nil, fmt.Errorf("find %s: %w", name, err)
	}
	ofPort, ofNICs, err := h.taggedVLANs(bridge, port)
	if err != nil || len(ofPort) > 0 {
		return uplinks.VLANsOf(ofPort), err
	}
	const pvid, untagged, self, master = false, false, false, true
	for _, r := range uplinks.VLANsOf(ofNICs) {
		if r.First == r.Last {
			err = netlink.BridgeVlanAdd(port, r.First, pvid, untagged, self, master)
		} else {
			err = netlink.BridgeVlanAddRange(port, r.First, r.Last, pvid, untagged, self, master)
		}
		if err != nil {
			return nil, fmt.Errorf("allow the VLANs %d to %d on %s: %w", r.First, r.Last, name, err)
		}
	}
	return uplinks.VLANsOf(ofNICs), nil
}

// vlanFiltering warns of a Linux bridge that drops all tagged frames of kvnet's port.
func (h *Host) vlanFiltering(bridge netlink.Link) []Finding {
	if !filtersVLANs(bridge) {
		return nil
	}
	name := bridge.Attrs().Name
	if ofPort, ofNICs, err := h.taggedVLANs(bridge, h.link(uplinks.Veth(name).Outer)); err == nil && len(ofPort)+len(ofNICs) > 0 {
		return nil
	}
	return []Finding{{
		Cause:  fmt.Sprintf("uplink %s filters VLANs, and drops the frames of VLAN networks", name),
		Remedy: "in the host's network configuration, turn that off, or give the bridge's NIC its tagged VLANs",
	}}
}
