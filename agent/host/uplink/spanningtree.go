package uplink

import (
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"kvnet/model/uplinks"
)

// portState is the spanning tree state of a Linux bridge's port. Without spanning tree, a port that is not disabled forwards.
type portState uint8

// Two of the states in linux/if_bridge.h. The others are listening, learning and blocking.
const (
	portDisabled   portState = 0
	portForwarding portState = 3
)

// readPortStates returns the states by the index of the interface. The library does not parse them.
func readPortStates() (map[int]portState, error) {
	request := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_DUMP)
	request.AddData(nl.NewIfInfomsg(unix.AF_BRIDGE))
	messages, err := request.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWLINK)
	if err != nil {
		return nil, fmt.Errorf("list the ports of bridges: %w", err)
	}
	states := map[int]portState{}
	for _, message := range messages {
		link := nl.DeserializeIfInfomsg(message)
		if state := attribute(attribute(message[link.Len():], unix.IFLA_PROTINFO), unix.IFLA_BRPORT_STATE); len(state) == 1 {
			states[int(link.Index)] = portState(state[0])
		}
	}
	return states, nil
}

// attribute returns the value of a netlink attribute, or nil.
func attribute(attributes []byte, kind uint16) []byte {
	parsed, _ := nl.ParseRouteAttr(attributes) // the kernel's are well-formed
	for _, a := range parsed {
		if a.Attr.Type&nl.NLA_TYPE_MASK == kind {
			return a.Value
		}
	}
	return nil
}

// forwards reports whether a link has a carrier and, if it is the port of a Linux bridge, passes frames there.
func (h *Host) forwards(link netlink.Link) bool {
	state, isPort := h.portStates[link.Attrs().Index]
	return hasCarrier(link) && (!isPort || state == portForwarding)
}

// bridgeForwards reports whether frames pass between kvnet's port of a bridge and its physical network.
func (h *Host) bridgeForwards(bridge netlink.Link) bool {
	port := h.link(uplinks.Veth(bridge.Attrs().Name).Outer)
	nics := h.nics(bridge)
	return port != nil && h.forwards(port) && (len(nics) == 0 || slices.ContainsFunc(nics, h.forwards))
}

// blockedPorts names the ports by which spanning tree cuts kvnet off from a bridge's physical network, sorted.
// A blocked NIC beside one that forwards is no fault.
func (h *Host) blockedPorts(bridge netlink.Link) (names []string) {
	var ports []netlink.Link
	if nics := h.nics(bridge); !slices.ContainsFunc(nics, h.forwards) {
		ports = nics
	}
	if port := h.link(uplinks.Veth(bridge.Attrs().Name).Outer); port != nil {
		ports = append(ports, port)
	}
	for _, port := range ports {
		if state := h.portStates[port.Attrs().Index]; state != portDisabled && state != portForwarding {
			names = append(names, port.Attrs().Name)
		}
	}
	slices.Sort(names)
	return names
}
