package uplink

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"

	"kvnet/model"
)

// EgressMAC is the same on all hosts, so that a router keeps its upstream router when it moves.
var EgressMAC = net.HardwareAddr{0x02, 0x6b, 0x76, 0, 0, 1}

// PrepareEgress keeps the bridge model.NodeEgress with one address, or with none if that is invalid.
func PrepareEgress(address netip.Prefix) error {
	bridge, err := netlink.LinkByName(model.NodeEgress)
	if _, missing := errors.AsType[netlink.LinkNotFoundError](err); missing {
		attrs := netlink.NewLinkAttrs()
		attrs.Name, attrs.HardwareAddr = model.NodeEgress, EgressMAC
		bridge = &netlink.Bridge{LinkAttrs: attrs}
		if err = netlink.LinkAdd(bridge); err == nil {
			err = disableIP(bridge)
		}
	}
	if err != nil {
		return fmt.Errorf("create the bridge %s: %w", model.NodeEgress, err)
	}
	if !bytes.Equal(bridge.Attrs().HardwareAddr, EgressMAC) {
		return fmt.Errorf("the host has its own interface %s: rename it", model.NodeEgress)
	}
	present, err := netlink.AddrList(bridge, netlink.FAMILY_V4)
	missing := address.IsValid()
	for _, a := range present {
		if a.IPNet.String() == address.String() {
			missing = false
		} else {
			err = errors.Join(err, netlink.AddrDel(bridge, &a))
		}
	}
	if missing { // with this scope, the host uses it for nothing else
		err = errors.Join(err, netlink.AddrAdd(bridge, &netlink.Addr{IPNet: netipx.PrefixIPNet(address), Scope: int(netlink.SCOPE_LINK)}))
	}
	if err != nil {
		return fmt.Errorf("set the address of %s: %w", model.NodeEgress, err)
	}
	return nil
}

// RemoveEgress deletes the bridge of PrepareEgress, and reports whether it existed.
func RemoveEgress() (bool, error) {
	bridge, _ := netlink.LinkByName(model.NodeEgress) // nil if there is none
	if bridge == nil || !bytes.Equal(bridge.Attrs().HardwareAddr, EgressMAC) {
		return false, nil
	}
	if err := netlink.LinkDel(bridge); err != nil {
		return false, fmt.Errorf("delete the bridge %s: %w", model.NodeEgress, err)
	}
	return true, nil
}
