package uplink

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"

	"github.com/safchain/ethtool"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"kvnet/model/uplinks"
)

// vethMAC begins the MACs of the veth pairs. A Linux bridge adopts the lowest MAC of its ports.
var vethMAC = []byte{0xfe, 0xff}

// Prepare sets the uplinks up, gives each Linux bridge among them a veth pair, and removes the
// other pairs. The reports are complete in spite of an error.
func (h *Host) Prepare(names []string) (uplinks.Reports, error) {
	reports := uplinks.Reports{}
	var bridges []string
	var failed error
	for _, name := range names {
		if _, twice := reports[name]; twice {
			continue
		}
		link, r := h.link(name), uplinks.Report{Kind: h.kind(name)}
		if f, unfit := h.unfit(name); unfit {
			r.Refusal = f.String()
		}
		if r.Kind == uplinks.Device || r.Kind == uplinks.LinuxBridge {
			r.ActiveNICs = slices.DeleteFunc(h.activeNICs(link), func(nic string) bool { return nic == name })
		}
		if r.Kind == uplinks.Device {
			_, address := h.addressOn(link, true)
			r.Shared = address.IsValid()
		}
		switch {
		case r.Kind == uplinks.LinuxBridge:
			bridges, r.NoCarrier = append(bridges, name), !h.bridgeForwards(link)
			r.BlockedPorts = h.blockedPorts(link)
			if err := errors.Join(h.connect(link), h.setUp(link)); err != nil {
				r.Refusal = fmt.Sprintf("uplink %s: %v", name, err)
				failed = errors.Join(failed, err)
				break
			}
			failed = errors.Join(failed, h.syncVLANs(link, &r))
		case r.Kind == uplinks.Device && h.attached(name):
			// Not earlier: it could get an address from a router advertisement, and be refused for that.
			failed = errors.Join(failed, h.setUp(link))
		}
		reports[name] = r
	}
	_, err := h.RemoveVeths(bridges)
	return reports, errors.Join(failed, err, h.untrack(bridges))
}

// RemoveVeths removes the veth pairs but those of some bridges, and returns a name of each.
func (h *Host) RemoveVeths(except []string) (removed []string, err error) {
	for _, link := range h.links {
		name := link.Attrs().Name
		if !isOurs(link) || slices.ContainsFunc(except, func(bridge string) bool { v := uplinks.Veth(bridge); return name == v.Inner || name == v.Outer }) {
			continue
		}
		if err := netlink.LinkDel(link); err == nil {
			removed = append(removed, name)
		} else if !errors.Is(err, unix.ENODEV) { // it went with its peer
			return removed, fmt.Errorf("remove the veth pair %s: %w", name, err)
		}
	}
	return removed, nil
}

func isOurs(link netlink.Link) bool {
	return link.Type() == "veth" && uplinks.IsVeth(link.Attrs().Name) && bytes.HasPrefix(link.Attrs().HardwareAddr, vethMAC)
}

// Raised returns the uplinks that Prepare has found down, and set up.
func (h *Host) Raised() []string { return h.raised }

func (h *Host) setUp(link netlink.Link) error {
	if isUp(link) {
		return nil
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return fmt.Errorf("set %s up: %w", link.Attrs().Name, err)
	}
	h.raised = append(h.raised, link.Attrs().Name)
	return nil
}

// connect keeps the veth pair of a Linux bridge. It writes only what differs, because each write
// is a link event that wakes the agent.
func (h *Host) connect(bridge netlink.Link) (err error) {
	names, mtu := uplinks.Veth(bridge.Attrs().Name), h.vethMTU(bridge)
	inner, outer := h.link(names.Inner), h.link(names.Outer)
	if inner == nil || outer == nil || !isOurs(outer) {
		if inner, outer, err = addVeth(names, mtu); err != nil {
			return fmt.Errorf("create the veth pair %s and %s: %w", names.Inner, names.Outer, err)
		}
	}
	for _, end := range []netlink.Link{inner, outer} {
		if end.Attrs().MTU != mtu {
			if err := netlink.LinkSetMTU(end, mtu); err != nil {
				return fmt.Errorf("set the MTU of %s: %w", end.Attrs().Name, err)
			}
		}
	}
	if err := setChecksumOffload(names.Outer, h.ovs.Kernel); err != nil {
		return fmt.Errorf("set the checksum offload of %s: %w", names.Outer, err)
	}
	if outer.Attrs().MasterIndex != bridge.Attrs().Index {
		// A port loses its VLANs with its bridge.
		if err := setMark(bridge, outer, ""); err != nil {
			return err
		}
	}
	if outer.Attrs().MasterIndex != bridge.Attrs().Index || !isUp(outer) {
		if err := join(outer, bridge); err != nil {
			return fmt.Errorf("add %s to the bridge: %w", names.Outer, err)
		}
	}
	// Outside of Open vSwitch the inner end would be a second interface of the host on its network.
	switch attached := h.attached(names.Inner); {
	case attached && !isUp(inner):
		err = errors.Join(disableIP(inner), netlink.LinkSetARPOff(inner))
		if err == nil {
			err = netlink.LinkSetUp(inner)
		}
	case !attached && isUp(inner):
		err = netlink.LinkSetDown(inner)
	}
	if err != nil {
		return fmt.Errorf("configure %s: %w", names.Inner, err)
	}
	return nil
}

// vethMTU returns the bridge's MTU, or that of its NICs if that is larger. A bridge adopts the
// lowest MTU of its ports, so the veth would otherwise hold it down when theirs is raised.
func (h *Host) vethMTU(bridge netlink.Link) int {
	mtu := bridge.Attrs().MTU
	if nics := h.nics(bridge); len(nics) > 0 {
		smallest := slices.MinFunc(nics, func(a, b netlink.Link) int { return a.Attrs().MTU - b.Attrs().MTU })
		mtu = max(mtu, smallest.Attrs().MTU)
	}
	return mtu
}

func addVeth(names uplinks.Link, mtu int) (inner, outer netlink.Link, err error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.HardwareAddr = names.Inner, mtu, randomMAC()
	veth := netlink.NewVeth(attrs)
	veth.PeerName, veth.PeerMTU, veth.PeerHardwareAddr = names.Outer, uint32(mtu), randomMAC()
	if err := netlink.LinkAdd(veth); err != nil {
		return nil, nil, err
	}
	if inner, err = netlink.LinkByName(names.Inner); err != nil {
		return nil, nil, err
	}
	outer, err = netlink.LinkByName(names.Outer)
	return inner, outer, err
}

func randomMAC() net.HardwareAddr {
	mac := make(net.HardwareAddr, 6)
	_, _ = rand.Read(mac) // never fails
	copy(mac, vethMAC)
	return mac
}

// setChecksumOffload also decides segmentation offload. The userspace datapath forwards packets as
// they are, so they must be complete when they leave the Linux bridge.
func setChecksumOffload(name string, on bool) error {
	features, err := ethtool.NewEthtool()
	if err != nil {
		return err
	}
	defer features.Close()
	return features.Change(name, map[string]bool{"tx-checksum-ip-generic": on, "tx-checksum-sctp": on})
}

// join makes a link a port of a bridge that gets all multicast, also if the bridge snoops. The link
// goes up last, so one that is up is complete.
func join(port, bridge netlink.Link) error {
	if err := errors.Join(netlink.LinkSetDown(port), disableIP(port), netlink.LinkSetMaster(port, bridge)); err != nil {
		return err
	}
	const permanentRouter = 2 // MDB_RTR_TYPE_PERM
	request := nl.NewNetlinkRequest(unix.RTM_SETLINK, unix.NLM_F_ACK)
	message := nl.NewIfInfomsg(unix.AF_BRIDGE)
	message.Index = int32(port.Attrs().Index)
	settings := nl.NewRtAttr(unix.IFLA_PROTINFO|unix.NLA_F_NESTED, nil)
	settings.AddRtAttr(nl.IFLA_BRPORT_MULTICAST_ROUTER, []byte{permanentRouter})
	request.AddData(message)
	request.AddData(settings)
	if _, err := request.Execute(unix.NETLINK_ROUTE, 0); err != nil {
		return err
	}
	return netlink.LinkSetUp(port)
}

// disableIP keeps the host from using a link. On the userspace datapath it sees all frames of its ports.
func disableIP(link netlink.Link) error {
	// In a container these files are read-only.
	name := link.Attrs().Name
	_ = os.WriteFile("/proc/sys/net/ipv4/conf/"+name+"/rp_filter", []byte("1"), 0)
	_ = os.WriteFile("/proc/sys/net/ipv6/conf/"+name+"/disable_ipv6", []byte("1"), 0)
	const none = 1                                                                                          // IN6_ADDR_GEN_MODE_NONE
	if err := netlink.LinkSetIP6AddrGenMode(link, none); err != nil && !errors.Is(err, unix.EAFNOSUPPORT) { // no IPv6
		return err
	}
	return nil
}
