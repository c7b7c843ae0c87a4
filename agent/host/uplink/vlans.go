package uplink

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"

	"kvnet/model/uplinks"
)

func filtersVLANs(link netlink.Link) bool {
	bridge, ok := link.(*netlink.Bridge)
	return ok && bridge.VlanFiltering != nil && *bridge.VlanFiltering
}

// The alias of kvnet's port says who has chosen its VLANs. It is stored, and outlives the agent: markPrefix with the
// index of the bridge, and then either a hash of the VLANs that the agent has left there, or one of the two words.
const (
	markPrefix = "kvnet-vlans:%d:"
	// markManual is for a port that had other VLANs than its NICs before it had a mark.
	markManual = "manual"
	// markUpdating keeps an interrupted change from being taken for the administrator's.
	markUpdating = "updating"
)

// bridgeVLANs are the sorted VLANs of kvnet's port of a filtering bridge, and those that it may copy.
type bridgeVLANs struct {
	tagged, untagged []uint16
	// ofNICs are those that any NIC carries with a tag.
	ofNICs []uint16
	// carried also has those that a NIC carries without a tag.
	carried []uint16
	// mark is the port's alias without markPrefix. It is empty if the agent has set none for this bridge.
	mark string
}

// readVLANs reads those of a bridge. port may be nil.
func (h *Host) readVLANs(bridge, port netlink.Link) (v bridgeVLANs, err error) {
	byIndex, err := netlink.BridgeVlanList()
	if err != nil {
		return v, fmt.Errorf("list the VLANs: %w", err)
	}
	list := func(untagged bool, links ...netlink.Link) (ids []uint16) {
		for _, link := range links {
			for _, vlan := range byIndex[int32(link.Attrs().Index)] {
				if vlan.EngressUntag() == untagged {
					ids = append(ids, vlan.Vid)
				}
			}
		}
		slices.Sort(ids)
		return slices.Compact(ids)
	}
	v.ofNICs = list(false, h.nics(bridge)...)
	v.carried = slices.Concat(v.ofNICs, list(true, h.nics(bridge)...))
	slices.Sort(v.carried)
	v.carried = slices.Compact(v.carried)
	if port == nil {
		return v, nil
	}
	v.tagged = list(false, port)
	v.untagged = list(true, port)
	// The port's untagged VLAN must stay untagged, because FLAT networks use it.
	v.ofNICs = without(v.ofNICs, v.untagged)
	if mark, ok := strings.CutPrefix(port.Attrs().Alias, fmt.Sprintf(markPrefix, bridge.Attrs().Index)); ok {
		v.mark = mark
	}
	return v, nil
}

// without returns the ids that are not among some sorted ones.
func without(ids, sorted []uint16) []uint16 {
	return slices.DeleteFunc(slices.Clone(ids), func(id uint16) bool {
		_, found := slices.BinarySearch(sorted, id)
		return found
	})
}

// hash returns the mark for the port's present VLANs. A port without tagged ones needs none.
func (v bridgeVLANs) hash() string {
	if len(v.tagged) == 0 {
		return ""
	}
	sum := sha256.Sum256(fmt.Append(nil, v.tagged, v.untagged))
	return fmt.Sprintf("%x", sum[:8])
}

// followsNICs reports whether the port's VLANs are the agent's to change. Earlier releases copied them once, and left no mark.
func (v bridgeVLANs) followsNICs() bool {
	if v.mark == "" {
		return len(v.tagged) == 0 || slices.Equal(v.tagged, v.ofNICs)
	}
	return v.mark == markUpdating || v.mark == v.hash()
}

// syncVLANs gives kvnet's port of a filtering bridge the tagged VLANs of its NICs, unless the administrator has changed
// the port's. It adds the result to a report.
func (h *Host) syncVLANs(bridge netlink.Link, r *uplinks.Report) error {
	if !filtersVLANs(bridge) {
		return nil
	}
	name := uplinks.Veth(bridge.Attrs().Name).Outer
	port, err := netlink.LinkByName(name) // It may be newer than the snapshot.
	if err != nil {
		return fmt.Errorf("find %s: %w", name, err)
	}
	v, err := h.readVLANs(bridge, port)
	if err != nil {
		return err
	}
	filter := uplinks.VLANFilter{OfNICs: uplinks.VLANsOf(v.carried), Untagged: uplinks.VLANsOf(v.untagged), Manual: !v.followsNICs()}
	for _, nic := range h.nics(bridge) {
		filter.NICs = append(filter.NICs, nic.Attrs().Name)
	}
	// If the host's NIC is a veth, those of containers pass for NICs too. A remedy must not open a VLAN to them.
	if own := slices.DeleteFunc(slices.Clone(filter.NICs), func(name string) bool { return strings.HasPrefix(name, "veth") }); len(own) > 0 {
		filter.NICs = own
	}
	mark := v.mark
	switch {
	case v.followsNICs():
		if err := copyVLANs(bridge, port, v); err != nil {
			return err
		}
		v.tagged = v.ofNICs
		mark = v.hash()
	case mark == "":
		// Otherwise the port would pass for a copy once a NIC lacks the same VLANs, as during a restart of the host's network.
		mark = markManual
	}
	r.VLANs = uplinks.VLANsOf(v.tagged)
	r.Filter = filter
	return setMark(bridge, port, mark)
}

// copyVLANs makes the port's tagged VLANs those of the NICs.
func copyVLANs(bridge, port netlink.Link, v bridgeVLANs) error {
	if slices.Equal(v.tagged, v.ofNICs) {
		return nil
	}
	if err := setMark(bridge, port, markUpdating); err != nil {
		return err
	}
	const pvid, untagged, self, master = false, false, false, true
	var err error
	for _, r := range uplinks.VLANsOf(without(v.ofNICs, v.tagged)) {
		if r.First == r.Last {
			err = netlink.BridgeVlanAdd(port, r.First, pvid, untagged, self, master)
		} else {
			err = netlink.BridgeVlanAddRange(port, r.First, r.Last, pvid, untagged, self, master)
		}
		if err != nil {
			return fmt.Errorf("allow the VLANs %d to %d on %s: %w", r.First, r.Last, port.Attrs().Name, err)
		}
	}
	for _, r := range uplinks.VLANsOf(without(v.tagged, v.ofNICs)) {
		if r.First == r.Last {
			err = netlink.BridgeVlanDel(port, r.First, pvid, untagged, self, master)
		} else {
			err = netlink.BridgeVlanDelRange(port, r.First, r.Last, pvid, untagged, self, master)
		}
		if err != nil {
			return fmt.Errorf("remove the VLANs %d to %d from %s: %w", r.First, r.Last, port.Attrs().Name, err)
		}
	}
	return nil
}

// setMark writes only an alias that differs, because each write wakes the agent. An empty mark removes it.
func setMark(bridge, port netlink.Link, mark string) error {
	alias := ""
	if mark != "" {
		alias = fmt.Sprintf(markPrefix, bridge.Attrs().Index) + mark
	}
	if alias == port.Attrs().Alias {
		return nil
	}
	if err := netlink.LinkSetAlias(port, alias); err != nil {
		return fmt.Errorf("set the alias of %s: %w", port.Attrs().Name, err)
	}
	port.Attrs().Alias = alias
	return nil
}

// vlanFiltering warns of a Linux bridge that drops all tagged frames of kvnet's port.
func (h *Host) vlanFiltering(bridge netlink.Link) []Finding {
	if !filtersVLANs(bridge) {
		return nil
	}
	name := bridge.Attrs().Name
	port := uplinks.Veth(name).Outer
	remedy := "in the host's network configuration, turn that off, or give the bridge's NIC its tagged VLANs"
	switch v, err := h.readVLANs(bridge, h.link(port)); {
	case err != nil:
	case len(v.tagged) > 0, len(v.ofNICs) > 0 && v.followsNICs():
		return nil
	case !v.followsNICs():
		remedy = fmt.Sprintf("somebody has removed the VLANs of its port %s; to have those of the NIC copied again, run ip link set %[1]s alias ''", port)
	}
	return []Finding{{Cause: fmt.Sprintf("uplink %s filters VLANs, and drops the frames of VLAN networks", name), Remedy: remedy}}
}
