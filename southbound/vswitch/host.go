package vswitch

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/southbound/bridges"
	"kvnet/southbound/externalids"
	"kvnet/southbound/flow"
	"kvnet/southbound/ovsdb"
)

// Host is what is known of the Open vSwitch of a host.
type Host struct {
	// Connected reports whether the database answers. If not, all other fields but Reason
	// and Problems hold their last known values.
	Connected bool
	// Database tells the host from others, whatever address it was reached at; empty: nothing
	// is known of it yet.
	Database string
	// Node is the name in the agent's certificate. It tells a copy of a host, which has the same Database, from the original.
	Node string
	// Reason is a sentence for people that says why nothing is written to the host, such
	// as "ovsdb at 192.0.2.1:6650 refused the connection". It is empty if all is well.
	Reason string
	// Unsupported says that Reason is the host itself: it is another controller's, or has no datapath.
	Unsupported bool
	// LockedOut says that Reason is the fence: the host belongs to another cluster, or to a newer leader.
	LockedOut bool
	// Datapath is the datapath type of the wanted bridges.
	Datapath string
	// Agent is what the host's agent reports.
	Agent model.AgentReport
	// EgressFault is what the agent's probe has found.
	EgressFault model.EgressFault
	// TunnelPorts are the UDP ports of the tunnels that the switch has.
	TunnelPorts model.TunnelPorts
	// SharedUplink says that the host itself is on the network of an uplink.
	SharedUplink bool
	// MACs are those that the host uses on the underlay, sorted.
	MACs []model.MAC
	// Revision is the value that Want returned for the bridges that Settled and Problems
	// refer to.
	Revision uint64
	// Settled reports whether the database holds what is wanted, but for the problems,
	// and Open vSwitch has done what the database says.
	Settled bool
	// Problems say what can't be made as it is wanted, by bridge.
	Problems []Problem
	// Interfaces are the interfaces of all bridges, by name. An uplink that is a bridge of the host is
	// among them with the carrier of its NICs, and one that is not attached is down and has no Bridge.
	Interfaces []Interface
}

// Interface is an interface of a bridge, also one that kvnet has not made.
type Interface struct {
	Name   string
	Bridge string
	// Switch is the datapath id of the bridge, Number the port's OpenFlow number; 0 as
	// long as there is none.
	Switch model.DPID
	Number uint32
	// Up reports whether the link is up.
	Up bool
	// AttachedMAC and ID say which VM is behind it, if whoever attached it says so: the
	// keys attached-mac and iface-id of external_ids, or what a CNI plugin says of a pod, as
	// <UID of the pod>/<name of the interface in the pod>.
	AttachedMAC, ID string
	// Tag is the VLAN id of an access port; 0: the port is a trunk.
	Tag uint16
	// Plugin says that kvnet's CNI plugin has created it: see model.Interface.
	Plugin bool
	// Pod is NAMESPACE/POD/INTERFACE if the plugin has created it for a pod.
	Pod string
	// ClusterIngress is as in model.Interface. The port that it names is not listed.
	ClusterIngress string
	// IPRequest is as in model.Interface.
	IPRequest model.IPRequest
}

// localPort is the number of a bridge's own port as the database has it, which is that
// of OpenFlow 1.0.
const localPort = 65534

// list returns the interfaces of the database.
func (v *view) list() []Interface {
	out := make([]Interface, 0, len(v.interfaces))
	for _, i := range v.interfaces {
		if i.HasExternalID(externalids.ClusterIngressOf) {
			continue
		}
		port := v.portOf[i.ID]
		bridge := v.bridgeOf[port.ID]
		x := Interface{
			Name: name(i), Bridge: name(bridge), Switch: datapathID(bridge),
			Up: linkUp(i), Tag: accessTag(port),
		}
		switch n := ovsdb.Atom[int64](i, "ofport"); {
		case n == localPort:
			x.Number = flow.Local.Number
		case n > 0 && n < localPort:
			x.Number = uint32(n)
		}
		_, x.Plugin = i.Key("external_ids", externalids.Configuration)
		x.ClusterIngress, _ = i.Key("external_ids", externalids.ClusterIngress)
		vm := externalids.VMOf(i, port)
		x.AttachedMAC = vm.MAC
		x.ID = vm.ID
		x.Pod = vm.Pod
		x.IPRequest = ipRequestOf(i)
		out = append(out, x)
	}
	slices.SortFunc(out, func(a, b Interface) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// accessTag returns the VLAN id of a port, or 0 for a trunk.
func accessTag(port *ovsdb.Record) uint16 {
	tag := ovsdb.Atom[int64](port, "tag")
	if tag < 0 || tag > 4095 || ovsdb.Atom[string](port, "vlan_mode") == "trunk" {
		return 0
	}
	return uint16(tag)
}

// defects are the wanted ports that Open vSwitch can't make, in its own words.
func (v *view) defects(want []bridges.Bridge) []Problem {
	var out []Problem
	for _, b := range want {
		for _, p := range b.Ports {
			i := v.interfaces[p.Name]
			if i == nil {
				continue
			}
			text := ovsdb.Atom[string](i, "error")
			if p.IsTunnel() {
				text = v.tunnelDefect(p, i)
			}
			if text != "" && !v.hasPeer(i) {
				problem := newProblem(b.Name, fmt.Sprintf("port %s: %s", p.Name, text))
				problem.Minor = p.IsTunnel()
				out = append(out, problem)
			}
		}
	}
	return out
}

// hasPeer reports whether an interface is a patch port with a usable peer. Open vSwitch keeps saying that
// the peer is missing for a while after it has been added.
func (v *view) hasPeer(i *ovsdb.Record) bool {
	text, _ := i.Key("options", "peer")
	peer := v.interfaces[text]
	if peer == nil || ovsdb.Atom[int64](i, "ofport") <= 0 || ovsdb.Atom[int64](peer, "ofport") <= 0 {
		return false
	}
	back, _ := peer.Key("options", "peer")
	return back == name(i) && datapathType(v.bridgeOf[v.portOf[i.ID].ID]) == datapathType(v.bridgeOf[v.portOf[peer.ID].ID])
}

// applied reports whether Open vSwitch has done what the database says.
func (v *view) applied() bool {
	return ovsdb.Atom[int64](v.root, "cur_cfg") >= ovsdb.Atom[int64](v.root, "next_cfg")
}

func sortProblems(p []Problem) []Problem {
	slices.SortFunc(p, func(a, b Problem) int {
		return cmp.Or(strings.Compare(a.Bridge, b.Bridge), strings.Compare(a.Text, b.Text))
	})
	return p
}
