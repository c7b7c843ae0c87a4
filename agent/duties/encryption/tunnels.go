package encryption

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"kvnet/agent/host/ovs"
	"kvnet/agent/host/preflight"
	"kvnet/model"
	"kvnet/southbound/ovsdb"
)

// tunnels describes those of the switch.
type tunnels struct {
	ports []uint16
	// sources are the values of options:local_ip.
	sources []string
	// inUserspace says that their packets bypass the kernel's routing.
	inUserspace bool
}

func readTunnels(tables *ovsdb.Tables) *tunnels {
	t := &tunnels{ports: (&preflight.Switch{Tables: tables}).TunnelPorts()}
	for bridge := range tables.All(ovs.TableBridge) {
		if ovsdb.Atom[string](bridge, "name") == model.BridgeTunnel {
			t.inUserspace = ovsdb.Atom[string](bridge, "datapath_type") == "netdev"
		}
	}
	for i := range tables.All(ovs.TableInterface) {
		name := ovsdb.Atom[string](i, "name")
		if source, ok := i.Key("options", "local_ip"); ok && (name == "vxlan" || name == "geneve") {
			t.sources = append(t.sources, source)
		}
	}
	return t
}

// checkSource finds tunnels whose packets the peers would drop, although probes pass.
func (t *tunnels) checkSource(dataIP netip.Addr) error {
	for _, source := range t.sources {
		if source != dataIP.String() && source != "flow" {
			return fmt.Errorf("a tunnel port has options:local_ip=%s, which is not the dataIp; remove that option", source)
		}
	}
	return nil
}

// knownPorts returns the switch's UDP ports and those of the settings, which it may get at any time.
func (t *tunnels) knownPorts(ofSettings []uint16) []uint16 {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(t.ports, ofSettings))))
}

// ownPorts is knownPorts without those that the switch lacks and another device has, such as the pod network's.
func (t *tunnels) ownPorts(ofSettings []uint16) ([]uint16, error) {
	links, err := netlink.LinkList()
	if err != nil {
		return nil, fmt.Errorf("list the interfaces: %w", err)
	}
	free := slices.DeleteFunc(slices.Clone(ofSettings), func(port uint16) bool {
		return slices.ContainsFunc(links, func(l netlink.Link) bool { return preflight.ForeignTunnelPort(l) == int(port) })
	})
	return t.knownPorts(free), nil
}
