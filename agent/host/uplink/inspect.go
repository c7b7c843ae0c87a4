// Package uplink inspects and prepares the interfaces that a node's phyIntfs name. It never adds,
// moves or removes an address, except on its own bridge for the node egress. The leader attaches the interfaces to Open vSwitch.
package uplink

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"kvnet/model"
	"kvnet/model/uplinks"
)

// Switch is what the host's OVSDB holds. It is zero if Open vSwitch is not running.
type Switch struct {
	Bridges, Interfaces []string
	// Internal are the interfaces through which the host itself is on a bridge.
	Internal []string
	// Kernel says that kvnet's bridges exist, and use the kernel's datapath.
	Kernel bool
}

// Uplink is the state of an interface that a node names.
type Uplink struct {
	Name string
	Kind uplinks.Kind
	// Carrier is that of a device, or of the NICs of a Linux bridge.
	Carrier bool
	// BlockedPorts are those of a Linux bridge by which its spanning tree cuts the uplink off.
	BlockedPorts []string
	Findings     []Finding
}

// Finding is a fault of an uplink.
type Finding struct {
	// Refused says that kvnet does not attach the uplink. Other findings are warnings.
	Refused bool
	// OnlyIPv6 says that IPv4 is not affected.
	OnlyIPv6      bool
	Cause, Remedy string
}

// String joins the cause and the remedy.
func (f Finding) String() string { return f.Cause + ": " + f.Remedy }

// Inspect returns the state of uplinks, and changes nothing.
func Inspect(names []string, s Switch) ([]Uplink, error) {
	h, err := ReadHost(s)
	if err != nil {
		return nil, err
	}
	var out []Uplink
	for _, name := range names {
		link := h.link(name)
		u := Uplink{Name: name, Kind: h.kind(name)}
		if f, unfit := h.unfit(name); unfit {
			if h.attached(name) {
				f.Refused, f.Cause = false, f.Cause+", and stays only because it is attached already"
			}
			u.Findings = append(u.Findings, f)
		}
		switch u.Kind {
		case uplinks.Device:
			u.Carrier = hasCarrier(link)
		case uplinks.LinuxBridge:
			u.Carrier = h.bridgeCarrier(link)
			u.BlockedPorts = h.blockedPorts(link)
			if name != model.NodeEgress { // that one is routed, and has a probe
				u.Findings = slices.Concat(u.Findings, h.vlanFiltering(link), forwardPolicy(name))
			}
		}
		out = append(out, u)
	}
	return out, nil
}

// Host is a snapshot of the host's interfaces.
type Host struct {
	ovs   Switch
	links []netlink.Link
	// addresses are those by which the host can be reached, by the index of the interface.
	addresses  map[int][]netip.Prefix
	portStates map[int]portState
	raised     []string
}

// ReadHost takes a snapshot.
func ReadHost(s Switch) (*Host, error) {
	links, err := netlink.LinkList()
	if err != nil {
		return nil, fmt.Errorf("list the interfaces: %w", err)
	}
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("list the addresses: %w", err)
	}
	portStates, err := readPortStates()
	if err != nil {
		return nil, err
	}
	h := &Host{ovs: s, links: links, addresses: map[int][]netip.Prefix{}, portStates: portStates}
	for _, a := range addresses {
		ip, _ := netip.AddrFromSlice(a.IP)
		if ip = ip.Unmap(); ip.Is4() || ip.IsGlobalUnicast() {
			bits, _ := a.Mask.Size()
			h.addresses[a.LinkIndex] = append(h.addresses[a.LinkIndex], netip.PrefixFrom(ip, bits))
		}
	}
	return h, nil
}

func (h *Host) find(match func(*netlink.LinkAttrs) bool) netlink.Link {
	if i := slices.IndexFunc(h.links, func(l netlink.Link) bool { return match(l.Attrs()) }); i >= 0 {
		return h.links[i]
	}
	return nil
}

// link returns nil if there is no such interface.
func (h *Host) link(name string) netlink.Link {
	return h.find(func(a *netlink.LinkAttrs) bool { return a.Name == name })
}

// master returns the bridge, bond or datapath that a link is a port of, or nil.
func (h *Host) master(link netlink.Link) netlink.Link {
	return h.find(func(a *netlink.LinkAttrs) bool { return a.Index == link.Attrs().MasterIndex })
}

// typeOVS is the link type of the kernel's datapath and of its internal ports.
const typeOVS = "openvswitch"

func (h *Host) attached(name string) bool { return slices.Contains(h.ovs.Interfaces, name) }

func (h *Host) kind(name string) uplinks.Kind {
	switch link := h.link(name); {
	case slices.Contains(h.ovs.Bridges, name) || link != nil && link.Type() == typeOVS:
		return uplinks.OVSBridge
	case link == nil:
		return uplinks.Missing
	case link.Type() == "bridge" && !h.attached(name): // earlier releases attached a Linux bridge like a NIC
		return uplinks.LinuxBridge
	}
	return uplinks.Device
}

const bridgeGuide = "docs/reference/uplinks.md#one-interface"

// unfit says why an uplink must not become a port of Open vSwitch. That would take all its
// frames, except those of its VLAN subinterfaces, which the kernel delivers first.
func (h *Host) unfit(name string) (f Finding, unfit bool) {
	refuse := func(cause, remedy string) (Finding, bool) {
		return Finding{Refused: true, Cause: "uplink " + name + " " + cause, Remedy: remedy}, true
	}
	kind, link := h.kind(name), h.link(name)
	if kind == uplinks.Missing && name == model.NodeEgress {
		return refuse("does not exist", "start the agent with --node-egress")
	}
	if kind == uplinks.Missing {
		return refuse("does not exist", "name an interface that `ip link` lists on the host")
	}
	if kind != uplinks.Device {
		return Finding{}, false
	}
	if master := h.master(link); master != nil && master.Type() != typeOVS {
		return refuse(fmt.Sprintf("is a port of the %s %s, which would lose it", master.Type(), master.Attrs().Name),
			"name "+master.Attrs().Name+" as the uplink")
	}
	if holder, address := h.addressOn(link, false); address.IsValid() {
		where := ""
		if holder != name {
			where = " on " + holder
		}
		return refuse(fmt.Sprintf("has the address %s%s, which the host would lose", address, where),
			fmt.Sprintf("move the address to a bridge with the port %s, and name the bridge as the uplink. In netplan: "+
				"`bridges: {br0: {interfaces: [%[1]s], addresses: [%s]}}`; see %s", name, address, bridgeGuide))
	}
	return Finding{}, false
}

// addressOn returns an address of a link or of an interface that is stacked on it.
func (h *Host) addressOn(link netlink.Link, vlans bool) (holder string, address netip.Prefix) {
	if own := h.addresses[link.Attrs().Index]; len(own) > 0 {
		return link.Attrs().Name, own[0]
	}
	for _, upper := range h.links {
		// The parent of a veth is its peer, and an index of another namespace means nothing here.
		a := upper.Attrs()
		if a.ParentIndex != link.Attrs().Index || upper == link || a.NetNsID >= 0 || upper.Type() == "veth" || upper.Type() == "vlan" && !vlans {
			continue
		}
		if holder, address = h.addressOn(upper, vlans); address.IsValid() {
			return holder, address
		}
	}
	return "", netip.Prefix{}
}

// Addressed returns the internal ports of Open vSwitch on which the host has an address, sorted.
func (h *Host) Addressed() (names []string) {
	for _, name := range h.ovs.Internal {
		if link := h.link(name); link != nil {
			if _, address := h.addressOn(link, true); address.IsValid() {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// MACs returns the MACs that the host uses on the underlay, sorted: those of the interfaces that have
// one of the node's addresses, and of the uplinks on which it has any address.
func (h *Host) MACs(uplinkNames []string, addresses ...netip.Addr) (macs []string) {
	for _, link := range h.links {
		if slices.ContainsFunc(addresses, func(a netip.Addr) bool { return h.hasAddress(link, a) }) {
			macs = append(macs, h.macsOf(link)...)
		}
		if slices.Contains(uplinkNames, link.Attrs().Name) {
			if holder, address := h.addressOn(link, true); address.IsValid() {
				macs = append(macs, h.macsOf(h.link(holder))...)
			}
		}
	}
	slices.Sort(macs)
	return slices.Compact(macs)
}

// macsOf returns the MACs of a link and of the NICs under it, because a bond may send from each.
func (h *Host) macsOf(link netlink.Link) (macs []string) {
	if mac := link.Attrs().HardwareAddr; len(mac) == 6 {
		macs = append(macs, mac.String())
	}
	for _, nic := range h.nics(link) {
		macs = append(macs, h.macsOf(nic)...)
	}
	return macs
}

func (h *Host) hasAddress(link netlink.Link, address netip.Addr) bool {
	return slices.ContainsFunc(h.addresses[link.Attrs().Index], func(p netip.Prefix) bool { return p.Addr() == address.Unmap() })
}

// CutsOff reports whether an uplink has an address, and the kernel's datapath takes its frames.
func (h *Host) CutsOff(name string, address netip.Addr) bool {
	link := h.link(name)
	if link == nil {
		return false
	}
	master := h.master(link)
	return master != nil && master.Type() == typeOVS && h.hasAddress(link, address)
}

func isUp(link netlink.Link) bool { return link.Attrs().Flags&net.FlagUp != 0 }

func hasCarrier(link netlink.Link) bool { return link.Attrs().RawFlags&unix.IFF_LOWER_UP != 0 }

// nics returns the ports of a Linux bridge that lead to the physical network. Taps are those of
// VMs, and veths those of containers, unless the host is a container itself and has nothing else.
func (h *Host) nics(bridge netlink.Link) []netlink.Link {
	var devices, veths []netlink.Link
	for _, port := range h.links {
		switch {
		case port.Attrs().MasterIndex != bridge.Attrs().Index || port.Type() == "tuntap" || uplinks.IsVeth(port.Attrs().Name):
		case port.Type() == "veth":
			veths = append(veths, port)
		default:
			devices = append(devices, port)
		}
	}
	if len(devices) > 0 {
		return devices
	}
	return veths
}

// activeNICs returns the NICs by which the frames of a link leave now, sorted. When they change, a bond announces
// only the host's own addresses, and a bridge nothing.
func (h *Host) activeNICs(link netlink.Link) (names []string) {
	attrs := link.Attrs()
	if member, ok := attrs.Slave.(*netlink.BondSlave); !h.forwards(link) || ok && member.State == netlink.BondStateBackup {
		return nil
	}
	lower := h.nics(link)
	if link.Type() == "vlan" && attrs.NetNsID < 0 { // else its parent is in another namespace
		if parent := h.find(func(a *netlink.LinkAttrs) bool { return a.Index == attrs.ParentIndex }); parent != nil {
			lower = append(lower, parent)
		}
	}
	if len(lower) == 0 {
		return []string{attrs.Name}
	}
	for _, nic := range lower {
		names = append(names, h.activeNICs(nic)...)
	}
	slices.Sort(names)
	return names
}

// bridgeCarrier is true for a bridge without NICs too: its network ends at the host.
func (h *Host) bridgeCarrier(bridge netlink.Link) bool {
	nics := h.nics(bridge)
	return len(nics) == 0 || slices.ContainsFunc(nics, hasCarrier)
}
